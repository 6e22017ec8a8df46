#include "os/signal_handlers.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <filesystem>
#include <string_view>

#include "base/small_file.hpp"
#include "base/text.hpp"
#include "os/bounded_read.hpp"
#include "os/family.hpp"
#include "os/process.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

// These processes never get the signal, even if they handle it. The wrappers would pass it on to their child, which
// would then get it twice or die of it. A PyTorch DataLoader worker has only inherited the training's handler, which
// may save a checkpoint or exit.
constexpr auto kBystanders = std::to_array<std::string_view>({"uv", "timeout", "tini", "dumb-init", "pt_data_worker"});

// Whether the shell's script has a `trap` command for the signal. bash keeps its script open as descriptor 255. If
// there is no such file, the command line is searched.
bool script_traps(pid_t shell, int signal) {
    const auto read_script = [](pid_t pid) {
        const std::string process = "/proc/" + std::to_string(pid);
        std::error_code error;
        const bool has_file = std::filesystem::is_regular_file(process + "/fd/255", error);
        return read_small_bytes(process + (has_file ? "/fd/255" : "/cmdline")).value_or("");
    };
    std::string script = bounded_read(shell, read_script).value_or("");
    std::ranges::replace(script, '\0', '\n');
    const std::string name = signal_name(signal).substr(std::string_view("SIG").size());
    return std::ranges::any_of(split(script, '\n'), [&name](std::string_view line) {
        return !trim(line).starts_with('#') && line.find(name, line.find("trap ")) != std::string_view::npos;
    });
}

bool is_prepared_for(int signal, const ProcessFacts& process) {
    if (process.ended || std::ranges::count(kBystanders, process.command) > 0) {
        return false;
    }
    // With a trap on EXIT, bash catches every fatal signal, but still dies of it. No script traps SIGVTALRM, so a shell
    // that catches SIGVTALRM is in that state, and only its script can tell whether it really traps `signal`.
    if (is_wrapper(process.pid)) {
        return catches(process.pid, signal) && (!catches(process.pid, SIGVTALRM) || script_traps(process.pid, signal));
    }
    // The kernel shows a signal as unblocked while sigwait() waits for it, so the wait channel is checked too.
    return catches(process.pid, signal) || blocks_or_ignores(process.pid, signal) ||
           read_wait_channel(process.pid).find("sigtimedwait") != std::string::npos;
}

}  // namespace

bool is_fatal_by_default(int signal) {
    constexpr std::array kOthers{SIGCHLD, SIGCONT, SIGSTOP, SIGTSTP, SIGTTIN, SIGTTOU, SIGURG, SIGWINCH};
    return std::ranges::count(kOthers, signal) == 0;
}

std::vector<pid_t> processes_prepared_for(int signal, const std::vector<pid_t>& groups,
                                          const std::vector<pid_t>& spared) {
    std::vector<pid_t> prepared;
    for (const ProcessFacts& process : descendants_of(::getpid(), spared)) {
        if (std::ranges::count(groups, process.group) > 0 && is_prepared_for(signal, process)) {
            prepared.push_back(process.pid);
        }
    }
    return prepared;
}

}  // namespace ddl::os
