// What all parts of a coordinator work on: the job's settings, who is connected, the time, and the effects of this
// step.
//
// The coordinator owns it and lends it to a part for the length of a call. No part keeps a reference to it.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "core/rounds/coordinator_events.hpp"
#include "core/rounds/roster.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

inline constexpr std::size_t kNamesShown = 16;  // in one line; the other nodes are counted

struct Job {
    CoordinatorSettings settings;
    Instant now{};
    Roster roster{};
    Generation generation{};  // of this coordinator's current or last round
    std::vector<CoordinatorEffect> effects{};
    std::vector<wire::JobEvent> news{};  // of this step, for the node's chronicle
    std::optional<int> resized_to{};
    SnapshotNeeds snapshot_needs{};
    std::optional<SizeWaiver> size_waiver{};

    [[nodiscard]] JobSizes sizes() const;
    [[nodiscard]] JobSizes sizes_by_flags() const;  // as if the job had no snapshot
    [[nodiscard]] int most_nodes() const;           // in a round: the largest size that `ddlaunch resize` leaves
    [[nodiscard]] int size_with(int nodes) const;   // of a round for which so many are there; 0: they are too few
    [[nodiscard]] bool has_opened() const {
        return generation.counter > 0;
    }

    void emit(CoordinatorEffect effect);
    void send(PeerId peer, wire::Message message);
    void send_to_all(const wire::Message& message);  // that were welcomed
    void say(Severity severity, std::string text);   // on this node
    void say(Severity severity, UserMessage message);
    void notify_all(const std::string& text, bool warning = false);  // on every node
    void notify_all(const wire::Notice& notice);
    void note(wire::EventKind event, const Peer& about, const std::string& what);

    // Where its connection comes from, also through a proxy on this host. Empty for the local agent.
    [[nodiscard]] const std::string& address_of(const Peer& peer) const;
    [[nodiscard]] std::string name_of(const Peer& peer) const;  // with its address where others have the same name
    [[nodiscard]] std::string names_of(const std::vector<PeerId>& ids) const;
};

// An end of the job that no worker has decided.
[[nodiscard]] wire::JobOver launcher_verdict(int exit_code, std::string why);

[[nodiscard]] std::string whole_seconds(Duration time);  // "12 s", rounded down

}  // namespace ddl::core
