#include "core/node_events.hpp"

#include "core/election/election.hpp"

namespace ddl::core {

AgentEvent::AgentEvent(const AgentEvent&) = default;
AgentEvent::AgentEvent(AgentEvent&&) noexcept = default;
AgentEvent& AgentEvent::operator=(const AgentEvent&) = default;
AgentEvent& AgentEvent::operator=(AgentEvent&&) noexcept = default;
AgentEvent::~AgentEvent() = default;

AgentEffect::AgentEffect(const AgentEffect&) = default;
AgentEffect::AgentEffect(AgentEffect&&) noexcept = default;
AgentEffect& AgentEffect::operator=(const AgentEffect&) = default;
AgentEffect& AgentEffect::operator=(AgentEffect&&) noexcept = default;
AgentEffect::~AgentEffect() = default;

NodeEvent::NodeEvent(const NodeEvent&) = default;
NodeEvent::NodeEvent(NodeEvent&&) noexcept = default;
NodeEvent& NodeEvent::operator=(const NodeEvent&) = default;
NodeEvent& NodeEvent::operator=(NodeEvent&&) noexcept = default;
NodeEvent::~NodeEvent() = default;

NodeEffect::NodeEffect(const NodeEffect&) = default;
NodeEffect::NodeEffect(NodeEffect&&) noexcept = default;
NodeEffect& NodeEffect::operator=(const NodeEffect&) = default;
NodeEffect& NodeEffect::operator=(NodeEffect&&) noexcept = default;
NodeEffect::~NodeEffect() = default;

ElectionEvent::ElectionEvent(const ElectionEvent&) = default;
ElectionEvent::ElectionEvent(ElectionEvent&&) noexcept = default;
ElectionEvent& ElectionEvent::operator=(const ElectionEvent&) = default;
ElectionEvent& ElectionEvent::operator=(ElectionEvent&&) noexcept = default;
ElectionEvent::~ElectionEvent() = default;

ElectionEffect::ElectionEffect(const ElectionEffect&) = default;
ElectionEffect::ElectionEffect(ElectionEffect&&) noexcept = default;
ElectionEffect& ElectionEffect::operator=(const ElectionEffect&) = default;
ElectionEffect& ElectionEffect::operator=(ElectionEffect&&) noexcept = default;
ElectionEffect::~ElectionEffect() = default;

}  // namespace ddl::core
