#include "state/api/native_program.hpp"

#include <filesystem>
#include <map>
#include <mutex>
#include <system_error>

#include "base/concat.hpp"

namespace ddl::state {
namespace {

namespace fs = std::filesystem;

std::uint64_t count_training(const std::string& key) {
    static std::mutex mutex;
    static std::map<std::string, std::uint64_t> counts;
    const std::lock_guard lock(mutex);
    return counts[key]++;
}

// A link in /proc/self/fd has the permissions with which its file was opened.
bool is_open_for_writing(const fs::path& path) {
    std::error_code error;
    for (fs::directory_iterator link("/proc/self/fd", error), end; link != end; link.increment(error)) {
        const bool writes = (link->symlink_status(error).permissions() & fs::perms::owner_write) != fs::perms::none;
        if (writes && fs::equivalent(link->path(), path, error)) {
            return true;
        }
    }
    return false;
}

}  // namespace

// The shapes are not part of the training's identity, so a changed shape causes an error instead of a new training.
ProgramFacts describe_native_program(std::uint64_t generation, const std::string& directory,
                                     const std::string& identity) {
    ProgramFacts program{.is_named_by_command = true, .outputs = outputs_named_by_arguments(), .model = "named state"};
    program.call =
        count_training(concat({std::to_string(generation), "\n", path_in_record(directory), "\n", identity}));
    std::error_code error;
    if (const fs::path file = fs::read_symlink("/proc/self/exe", error); !error) {
        program.files.push_back({file.string(), "program"});
    }
    return program;
}

std::set<std::string> outputs_named_by_arguments() {
    std::set<std::string> outputs;
    for (const std::string& path : paths_in_process_arguments()) {
        if (is_open_for_writing(path)) {
            outputs.insert(path);
        }
    }
    return outputs;
}

}  // namespace ddl::state
