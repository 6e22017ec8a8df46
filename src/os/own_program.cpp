#include "os/own_program.hpp"

#include <sys/auxv.h>

#include <cerrno>
#include <filesystem>
#include <system_error>

namespace ddl::os {
namespace {

std::string find_own_program() {
    const auto* const executed = reinterpret_cast<const char*>(::getauxval(AT_EXECFN));
    if (executed != nullptr && executed == kRunningProgram && program_invocation_name != kRunningProgram) {
        return program_invocation_name;
    }
    std::error_code ignored;
    return std::filesystem::read_symlink(kRunningProgram, ignored);
}

}  // namespace

const std::string& own_program() {
    static const std::string path = find_own_program();
    return path;
}

std::string own_folder() {
    return own_program().substr(0, own_program().rfind('/'));
}

// The file's own name is not used, because a copy of the launcher under another tool's name reads other command lines.
std::string name_for_own_child() {
    return own_folder() + "/ddlaunch";
}

}  // namespace ddl::os
