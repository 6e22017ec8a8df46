// What core::Agent hands to each of its parts: the settings, the time of this step, and the effects that it has so far.
//
// Parts keep no reference to it or to each other, so an agent is a plain value.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/agent/agent_events.hpp"
#include "core/deadline.hpp"

namespace ddl::core {

inline constexpr const char* kHowToKill = "send another signal to kill the workers now";

struct AgentSettings {
    wire::JobConfig terms;
    wire::NodeFacts node;              // connection_address is filled in when the session is up
    std::string endpoint_text;         // for messages
    std::string line_for_seekers;      // what to look at, said while nobody answers there
    bool hosts = false;                // the coordinator lives in this process
    bool one_console = false;          // of all nodes: what they are all told, the coordinator's node says
    std::vector<int> forward_signals;  // passed on to the workers; they stop nothing
    std::vector<int> job_signals;      // stop signals that a scheduler sends to all nodes, though not at the same time
    Duration join_timeout{};
    Duration restart_grace{};
    Duration shutdown_timeout{};
    Duration teardown_timeout{};      // see plan::Supervision
    bool waits_for_saves = false;     // likewise
    bool uses_early_warning = false;  // likewise
    std::optional<Instant> ends_at;   // the time that a scheduler has given to this job is over
    Duration end_notice{};            // before it the workers are asked for a checkpoint; zero: they are not
    std::string inference{};          // see plan::RendezvousPlan
    bool checks_hardware = false;     // it has GPUs or InfiniBand
    bool is_replaceable_pod = false;  // exiting gets it other hardware
    bool is_under_slurm = false;
    bool needs_all_nodes = false;  // the job has no spares, and cannot shrink

    // In a shared or batch log, the nodes do not each announce a SIGTERM. The job's last line tells of it.
    [[nodiscard]] bool stops_in_one_line() const {
        return one_console || is_under_slurm;
    }

    // Without a coordinator all nodes of a console would say the same: a few are enough.
    [[nodiscard]] bool speaks_for_others() const {
        constexpr int kSpeakers = 3;
        return !one_console || node.scheduler_order.value_or(0) < kSpeakers;
    }
};

struct AgentContext {
    AgentSettings settings;
    Instant now{};
    std::vector<AgentEffect> effects{};

    void emit(AgentEffect effect) {
        effects.push_back(std::move(effect));
    }
    void send(wire::Message message) {
        emit(ToCoordinator{std::move(message)});
    }
    void say(Severity severity, std::string text) {
        emit(Say{severity, {std::move(text)}});
    }
    void say(Severity severity, UserMessage message) {
        emit(Say{severity, std::move(message)});
    }
    // True once: a deadline that has come is cleared.
    [[nodiscard]] bool due(std::optional<Instant>& deadline) const {
        return take_if_due(deadline, now);
    }
    [[nodiscard]] bool leased() const {
        return settings.terms.lease > Duration::zero();
    }
};

}  // namespace ddl::core
