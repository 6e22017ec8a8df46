// Processes as /proc shows them.
//
// Everything here races with the processes it looks at: one that vanishes in the middle is simply not in the result,
// and what cannot be read (another user's environment) counts as empty. Nothing here signals or reaps.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::os {

// A file that the kernel makes up: nullopt if there is none, else what could be read of it.
[[nodiscard]] std::optional<std::string> read_whole(const std::string& path);

struct ProcessFacts {
    pid_t pid = -1;
    pid_t parent = -1;
    pid_t group = -1;
    pid_t session = -1;
    char state = '?';
    std::uint64_t start_ticks = 0;  // since boot; with the pid it names one process for good
    std::string command;
    std::uint64_t ignored_signals = 0;  // bit n - 1 is signal n; none above 31 is shown
    std::int64_t cpu_ticks = 0;         // with those of the children that it has reaped
    std::int64_t user_ticks = 0;        // its own time outside the kernel
    std::int64_t resident_pages = 0;
    int wait_status = 0;  // as waitpid() will give it, once the process is exiting

    // False in the middle of an exec (the environment looks empty then), while ending, and for others' processes.
    bool has_image = false;
    // Ended and not reaped yet. A leader whose other threads go on running is shown as Z too, but is not meant.
    bool ended = false;
    // Its main thread is on its way out. If all others are, too, signals no longer reach it and its descriptors may be
    // closed already.
    bool exiting = false;
};

// The text of /proc/<pid>/stat. The command may hold blanks and parentheses.
[[nodiscard]] std::optional<ProcessFacts> parse_stat(std::string_view text);
[[nodiscard]] std::optional<ProcessFacts> read_process(pid_t pid);
[[nodiscard]] std::vector<ProcessFacts> all_processes();
[[nodiscard]] std::optional<ProcessFacts> read_thread(pid_t pid, pid_t thread);
[[nodiscard]] bool all_threads_are_exiting(pid_t pid);

struct ThreadActivity {
    char state = '?';
    std::uint64_t sleeps = 0;  // voluntary context switches
    pid_t process = 0;
    pid_t tracer = 0;
};
[[nodiscard]] std::vector<pid_t> threads_of(pid_t pid);
[[nodiscard]] std::vector<int> descriptors_of(pid_t pid);
// Of a thread, or of a process's main thread.
[[nodiscard]] std::optional<ThreadActivity> read_activity(pid_t pid);
// The size of the code of its shared libraries.
[[nodiscard]] std::optional<std::uint64_t> read_library_kib(pid_t pid);

[[nodiscard]] std::vector<pid_t> children_of(pid_t pid);
using ChildrenOf = std::function<std::vector<pid_t>(pid_t)>;
// All below `top`, a subreaper: what loses its parent during the walk comes to it, so it is asked again until it has
// nothing new.
[[nodiscard]] std::vector<pid_t> walk_down(pid_t top, const std::vector<pid_t>& spared, const ChildrenOf& children);
// All below `pid`, but not below the pids in `spared`, which are left out themselves.
[[nodiscard]] std::vector<ProcessFacts> descendants_of(pid_t pid, const std::vector<pid_t>& spared);

// The serial in an environment block (NAME=VALUE, each ended by NUL) that has the spawn id of this very nonce.
[[nodiscard]] std::optional<int> spawn_serial(std::string_view environment, std::string_view nonce);
// nullopt when it may not be read, or the process is gone.
[[nodiscard]] std::optional<std::string> read_environment(pid_t pid);
// The same, but an exec that is under way is waited for (bounded); empty when there is nothing to read.
[[nodiscard]] std::string settled_environment(pid_t pid);
// One of the process's threads that is in uninterruptible sleep.
[[nodiscard]] std::optional<pid_t> uninterruptible_thread(pid_t pid);
// Whether it has a Unix socket open whose address contains `name`.
[[nodiscard]] bool has_unix_socket(pid_t pid, std::string_view name);
// What a thread waits for in the kernel; empty when it waits for nothing, or when that is not for us to see.
[[nodiscard]] std::string read_wait_channel(pid_t thread);

}  // namespace ddl::os
