// Forwards a command to the next program of the same name in PATH. A symlink to ddlaunch named `accelerate` hides the
// real program, but ddlaunch implements only `accelerate launch`, so the real program must run all other commands.

#include <cstdlib>
#include <cstring>
#include <filesystem>

#include "base/text.hpp"
#include "commands/exec.hpp"
#include "commands/subcommands.hpp"
#include "plan/program/program_check.hpp"

namespace ddl::commands {
namespace {

// This variable lists a digest of each command line, with the program's path, that has already been forwarded. It
// prevents an endless loop if the next program in PATH is another ddlaunch, or a wrapper that calls the symlink again.
constexpr char kTriedVariable[] = "DDLAUNCH_HANDED_ON";

}  // namespace

int perform(const plan::HandOn& wish, const plan::HostFacts& host) {
    const std::string tried(plan::lookup(host.environment, kTriedVariable).value);
    for (const std::string_view folder : plan::folders_of_path(plan::lookup(host.environment, "PATH").value)) {
        std::vector<std::string> command = wish.command;
        command.front() = std::string(folder) + "/" + command.front();
        const std::string mark = digest(join(command, "\n")) + ",";
        std::error_code unknown;
        if (plan::is_program(host, command.front()) && tried.find(mark) == std::string::npos &&
            !std::filesystem::equivalent(command.front(), "/proc/self/exe", unknown)) {
            ::setenv(kTriedVariable, (tried + mark).c_str(), 1);
            const int error = exec(command);
            return complain({"cannot run " + command.front() + ": " + std::strerror(error)});
        }
    }
    const std::string& name = wish.command.front();
    return complain(
        {name + ": this symlink to ddlaunch handles only " + name + " launch, and PATH has no other " + name});
}

}  // namespace ddl::commands
