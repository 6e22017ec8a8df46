// Who may take part in a job: what all nodes must agree on, and the words for a node that does not.
//
// Part of the coordinator. It also remarks on differences that are allowed but may be mistakes. It removes nobody.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/rounds/job.hpp"

namespace ddl::core {

class Admission {
public:
    // Why this node may not take part; empty: it may.
    [[nodiscard]] UserMessage objection(const Job& job, const wire::Hello& hello) const;
    // A worker holds its node for unfit: it is refused from now on.
    void ban(const std::string& node, const std::string& why);

    // `awaited`: the other nodes wait for this one, and are told, too.
    void refuse(Job& job, PeerId id, const std::string& name, const UserMessage& reason, bool awaited);
    void report_unable(Job& job, const std::string& node, const std::string& how);

    void remark_on_newcomer(Job& job, PeerId id, bool first_round);
    // Sends the job's settings, with a warning, to a node that holds others.
    void correct_settings(Job& job, PeerId id, const JobSettings& held);
    // The job ran before this coordinator, and that node knows with which settings. Corrects those that came before it.
    void adopt_settings(Job& job, PeerId from, const JobSettings& settings);
    void compare_programs(Job& job, const std::vector<Candidate>& order);

private:
    using Number = std::pair<std::optional<int>, std::optional<int>>;  // a node rank, and a scheduler's order

    [[nodiscard]] bool has_number_of_its_own(const Job& job, const wire::Hello& hello) const;

    std::map<std::string, std::string> banned_;  // by name, and why
    int refusals_ = 0;                           // only the first few are said
    int corrections_ = 0;                        // likewise
    std::map<int, PeerId> wishes_;               // who has last asked for each node rank
    std::map<Number, PeerId> numbers_;           // who has last come with each
    bool shared_rank_said_ = false;
    bool merge_said_ = false;
    std::string difference_said_;
};

}  // namespace ddl::core
