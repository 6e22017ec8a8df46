// Tracks the nodes that are missing while a round forms. It records why each node is absent, decides whether enough
// nodes can still join, and builds the messages that list them.
//
// Part of the coordinator.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/rounds/job.hpp"

namespace ddl::core {

class Absences {
public:
    // Records why a node has left. The node may come back.
    void note_left(const std::string& node, const std::string& how);
    // Records why a node cannot take part. The node will not come back.
    void note_unable(const Job& job, const std::string& node, const std::string& how, int exit_code);
    void note_present(const std::string& node);
    [[nodiscard]] bool knows_a_reason() const {
        return !absent_.empty();
    }

    // Returns the verdict that ends the job if too few of the nodes that a scheduler started are left, because a
    // scheduler does not restart nodes. It first waits up to 10 s for the remaining nodes to connect, so that they hear
    // the verdict too.
    [[nodiscard]] std::optional<wire::JobOver> give_up(const Job& job);
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return give_up_at_;
    }

    // Returns a list of the present and the missing nodes for a message, for example
    // "2 of 3 nodes present: h0, h1 (10.0.0.2); missing: h2 (it exited with code 2: no such file)".
    [[nodiscard]] std::string roster_text(const Job& job, const std::vector<FormerPlace>& last_round,
                                          bool mark_unready) const;

private:
    [[nodiscard]] std::string missing_text(const Job& job, const std::vector<FormerPlace>& last_round) const;
    [[nodiscard]] std::string why_missing(const std::vector<std::string>& names) const;

    // Maps the name of each absent node to the reason for its absence.
    std::map<std::string, std::string> absent_;
    // Maps the name of each node that a scheduler started, but that cannot take part, to its exit code.
    std::map<std::string, int> unable_;
    std::optional<Instant> give_up_at_;
};

// Returns the number of present nodes for a message, for example "2 of 4 nodes present (minimum 2)".
[[nodiscard]] std::string count_text(const Job& job);
// Lists the peers for which `property` is true. Up to eight peers are listed with their addresses, and more are
// abbreviated as ranges of names.
[[nodiscard]] std::string peers_text(const Job& job, bool (Peer::*property)() const, bool mark_unready = false);

}  // namespace ddl::core
