#include "run/output/hints.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "run/output/known_errors.hpp"

namespace ddl::run {
namespace {

using wire::Death;
using wire::DeathKind;

// Returns the hint for a script that rejects --local-rank. For DeepSpeed and torch.distributed.launch command lines,
// ddlaunch adds that argument itself, with the value ${local_rank}. If the user has also typed such an argument, the
// error may be about the user's, so no hint is given.
std::string hint_for_rank_argument(const plan::Program& program) {
    std::vector<std::string> arguments = program.argv;
    std::erase_if(arguments, [](const auto& word) { return !starts_with_any(word, {"--local-rank", "--local_rank"}); });
    const bool is_from_deepspeed =
        program.macros == plan::Macros::kNone && std::ranges::count(arguments, plan::kDeepspeedRankArgument) > 0;
    if (arguments.size() != 1 || !(is_from_deepspeed || program.has_added_rank_argument)) {
        return "";
    }
    return concat({"ddlaunch added ", split(arguments[0], '=')[0], "=N; accept it in the script, or pass ",
                   is_from_deepspeed ? "--no_local_rank" : "--use-env", " and read LOCAL_RANK"});
}

// Returns the hint for a missing Python module. The usual cause is the wrong interpreter, so the hint names the
// interpreter, which a traceback does not.
std::string hint_for_module(const Death& death, const LocalProgram& local) {
    if (local.program.python_source.empty()) {
        return "";
    }
    const std::string python = concat({local.program.argv.front(), " (from ", local.program.python_source, ")"});
    return death.node == local.node
               ? concat({"install the module for ", python, ", or choose another Python with --python"})
               : concat({"install the module for the Python on ", death.node, "; ", local.node, " uses ", python});
}

std::string hint_for_error(const Death& death, const LocalProgram& local) {
    const KnownError* const known = find_known_error(death);
    switch (known == nullptr ? ErrorCause::kUnknown : known->cause) {
        case ErrorCause::kGpuMemory:
            return "the GPU's memory is full; use a smaller batch, or look for other processes on that GPU";
        case ErrorCause::kHiddenGpu:
            return "NCCL cannot open another task's GPU; give srun --gres-flags=allow-task-sharing or --gpu-bind=none";
        case ErrorCause::kHostMemory:
            return "the host ran out of memory (RAM); use less, or raise the job's limit (ulimit -v, memory.max)";
        case ErrorCause::kKilledLoader:
            return death.memory_ran_out
                       ? "the host ran out of memory (RAM), so the kernel killed a DataLoader worker; lower num_workers"
                       : "a DataLoader worker was killed, most often for lack of RAM (see dmesg); lower num_workers";
        case ErrorCause::kLockedMemory:
            return "InfiniBand could not lock memory; set ulimit -l unlimited (Docker: --ulimit memlock=-1)";
        case ErrorCause::kSharedMemory:
            return "/dev/shm is probably full; check df -h /dev/shm, and enlarge it (Docker: --shm-size)";
        case ErrorCause::kDisk:
            return concat({"a disk or a quota is probably full; check df -h, df -i and quota on ", death.node});
        case ErrorCause::kOpenFiles:
            return "a process has too many open files; raise ulimit -n, or clone the batches that you keep from a "
                   "loader";
        case ErrorCause::kStaleFile:
            return "a file on NFS was replaced while in use; put caches such as TRITON_CACHE_DIR on a local disk";
        case ErrorCause::kDebugger:
            return "pdb was quit or had no input; with several ranks, use torch.distributed.breakpoint() or --stdin "
                   "all";
        case ErrorCause::kNoInput:
            return concat({"this rank had no input to read; to let it read the terminal, pass --stdin ",
                           std::to_string(death.rank), " or --stdin all"});
        case ErrorCause::kLoopback:
            return "Gloo chose a loopback address (see /etc/hosts); set GLOO_SOCKET_IFNAME to the cluster's interface";
        case ErrorCause::kMissingModule:
            return hint_for_module(death, local);
        case ErrorCause::kRankArgument:
            return hint_for_rank_argument(local.program);
        case ErrorCause::kUnknown:
            break;
    }
    return "";
}

std::string hint_for_signal(int number, const Death& death) {
    const bool said_why = !death.stderr_tail.empty();
    switch (number) {
        case SIGKILL:
            return "ddlaunch did not send this SIGKILL; the node may be out of memory (dmesg), or a scheduler sent it";
        case SIGABRT:
            return said_why ? "the program aborted, as after a failed assertion; the reason is in the lines above"
                            : "the program aborted, as after a failed assertion or an uncaught C++ exception";
        case SIGSEGV:
            return concat({"invalid memory access, or a stack overflow",
                           death.core_dump.empty() ? "; run with ulimit -c unlimited for a core dump" : ""});
        case SIGBUS:
            return "most often /dev/shm or a disk under a mapped file is full (df -h /dev/shm; containers: --shm-size)";
        case SIGFPE:
            return "arithmetic error, most often an integer division by zero";
        case SIGILL:
            return "the program uses instructions that this CPU lacks; build it for this machine";
        case SIGUSR1:
        case SIGUSR2:
        case SIGXCPU:
            return "the process had no handler for this signal; if it is a wrapper script, start the program with exec";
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

// Whether a line of output says that a port is in use. gRPC, which JAX uses, only says that it failed to add the port.
// PyTorch's wording depends on its version.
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

// Returns a hint if the worker tried to listen on the port where the agent serves the store. A bare "Address already in
// use" names no port, so it counts only as the last line of rank 0, the rank that would listen.
std::string hint_for_taken_port(const Death& death, std::string_view served_store) {
    if (served_store.empty()) {
        return "";
    }
    const std::string port(served_store.substr(served_store.rfind(':') + 1));
    const std::string advice = "MASTER_PORT (" + port + "), which ddlaunch holds; pass --worker-store=worker";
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

std::string hint_for(const Death& death, std::string_view served_store, const LocalProgram& local) {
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
    if (std::string hint = hint_for_error(death, local); !hint.empty()) {
        return hint;
    }
    if (death.memory_ran_out) {
        return "before that, the kernel killed a process on this node because the memory ran out, maybe a data loader";
    }
    if (std::string hint = hint_for_taken_port(death, served_store); !hint.empty()) {
        return hint;
    }
    const core::Words words = core::last_words(death).kind;
    if (death.told_to_end) {
        return death.kind == DeathKind::kHung && death.ran_on
                   ? "it may have failed, and left its process group to tidy up; look for an error in its output"
                   : "";
    }
    if (words == core::Words::kPeerMemory) {
        return "no other rank failed, so suspect the program's own access to another GPU's memory, or the NVLink";
    }
    if (words == core::Words::kPeerLost || words == core::Words::kTimedOut) {
        return words == core::Words::kPeerLost ? "this rank lost its connection to another, but none failed; one may "
                                                 "have exited too early with code 0"
                                               : "this rank timed out while it waited for another rank";
    }
    // Shells and wrappers exit with 128 + N when the program that they run is killed by signal N.
    const bool of_a_child = death.kind == DeathKind::kExited && death.status > 128 && death.status < 128 + 32;
    const std::string hint = death.kind == DeathKind::kSignalled ? hint_for_signal(death.status, death)
                             : of_a_child                        ? hint_for_signal(death.status - 128, death)
                                                                 : "";
    if (of_a_child && !hint.empty()) {
        return "code " + std::to_string(death.status) + " stands for " + signal_name(death.status - 128) + ": " + hint;
    }
    return hint;
}

std::string hint_for_later(const Death& death, std::string_view first, std::string_view served_store,
                           const LocalProgram& local) {
    const core::LastWords words = core::last_words(death);
    const bool survivor = words.kind == core::Words::kPeerLost || words.kind == core::Words::kTimedOut ||
                          core::repeats_error_of_others(words, death.rank);
    const bool aborted = (death.kind == DeathKind::kSignalled && death.status == SIGABRT) ||
                         (death.kind == DeathKind::kExited && death.status == 128 + SIGABRT);
    return survivor || aborted ? concat({"it ended because of an earlier failure: look at ", first})
                               : hint_for(death, served_store, local);
}

}  // namespace ddl::run
