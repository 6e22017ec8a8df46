// Starting and reaping worker processes.
//
// A worker is forked from the main thread only (parent-death signals are bound to the thread), gets its own session, a
// clean signal mask and default dispositions, PR_SET_PDEATHSIG(SIGKILL) with a check that the agent still lives, and
// no descriptor but 0, 1, 2 and a passed one. Whatever fails between fork and exec comes back as a stage and an errno.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "os/fd.hpp"

namespace ddl::os {

struct MemoryPolicy {
    enum class Kind { kInherited, kPrefer, kBind };
    Kind kind = Kind::kInherited;  // kPrefer is a wish: where a sandbox forbids it, nothing is lost but the wish
    std::vector<int> nodes;        // NUMA nodes; one with kPrefer
};

// Above 9, which shell scripts redirect as they like.
inline constexpr int kPassedDescriptor = 10;

struct SpawnRequest {
    std::vector<std::string> arguments;    // [0] is looked up in the environment's PATH when it has no slash
    std::vector<std::string> environment;  // NAME=VALUE, complete
    int standard_in = -1;                  // -1: /dev/null; else duplicated
    int standard_out = -1;                 // -1: inherited
    int standard_err = -1;
    int passed = -1;                              // becomes kPassedDescriptor; -1: none
    std::optional<pid_t> terminal_group;          // the child joins this group of our session, and keeps the terminal
    bool leads_session = true;                    // false: the child is only a member, so it may call setsid()
    bool group_only = false;                      // a process group of its own in our session, where a guard finds it
    std::vector<int> cpus;                        // affinity; empty: inherited
    MemoryPolicy memory;                          // where its pages come from
    bool outlives_us = false;                     // no parent-death signal: it ends by itself
    int cgroup = -1;                              // directory of a cgroup to be born in; -1: the agent's
    std::optional<std::size_t> descriptor_limit;  // soft RLIMIT_NOFILE; nullopt: inherited
    int tracer = -1;                              // a socket; it gets a TraceRequest before the exec, and must answer
    int tracer_tag = 0;
};

struct TraceRequest {
    pid_t pid = 0;
    int tag = 0;
};

struct Child {
    pid_t pid = -1;
    Fd pidfd;  // readable when the process has ended; for nothing else, see watch_child()
};

struct SpawnFailure {
    std::string stage;  // "exec ./train", "setsid", …
    int error = 0;      // errno

    [[nodiscard]] std::string text() const;  // "exec ./train: No such file or directory"
};

// Blocks until the child has exec'd or failed to (no time limit is needed: only kernel calls lie in between).
[[nodiscard]] std::expected<Child, SpawnFailure> spawn(const SpawnRequest& request);

struct ExitStatus {
    bool signalled = false;
    int number = 0;  // exit code or signal
    bool core_dumped = false;
};

// Reaps `pid` if it has ended; never blocks.
[[nodiscard]] std::optional<ExitStatus> reap(pid_t pid);

// True if `pid` has ended but was not reaped yet.
[[nodiscard]] bool has_ended(pid_t pid);

// True if it has ended or is on its way out: tells a death of its own from one that we are about to cause. A process
// closes its sockets before it has ended, so its peers may know of its death sooner than we.
[[nodiscard]] bool is_ending(pid_t pid);

inline constexpr const char* kStackReaderName = "ddl-stacks";  // it stops threads only for a moment

// True if its main thread was stopped by a signal or by a debugger.
[[nodiscard]] bool is_stopped(pid_t pid);

// True if it has a handler for this signal.
[[nodiscard]] bool catches(pid_t pid, int signal);
[[nodiscard]] bool blocks_or_ignores(pid_t pid, int signal);

[[nodiscard]] bool has_children();

// A child that has ended and was not reaped yet, if there is one; never blocks.
[[nodiscard]] std::optional<pid_t> ended_child();

// Reaps every ended child of this process except `spared`; returns how many children are left alive besides `spared`.
// With the agent as subreaper, 0 proves that no descendant exists.
[[nodiscard]] int reap_strangers(const std::vector<pid_t>& spared);

// Lets this process have as many descriptors as it may: a store has one for each of its clients. Returns the limit that
// it had before, which workers should get back.
[[nodiscard]] std::optional<std::size_t> raise_descriptor_limit();

// Makes this process the one that orphans of its descendants are given to. Older releases of gVisor cannot.
void become_subreaper();
[[nodiscard]] bool is_subreaper();

// SIGKILL would cut the dump short; no other signal reaches it. False before Linux 4.15.
[[nodiscard]] bool dumps_core(pid_t pid);

// True if it is ending or dumps core: it runs none of its own code any more.
[[nodiscard]] bool is_dying(pid_t pid);

// How a process that is on its way out will have ended, unless that is a success. It need not be a child.
[[nodiscard]] std::optional<ExitStatus> pending_failure(pid_t pid);

}  // namespace ddl::os
