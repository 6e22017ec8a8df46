// Makes the keys with which an agent starts, from its plan.
//
// launch() calls it before anything starts, so that a missing library or an unreadable token is reported at once. It
// makes the user's token if there is none yet.
#pragma once

#include <memory>
#include <string>

#include "base/result.hpp"
#include "net/keys.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

// Also completes the token in the plan. A job that opens no port gets keys without any secret, and loads no library.
[[nodiscard]] Result<std::shared_ptr<net::Keys>> make_agent_keys(plan::LaunchPlan& plan);

// Returns the variable or file from which this node takes its token, or an empty string for the usual file in the home.
[[nodiscard]] std::string unusual_token_source(const plan::RendezvousPlan& job);

// Takes the token from the plan's token file once more, because a user may have copied the job's token there.
void read_token_again(const plan::RendezvousPlan& job, net::Keys& keys);

}  // namespace ddl::run
