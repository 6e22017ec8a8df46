// Holds the state that all parts of the coordinator share: the job's settings, the connected agents, the current time,
// and the effects produced while handling the current event.
//
// The coordinator owns the Job, and passes it to a part for the length of a call. No part keeps a reference to it.
#pragma once

#include <cstddef>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "core/rounds/coordinator_events.hpp"
#include "core/rounds/roster.hpp"
#include "wire/job_status.hpp"

namespace ddl::core {

// A message names at most this many nodes, and gives only the number of the rest.
inline constexpr std::size_t kNamesShown = 16;

// Describes a hang or a standstill of the steps that the user has been warned of.
struct Stall {
    Instant since{};
    // The last time at which the stall is known to have lasted.
    Instant until{};
    // Whether no rank has worked. Otherwise only the steps have paused.
    bool is_hang = false;
    // These two are as in HangVerdict. `summary` may be empty.
    std::string summary{};
    std::string places{};

    friend bool operator==(const Stall&, const Stall&) = default;
};

struct Job {
    CoordinatorSettings settings;
    Instant now{};
    Roster roster{};
    // The generation of this coordinator's current or last round.
    Generation generation{};
    std::vector<CoordinatorEffect> effects{};
    // The entries for the job's history that the current event has produced.
    std::vector<wire::JobEvent> news{};
    std::optional<int> resized_to{};
    SnapshotNeeds snapshot_needs{};
    std::optional<SizeWaiver> size_waiver{};
    // The stall of the current or last round. It is unset if that round has got over it.
    std::optional<Stall> stall{};
    // The nodes that have left, but stay connected for a while (core/agent/departure.hpp). They are not in the roster,
    // and count for no round and no vote.
    std::set<PeerId> leavers{};

    [[nodiscard]] JobSizes sizes() const;
    // Returns the sizes that the command line allows, ignoring what the job's snapshots need.
    [[nodiscard]] JobSizes sizes_by_flags() const;
    // Returns the largest number of nodes that a round may have, taking `ddlaunch resize` into account.
    [[nodiscard]] int most_nodes() const;
    // Returns the size of the round that would open with `nodes` available nodes, or 0 if they are too few.
    [[nodiscard]] int size_with(int nodes) const;
    [[nodiscard]] bool has_opened() const {
        return generation.counter > 0;
    }

    void extend_stall() {
        if (stall) {
            stall->until = now;
        }
    }

    void emit(CoordinatorEffect effect);
    void send(PeerId peer, wire::Message message);
    // Sends the message to every peer whose hello has been accepted.
    void send_to_all(const wire::Message& message);
    // Prints a message on this node only.
    void say(Severity severity, std::string text);
    void say(Severity severity, UserMessage message);
    // Prints a message on every node.
    void notify_all(const std::string& text, bool warning = false);
    void notify_all(const wire::Notice& notice);
    void note(wire::EventKind event, const Peer& about, const std::string& what);

    // Returns the address from which the peer has connected, even if a proxy on this host forwards the connection. It
    // is empty for the local agent.
    [[nodiscard]] const std::string& address_of(const Peer& peer) const;
    // Returns the peer's node name, followed by its address if another node has the same name.
    [[nodiscard]] std::string name_of(const Peer& peer) const;
    [[nodiscard]] std::string names_of(const std::vector<PeerId>& ids) const;
    // Whether some machine runs several Slurm tasks. `node_names` then repeats that machine's name in adjacent entries.
    [[nodiscard]] bool has_tasks() const;
};

// Returns the verdict for a job that the launcher ends by itself, and not because of a worker's exit.
[[nodiscard]] wire::JobOver launcher_verdict(int exit_code, std::string why);

// Formats the time in whole seconds, rounded down, for example "12 s".
[[nodiscard]] std::string whole_seconds(Duration time);

}  // namespace ddl::core
