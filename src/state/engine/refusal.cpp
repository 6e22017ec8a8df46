#include "state/engine/refusal.hpp"

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <exception>
#include <mutex>
#include <string>

#include "base/concat.hpp"
#include "ddlaunch/report.hpp"
#include "state/engine/first_steps.hpp"
#include "state/engine/session.hpp"
#include "worker/agent_notes.hpp"
#include "worker/world_variables.hpp"

namespace ddl::state {
namespace {

constexpr char kFirstStepsOverKey[] = "first-steps-over";

std::atomic<bool> are_first_steps_over = false;

struct Refusal : ddlaunch::CheckpointError {
    using CheckpointError::CheckpointError;
};

std::atomic<std::terminate_handler> earlier_terminate_handler = std::abort;

[[noreturn]] void exit_if_refused() {
    constexpr int kDontRetry = 67;
    try {
        if (const std::exception_ptr uncaught = std::current_exception()) {
            std::rethrow_exception(uncaught);
        }
    } catch (const Refusal&) {
        std::fflush(stdout);
        std::_Exit(kDontRetry);
    } catch (...) {  // NOLINT(bugprone-empty-catch): the earlier handler reports any other exception
    }
    earlier_terminate_handler.load()();
    std::abort();
}

}  // namespace

bool is_inexact_allowed() {
    return worker::text_of("DDLAUNCH_ALLOW_INEXACT") == "1";
}

bool count_first_step() {
    if (are_first_steps_over) {
        return false;
    }
    static FirstSteps first_steps;
    static std::mutex mutex;
    const std::lock_guard guard(mutex);
    first_steps.on_step(Instant(worker::Deadline::Clock::now().time_since_epoch()));
    if (!first_steps.are_over()) {
        return true;
    }
    are_first_steps_over = true;
    if (worker::text_of("RANK") == "0" || worker::text_of("RANK").empty()) {
        worker::put_note(0, kFirstStepsOverKey, "yes");
    }
    return false;
}

bool is_in_first_steps() {
    return !are_first_steps_over && worker::note_text(kFirstStepsOverKey).empty();
}

void throw_refusal(const std::string& error) {
    // A process that ddlaunch has not started has no launcher to print the error.
    if (!worker::text_of("DDLAUNCH_GENERATION").empty()) {
        static std::once_flag once;
        std::call_once(once, [] { earlier_terminate_handler = std::set_terminate(exit_if_refused); });
    }
    throw Refusal(error);
}

void refuse_as_inexact(UserMessage message) {
    message.remedy += concat({message.remedy.empty() ? "" : "; ", "to go on regardless, pass --allow-inexact"});
    const std::string error = "snapshots: " + message.line();
    ddlaunch::do_not_retry(error);
    throw_refusal(error);
}

// A process that ddlaunch has not started, such as one in a debugger, has no job to end.
bool refuses_set_up() {
    const bool has_job = !worker::text_of("DDLAUNCH_GENERATION").empty() && debug_snapshot().empty();
    return has_job && !is_inexact_allowed() && is_in_first_steps();
}

void refuse_or_warn(const UserMessage& message) {
    if (refuses_set_up()) {
        refuse_as_inexact(message);
    }
    tell_of_snapshots(LogLevel::kWarning, message);
}

}  // namespace ddl::state
