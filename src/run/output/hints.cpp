#include "run/output/hints.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "core/agent/last_words.hpp"

namespace ddl::run {
namespace {

using wire::Death;
using wire::DeathKind;

bool mentions(const Death& death, std::string_view text) {
    const auto has = [text](const std::string& line) {
        return line.find(text) != std::string::npos;
    };
    return has(death.message) || std::any_of(death.stderr_tail.begin(), death.stderr_tail.end(), has);
}

std::string hint_for_signal(int number, bool said_why) {
    switch (number) {
        case SIGKILL:
            return "ddlaunch did not send this SIGKILL; the usual cause is running out of memory (dmesg | grep -i "
                   "oom, memory.events of the cgroup); otherwise a user or the scheduler sent it";
        case SIGABRT:
            return "the program aborted (failed assertion, uncaught C++ exception, a watchdog of its "
                   "communication library)" +
                   std::string(said_why ? "; the reason is in the lines above" : "");
        case SIGSEGV:
            return "invalid memory access, or a stack overflow; run with ulimit -c unlimited for a core dump";
        case SIGBUS:
            return "most often /dev/shm or a disk under a mapped file is full (df -h /dev/shm; containers: --shm-size)";
        case SIGFPE:
            return "arithmetic error, most often an integer division by zero";
        case SIGILL:
            return "the program uses instructions that this CPU lacks; build it for this machine";
        case SIGUSR1:
        case SIGUSR2:
        case SIGXCPU:
            return "the process that got this signal had no handler for it; if that was a wrapper script, start the "
                   "program in it with exec";
        case SIGTERM:
        case SIGINT:
        case SIGHUP:
            return "ddlaunch did not send this signal; it came from the program itself or from outside the job";
        default:
            return "";
    }
}

std::string hint_for_start(int error) {
    switch (error) {
        case ENOENT:
            return "check the path on every node; names without a slash are looked up in PATH";
        case EACCES:
            return "check the permissions: run chmod +x FILE, and make sure that its file system is not mounted noexec";
        case EAGAIN:
            return "too many processes or threads (ulimit -u, pids.max of the cgroup)";
        case EMFILE:
        case ENFILE:
            return "too many open files (ulimit -n)";
        case ENOMEM:
            return "the node has no memory left for another process";
        default:
            return "";
    }
}

// gRPC, which JAX uses, gives no reason. PyTorch's wording depends on its version.
bool is_about_taken_port(std::string_view line) {
    constexpr std::array kPhrases{"Failed to add port to server", "ddress already in use", "EADDRINUSE"};
    return std::ranges::any_of(kPhrases, [line](const char* phrase) { return line.find(phrase) != line.npos; });
}

bool has_number(std::string_view line, std::string_view number) {
    constexpr std::string_view kDigits = "0123456789";
    for (std::size_t at = line.find_first_of(kDigits); at != line.npos; at = line.find_first_of(kDigits)) {
        line.remove_prefix(at);
        const std::string_view digits = line.substr(0, line.find_first_not_of(kDigits));
        if (digits == number) {
            return true;
        }
        line.remove_prefix(digits.size());
    }
    return false;
}

// A bare strerror() names no port. It counts only as the last line of rank 0, which is the rank that would listen.
std::string hint_for_taken_port(const Death& death, std::string_view served_store) {
    if (served_store.empty()) {
        return "";
    }
    const std::string port(served_store.substr(served_store.rfind(':') + 1));
    const std::string advice = "MASTER_PORT (" + port +
                               "), where ddlaunch serves the workers' store; --worker-store=worker leaves that port "
                               "to rank 0";
    const auto names_port = [&port](std::string_view line) {
        return is_about_taken_port(line) && has_number(line, port);
    };
    if (std::ranges::any_of(death.stderr_tail, names_port) ||
        std::ranges::any_of(split(death.message, '\n'), names_port)) {
        return "it tried to listen on " + advice;
    }
    const bool is_bare =
        death.rank == 0 && !death.stderr_tail.empty() && death.stderr_tail.back().ends_with("Address already in use");
    return is_bare ? "it may have tried to listen on " + advice : "";
}

}  // namespace

std::string hint_for(const Death& death, std::string_view served_store) {
    if (!death.hardware.empty()) {
        return "hardware fault on " + death.node + ": " + death.hardware;
    }
    if (death.kind == DeathKind::kNodeLost) {
        return death.status == 0
                   ? "check ddlaunch's output on that node, and the node's power, network and memory"
                   : "--node-check or exclude_this_node() found this node faulty; repair it before the next job";
    }
    if (death.kind == DeathKind::kStartFailed) {
        return hint_for_start(death.status);
    }
    if (death.memory_ran_out) {
        return "before that, the kernel killed a process on this node because the memory ran out: possibly one that "
               "this worker had started (a data loader), or another worker";
    }
    if (std::string hint = hint_for_taken_port(death, served_store); !hint.empty()) {
        return hint;
    }
    if (mentions(death, "MemoryError") || mentions(death, "std::bad_alloc") ||
        mentions(death, "Cannot allocate memory")) {
        return "it ran out of memory (limits: ulimit -v, memory.max of the cgroup)";
    }
    if (mentions(death, "BdbQuit") || mentions(death, "EOFError: EOF when reading a line")) {
        return "its standard input was empty; all ranks share piped input, and only rank 0 of a one-node job reads the "
               "terminal; --stdin all lets every rank read it, and --stdin " +
               std::to_string(death.rank) + " this rank only";
    }
    const core::Words words = core::last_words(death).kind;
    if (mentions(death, "connectFullMesh") && (mentions(death, "[127.") || mentions(death, "[::1]"))) {
        return "Gloo offered its peers a loopback address, which it does where a host's name resolves to one "
               "(/etc/hosts); on several nodes, set GLOO_SOCKET_IFNAME to the interface that leads to the others";
    }
    if (death.told_to_end) {
        return death.kind == DeathKind::kHung && death.ran_on
                   ? "it may have failed, and left its process group to tidy up; look for an error in its output"
                   : "";
    }
    if (words == core::Words::kPeerMemory) {
        return "no other rank failed, so suspect the program's own access to another GPU's memory, or the NVLink";
    }
    if (words == core::Words::kPeerLost || words == core::Words::kTimedOut) {
        return words == core::Words::kPeerLost
                   ? "this rank lost its connection to another, but no other rank failed: one may have "
                     "ended too early, with code 0"
                   : "this rank timed out while it waited for another rank";
    }
    // Shells and wrappers report the signal of the program inside in their exit code.
    const bool of_a_child = death.kind == DeathKind::kExited && death.status > 128 && death.status < 128 + 32;
    const std::string hint = death.kind == DeathKind::kSignalled
                                 ? hint_for_signal(death.status, !death.stderr_tail.empty())
                             : of_a_child ? hint_for_signal(death.status - 128, !death.stderr_tail.empty())
                                          : "";
    if (of_a_child && !hint.empty()) {
        return "code " + std::to_string(death.status) + " stands for " + signal_name(death.status - 128) + ": " + hint;
    }
    return hint;
}

std::string hint_for_later(const Death& death, std::string_view first, std::string_view served_store) {
    const core::Words words = core::last_words(death).kind;
    const bool survivor = words == core::Words::kPeerLost || words == core::Words::kTimedOut;
    const bool aborted = (death.kind == DeathKind::kSignalled && death.status == SIGABRT) ||
                         (death.kind == DeathKind::kExited && death.status == 128 + SIGABRT);
    return survivor || aborted ? concat({"it ended because of an earlier failure: look at ", first})
                               : hint_for(death, served_store);
}

}  // namespace ddl::run
