// Decides whether the launcher's stdout is a pipe to a log, or a pipe to a program that consumes the output as data.
//
// srun, container runtimes and sshd give a command one pipe for stdout and one for stderr, and both lead to a log. A
// shell inside them can still pipe stdout alone to a consumer, so the decision depends on which process created the
// pipes. This code cannot see where srun or sshd sends the output, so `srun ... | consumer` counts as a log. LogPump
// calls these functions, which only read /proc.
#pragma once

#include <optional>
#include <string>

namespace ddl::run {

// The process that presumably created our pipes: the nearest ancestor whose stdout or stderr differs from ours.
struct PipeCreator {
    std::string command;
    bool is_in_our_session = false;
    // Whether it has the same stderr as we do, and so has redirected only stdout, as a shell does for `|` and `$(...)`.
    bool shares_stderr = false;
    bool reads_stderr = false;
};

struct StreamFacts {
    std::string out;  // The target of /proc/PID/fd/N, such as "pipe:[4711]". `err` has the same form.
    std::string err;
    std::optional<PipeCreator> creator{};  // Unset if the creator of the pipes is not visible, as in a container.
};

// Reads the facts about this process's descriptors `out` and `err`.
[[nodiscard]] StreamFacts read_stream_facts(int out, int err);

// Whether stdout is a pipe, separate from stderr, that leads to a log. This function does no I/O.
[[nodiscard]] bool is_log_pipe(const StreamFacts& facts);

}  // namespace ddl::run
