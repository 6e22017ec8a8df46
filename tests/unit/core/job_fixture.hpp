// What the parts of a coordinator work on, without the coordinator: nodes n0, n1, … of a job for two to four.
#pragma once

#include <string>
#include <utility>

#include "core/rounds/job.hpp"
#include "unit/core/effect_text.hpp"

namespace ddl::core {

inline Instant second(double count) {
    return Instant(std::chrono::duration_cast<Duration>(std::chrono::duration<double>(count)));
}

inline wire::Contact agent_on(int node) {
    const std::string name = "n" + std::to_string(node);
    return {name, name, "10.0.0." + std::to_string(node), 29400};
}

inline Job job_of(int nodes, bool running = false) {
    Job job;
    job.settings.terms = {{.max_restarts = 3, .lease = std::chrono::seconds(5)}, "job", false, 2, 4, "c10d", "digest"};
    job.settings.self = agent_on(0);
    job.settings.local_name = "n0";
    job.settings.farewell_timeout = std::chrono::seconds(45);
    job.generation = {0, running ? 1U : 0U};
    for (int node = 0; node < nodes; ++node) {
        const auto id = static_cast<PeerId>(node);
        job.roster.add(id, node == 0 ? "" : agent_on(node).address);
        wire::Hello hello;
        hello.terms = job.settings.terms;
        hello.node.name = hello.node.incarnation = agent_on(node).name;
        hello.node.connection_address = job.roster.at(id).address;
        job.roster.greet(id, hello);
        job.roster.update(id, [running, node](PeerState& peer) {
            peer.ready = !running;
            peer.member = running ? std::optional(node) : std::nullopt;
        });
    }
    return job;
}

inline std::string take_effects(Job& job) {
    return text_of(std::exchange(job.effects, {}));
}

}  // namespace ddl::core
