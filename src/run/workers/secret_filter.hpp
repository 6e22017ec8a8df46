// Hides secrets in the text that an agent takes in from its node's workers and hooks.
//
// Only a node knows the values of its own secret variables and arguments. So Driver passes all such text through here
// before core, another node or any output sees it, and nothing later has to hide anything. The workers' own output does
// not come this way. The rules are those of base/secrets.hpp.
#pragma once

#include <string>
#include <string_view>

#include "core/agent/agent_events.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

[[nodiscard]] std::string without_node_secrets(const plan::LaunchPlan& plan, std::string_view text);
void hide_node_secrets(const plan::LaunchPlan& plan, core::AgentEvent& event);
// Takes and returns an encoded wire::NoteRequest. Only its messages for the user change.
[[nodiscard]] std::string note_without_node_secrets(const plan::LaunchPlan& plan, std::string_view request);

}  // namespace ddl::run
