// The second half of process.hpp: what has become of children, and reaping them.
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <cstring>

#include "base/small_file.hpp"
#include "os/process.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

ExitStatus decode_wait_status(int status) {
    return WIFSIGNALED(status) ? ExitStatus{true, WTERMSIG(status), WCOREDUMP(status) != 0}
                               : ExitStatus{false, WEXITSTATUS(status), false};
}

bool is_in_signal_mask(pid_t pid, std::string_view key, int signal) {
    const std::string status = read_small_bytes("/proc/" + std::to_string(pid) + "/status").value_or("");
    const std::size_t line = status.find(key);
    std::uint64_t mask = 0;
    if (line != std::string::npos) {
        std::from_chars(status.data() + line + key.size(), status.data() + status.size(), mask, 16);
    }
    return ((mask >> static_cast<unsigned>(signal - 1)) & 1U) != 0;
}

}  // namespace

std::optional<ExitStatus> reap(pid_t pid) {
    int status = 0;
    pid_t result = 0;
    do {
        result = ::waitpid(pid, &status, WNOHANG);
    } while (result < 0 && errno == EINTR);
    return result == pid ? std::optional(decode_wait_status(status)) : std::nullopt;
}

bool has_ended(pid_t pid) {
    siginfo_t info{};
    return ::waitid(P_PID, static_cast<id_t>(pid), &info, WEXITED | WNOHANG | WNOWAIT) == 0 && info.si_pid == pid;
}

bool is_ending(pid_t pid) {
    const auto facts = read_process(pid);
    return facts && (facts->ended || (facts->exiting && all_threads_are_exiting(pid)));
}

bool is_stopped(pid_t pid) {
    const ThreadActivity thread = read_activity(pid).value_or(ThreadActivity());
    return thread.state == 'T' || (thread.state == 't' && thread.tracer != 0 &&
                                   read_process(thread.tracer).value_or(ProcessFacts()).command != kStackReaderName);
}

bool catches(pid_t pid, int signal) {
    return is_in_signal_mask(pid, "\nSigCgt:\t", signal);
}

bool blocks_or_ignores(pid_t pid, int signal) {
    return is_in_signal_mask(pid, "\nSigBlk:\t", signal) || is_in_signal_mask(pid, "\nSigIgn:\t", signal);
}

bool has_children() {
    siginfo_t info{};
    return ::waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) == 0;
}

std::optional<pid_t> ended_child() {
    siginfo_t info{};
    if (::waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid == 0) {
        return std::nullopt;
    }
    return info.si_pid;
}

int reap_strangers(const std::vector<pid_t>& spared) {
    int alive = 0;
    bool reaped = true;
    while (alive == 0 && reaped) {  // a child that ended after the listing may have left orphans
        reaped = false;
        for (const pid_t child : children_of(::getpid())) {
            if (std::ranges::find(spared, child) == spared.end()) {
                const pid_t result = ::waitpid(child, nullptr, WNOHANG);
                alive += result == 0 ? 1 : 0;
                reaped = reaped || result == child;
            }
        }
    }
    return alive;
}

void become_subreaper() {
    ::prctl(PR_SET_CHILD_SUBREAPER, 1);
}

bool is_subreaper() {
    int answer = 0;
    return ::getpid() == 1 || (::prctl(PR_GET_CHILD_SUBREAPER, &answer) == 0 && answer != 0);
}

bool dumps_core(pid_t pid) {
    const std::string status = read_small_bytes("/proc/" + std::to_string(pid) + "/status").value_or("");
    return status.find("\nCoreDumping:\t1") != std::string::npos;
}

bool is_dying(pid_t pid) {
    return is_ending(pid) || dumps_core(pid);
}

std::optional<ExitStatus> pending_failure(pid_t pid) {
    const int status = read_process(pid).value_or(ProcessFacts()).wait_status;
    return status == 0 ? std::nullopt : std::optional(decode_wait_status(status));
}

}  // namespace ddl::os
