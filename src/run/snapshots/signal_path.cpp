#include "run/snapshots/signal_path.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <vector>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/process.hpp"
#include "os/procfs.hpp"

namespace ddl::run {
namespace {

constexpr std::array kShellNames = {"sh", "ash", "bash", "dash", "ksh", "zsh", "csh", "tcsh"};
// Init programs for containers. As a container's first process, they forward signals to their child.
constexpr std::array kInitNames = {"tini", "docker-init", "dumb-init", "catatonit", "podman-init"};

// Returns the file name in the process's argv[0]. ProcessFacts::command would name a script instead of its interpreter.
std::string program_name_of(const os::ProcessFacts& process) {
    const std::string arguments = os::read_whole("/proc/" + std::to_string(process.pid) + "/cmdline").value_or("");
    return std::filesystem::path(arguments.substr(0, arguments.find('\0'))).filename();
}

bool is_shell_or_init(const os::ProcessFacts& process) {
    const std::string name = program_name_of(process);
    return std::ranges::count(kShellNames, name) > 0 || std::ranges::count(kInitNames, name) > 0;
}

// Returns the chain of processes from the ancestor `top` down to the current process, or an empty list if `top` is not
// an ancestor.
std::vector<os::ProcessFacts> process_chain_from(std::int64_t top) {
    std::vector<os::ProcessFacts> chain;
    for (auto process = os::read_process(::getpid()); process; process = os::read_process(process->parent)) {
        chain.insert(chain.begin(), *process);
        if (process->pid == top) {
            return chain;
        }
    }
    return {};
}

std::string warning_for_chain(const std::vector<os::ProcessFacts>& chain, std::string_view sender) {
    for (std::size_t i = 0; i + 1 < chain.size(); ++i) {
        const os::ProcessFacts& parent = chain[i];
        const os::ProcessFacts& child = chain[i + 1];
        const std::string name = program_name_of(parent);
        const bool is_shell = std::ranges::count(kShellNames, name) > 0;
        if (!is_shell && name != "time" && !name.starts_with("python")) {
            continue;
        }
        const bool survives = os::catches(parent.pid, SIGTERM) || os::blocks_or_ignores(parent.pid, SIGTERM);
        // Do not warn if the parent survives SIGTERM and either is no shell, so that it may forward the signal, or is
        // an interactive shell. An interactive shell is recognized by giving each command its own process group.
        if (survives && (!is_shell || child.group != parent.group)) {
            return "";
        }
        // A shell's trap can forward the signal only if the command runs in the background, because no trap runs during
        // a foreground command. A command that was started with "&" is recognized by ignoring SIGQUIT.
        if (survives && (child.ignored_signals & (1U << (SIGQUIT - 1U))) != 0) {
            continue;
        }
        return concat({"a stop may lose the last snapshot, because ", printable(name), " (pid ",
                       std::to_string(parent.pid), ") does not pass on the SIGTERM of ", sender,
                       "; write `exec ddlaunch ...`, with no pipe and no other program around it"});
    }
    return "";
}

}  // namespace

std::string check_signal_path() {
    const char* const task = std::getenv("SLURM_TASK_PID");
    if (const auto chain = process_chain_from(parse_integer(task != nullptr ? task : "").value_or(0)); !chain.empty()) {
        const std::string warning = warning_for_chain(chain, "Slurm");
        return warning.empty() ? "" : warning + ", or let srun start ddlaunch directly";
    }
    // The job is a container's command only if all its ancestors are shells or container inits. Under any other
    // program, such as systemd, sshd or a notebook, there is nothing to check.
    const auto chain = process_chain_from(1);
    const bool is_command = !chain.empty() && std::all_of(chain.begin(), chain.end() - 1, is_shell_or_init);
    return is_command ? warning_for_chain(chain, "the container's runtime") : "";
}

}  // namespace ddl::run
