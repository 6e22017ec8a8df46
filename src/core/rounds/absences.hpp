// Nodes that a forming round lacks: why each is not here, whether enough can still come, and the words for it.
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
    void note_left(const std::string& node, const std::string& how);  // it may come back
    void note_unable(const Job& job, const std::string& node, const std::string& how, int exit_code);  // it will not
    void note_present(const std::string& node);

    // A scheduler starts no node again. The job's end, once too few of its nodes are left and these are here to hear
    // it.
    [[nodiscard]] std::optional<wire::JobOver> give_up(const Job& job);
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return give_up_at_;
    }

    // "2 of 3 nodes present: h0, h1 (10.0.0.2); missing: h2 (it exited with code 2: no such file)"
    [[nodiscard]] std::string roster_text(const Job& job, const std::vector<FormerPlace>& last_round,
                                          bool mark_unready) const;

private:
    [[nodiscard]] std::string missing_text(const Job& job, const std::vector<FormerPlace>& last_round) const;
    [[nodiscard]] std::string why_missing(const std::vector<std::string>& names) const;

    std::map<std::string, std::string> absent_;  // by name, and why
    std::map<std::string, int> unable_;          // the exit codes of those that a scheduler has started
    std::optional<Instant> give_up_at_;
};

[[nodiscard]] std::string count_text(const Job& job);  // "2 of 2 to 4 nodes present"
// Those that have the property: few with their addresses, many by ranges of their names.
[[nodiscard]] std::string peers_text(const Job& job, bool (Peer::*property)() const, bool mark_unready = false);

}  // namespace ddl::core
