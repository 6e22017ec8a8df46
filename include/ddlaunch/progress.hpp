// Signs of life: heartbeats, and sections of the work with time limits of their own.
//
//   ddlaunch::expect_heartbeats(std::chrono::minutes(10));
//   while (more()) {
//       ddlaunch::heartbeat();
//       {
//           const ddlaunch::Section section("load", std::chrono::seconds(30));
//           load();
//       }
//       step();
//   }
//   ddlaunch::expect_heartbeats({});   // from here on it may take as long as it likes
//
// A rank that misses a limit is named by its agent, the stacks of all ranks are put into the report, and the round ends
// like after any other failure. Under another launcher, or without one, nothing happens.
//
// Nothing here blocks or throws. A call costs some dozen nanoseconds and no system call, but for the first of all,
// which connects to the agent (and reads the environment, like World::from_environment()), and the first with a new
// name or a shorter limit, which tell it.
//
// Threads: each has its own sections and its own heartbeat limit, so a helper hides no hang; 32 are watched at a time.
// Until a thread that expects heartbeats sends one itself, those of threads without a limit count for it. A child made
// by fork() says nothing.
//
// Limits end with their thread, and with the round of run_elastic in which they were set.
#pragma once

#include <chrono>

#include <ddlaunch/export.hpp>

namespace ddlaunch {

// Instead of a limit: three times what 99 of 100 took at the most (of the last 200 of that name, or of the times
// between heartbeats), at least 10 s, from the 20th on. For what takes about as long every time.
inline constexpr std::chrono::milliseconds kLearnedLimit{-1};

// In a section: its time begins anew. Outside: the next one is expected within the limit of expect_heartbeats(). Time
// spent in sections does not count there.
DDLAUNCH_API void heartbeat() noexcept;

// The longest time from now to the next heartbeat, and between any two after it; 0: none is expected any more.
DDLAUNCH_API DDLAUNCH_STD void expect_heartbeats(std::chrono::milliseconds within) noexcept;

class DDLAUNCH_API Section {
public:
    // The section lasts as long as this object. `name`: of at most 31 bytes, the rest is cut; for people, and all
    // sections of a name have one limit, the last given. 15 names are told apart, and 7 sections within each other.
    // Without a limit it may take as long as it likes.
    DDLAUNCH_STD explicit Section(const char* name, std::chrono::milliseconds limit = {}) noexcept;
    ~Section();
    Section(const Section&) = delete;
    Section& operator=(const Section&) = delete;
};

// When the round hangs, the agent sends this signal, and a handler answers with where the thread is that has
// missed its limit (else the main one): into the agent's socket, by nothing that isn't allowed in a handler, and then
// calls the handler that was there before. A stopped process is continued for it, and stops again. Without this call
// the agent tries py-spy and gdb. False: the signal cannot be caught, or there is no agent. Once in a process.
DDLAUNCH_API bool enable_stack_dumps(int signal) noexcept;

}  // namespace ddlaunch
