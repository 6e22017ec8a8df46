#include "state/engine/refusal.hpp"

#include <atomic>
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

void refuse_as_inexact(UserMessage message) {
    message.remedy += concat({message.remedy.empty() ? "" : "; ", "to go on regardless, pass --allow-inexact"});
    const std::string error = "snapshots: " + message.line();
    ddlaunch::do_not_retry(error);
    throw ddlaunch::CheckpointError(error);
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
