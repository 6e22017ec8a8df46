// Implements `ddlaunch replace-torchrun` by running replace_torchrun.py in the chosen Python interpreter, because only
// that interpreter knows where its packages are installed.

#include <cstring>
#include <string_view>

#include "commands/exec.hpp"
#include "commands/subcommands.hpp"
#include "os/own_program.hpp"
#include "plan/program/python_choice.hpp"

namespace ddl::commands {

extern const std::string_view kReplaceTorchrunSource;
extern const std::string_view kTorchrunHookSource;

int perform(const plan::ReplaceTorchrun& wish, const plan::HostFacts& host) {
    plan::Requested requested;
    requested.set(plan::Flag::kPython, {wish.python, "--python", true});
    const std::optional<plan::Python> python = plan::find_python(plan::Asked(requested), host);
    if (!python) {
        return complain({"replace-torchrun: no Python in PATH; activate an environment, or name one with --python"});
    }
    const std::string& launcher = os::own_program();
    if (launcher.empty()) {
        return complain({"replace-torchrun: cannot read /proc/self/exe"});
    }
    const int error = exec({python->path, "-c", std::string(kReplaceTorchrunSource), wish.undo ? "off" : "on", launcher,
                            std::string(kTorchrunHookSource)});
    return complain({"replace-torchrun: cannot run " + python->path + ": " + std::strerror(error)});
}

}  // namespace ddl::commands
