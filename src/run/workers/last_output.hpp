// Selects and dates the error that a worker has printed so far.
//
// Workers asks before it tells a worker to end, and when one has ended by itself. This picks from the worker's error
// file and both of its streams the lines that the coordinator judges and the report quotes. Pure.
#pragma once

#include <string>
#include <vector>

#include "base/time.hpp"
#include "core/agent/agent_events.hpp"
#include "run/workers/worker_files.hpp"

namespace ddl::run {

// kIsStopped means that ddlaunch is about to end the worker. Otherwise the worker has ended without being asked.
enum class Fate : std::uint8_t { kIsStopped, kExited, kSignalled };

struct LastOutput {
    bool is_error = false;
    Instant at{};         // when it failed; without an error: now
    std::string message;  // of its error file
    std::vector<std::string> stderr_tail;
    std::vector<std::string> stdout_tail;  // Empty if stderr has the reason.
    bool ran_on = false;                   // see wire::Death; the caller overrules it by the worker's stack
    bool may_be_old = false;               // see wire::Death

    void move_to(core::WorkerEnded& ended, Instant now);
};

[[nodiscard]] LastOutput last_output_of(LeftInFiles left, Fate fate, Instant now);

// Whether the worker has left an error file, a timeout of a collective, or a traceback that may have ended its script.
// Tracebacks that are older than `since_caught_error` are known to have been caught.
[[nodiscard]] bool shows_a_failed_script(const LeftInFiles& left, std::optional<Duration> since_caught_error);

}  // namespace ddl::run
