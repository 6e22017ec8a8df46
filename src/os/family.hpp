// Finding and ending a worker's whole family: children that left its process group or session included.
//
// Every worker is started with DDLAUNCH_SPAWN_ID=<job nonce>.<serial> in its environment, which its descendants
// inherit. A member of the family is a process with that id in /proc/<pid>/environ, a descendant of one, or a member of
// its session. Each hit is pinned by a pidfd and checked again before it is signalled, so a reused pid is never hit.
#pragma once

#include <sys/types.h>

#include <functional>
#include <string>
#include <vector>

namespace ddl::os {

inline constexpr char kSpawnIdVariable[] = "DDLAUNCH_SPAWN_ID";

struct Told {  // a process group, or a single process, that has had a signal already
    pid_t group = -1;
    int signal = 0;
};

struct FamilyQuery {
    std::string nonce;                   // of the job's agent
    std::vector<int> serials;            // of the workers whose families are meant; empty: of all
    std::vector<pid_t> spared;           // never touched, nor their descendants: guard, surviving workers
    std::vector<pid_t> sessions;         // session ids of the workers meant
    bool adopted_strangers = true;       // also direct children of this process that are not spared
    std::vector<Told> told;              // get none but SIGKILL, unless they ignore the signal that they had
    bool only_marked_strangers = false;  // see mark_descendants()
    bool spares_dumps = false;           // a member that dumps core is found, but not killed
    // If this is set, the members for which it returns true are neither signalled nor found.
    std::function<bool(pid_t)> runs_on{};
};

// Marks all processes that descend from this one from now on, whatever they do to their session and environment. The
// mark is a huge RLIMIT_LOCKS, which is inherited and has limited nothing since Linux 2.4.25 (getrlimit(2)). Where it
// cannot be set, no process has it.
void mark_descendants();

struct Member {
    pid_t pid = -1;
    std::string command;  // for messages
};

// One sweep over /proc: sends `signal` to every member found and returns them (signal 0 only looks). Zombies are
// neither returned nor reaped. Empty twice in a row: the families are gone. Members of another user that cannot be
// signalled (after sudo) go into `out_of_reach`.
std::vector<Member> sweep(const FamilyQuery& query, int signal, std::vector<Member>* out_of_reach = nullptr);

[[nodiscard]] bool any_descendant_dumps_core();
void kill_group_but_dumps(pid_t group);  // of this process's descendants, one by one

// What a process that does not end does, for messages: "python3, state D in nfs_wait". Of several threads one that is
// in uninterruptible sleep (D) is shown; what it waits for only where this process may see it.
[[nodiscard]] std::string doing(pid_t pid);

[[nodiscard]] bool is_wrapper(pid_t pid);  // a shell, `time` or `timeout`
// The program that a worker is about: itself, or what its wrappers wait for.
[[nodiscard]] pid_t program_of(pid_t worker);

// More of the same as doing(), a line each: its system call, and where it is in the kernel if that may be seen.
[[nodiscard]] std::vector<std::string> what_it_does(pid_t pid);

}  // namespace ddl::os
