// Tells a pipe that leads to a log from a pipe that carries a program's data.
//
// srun, container runtimes and sshd give a command one pipe for stdout and one for stderr. A command inside them can
// still send stdout alone to a consumer, so the process that made the pipes decides. This code cannot see where srun or
// sshd sends the output, so `srun ... | consumer` counts as a log. LogPump calls it. It only reads /proc.
#pragma once

#include <optional>
#include <string>

namespace ddl::run {

// The nearest ancestor whose stdout and stderr are not both ours.
struct PipeCreator {
    std::string command;
    bool is_in_our_session = false;
    bool shares_stderr = false;  // it has redirected stdout alone, as a shell does for `|` and `$(...)`
    bool reads_stderr = false;
};

struct StreamFacts {
    std::string out;  // as /proc/PID/fd names it, such as "pipe:[4711]"
    std::string err;
    std::optional<PipeCreator> creator{};  // unset if no such ancestor is visible, as in a container
};

// Reads the facts about this process's descriptors `out` and `err`.
[[nodiscard]] StreamFacts read_stream_facts(int out, int err);

// Whether stdout is a pipe of its own that leads to a log. Pure.
[[nodiscard]] bool is_log_pipe(const StreamFacts& facts);

}  // namespace ddl::run
