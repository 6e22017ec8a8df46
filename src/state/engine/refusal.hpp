// Ends a job whose training could not resume, or has resumed wrongly, unless the user has passed --allow-inexact.
//
// Any thread of any rank may call these functions, whether or not a training is open. They talk to the agent, so they
// block briefly. docs/reference/resumes.md states the rules for users.
#pragma once

#include <string>

#include "base/message.hpp"

namespace ddl::state {

[[nodiscard]] bool is_inexact_allowed();

// Counts a completed step of any training of this process. Returns false once the first steps (first_steps.hpp) are
// over. The agents remember that, so a restart has no first steps of its own.
bool count_first_step();
[[nodiscard]] bool is_in_first_steps();

// Throws CheckpointError for an `error` that some rank has passed to do_not_retry(). If the program does not catch it,
// the process exits with 67 and does not abort, since the launcher prints the error and a core dump would show nothing.
[[noreturn]] void throw_refusal(const std::string& error);
// Ends the job with exit code 67, and throws CheckpointError. It adds --allow-inexact to the remedy.
[[noreturn]] void refuse_as_inexact(UserMessage message);
// Returns whether a set-up that could not resume ends the job at this moment.
[[nodiscard]] bool refuses_set_up();
// Reports a set-up that could not resume. It calls refuse_as_inexact() if refuses_set_up(), and otherwise warns.
void refuse_or_warn(const UserMessage& message);

}  // namespace ddl::state
