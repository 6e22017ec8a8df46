// Decides whether a node may join a job. It checks the settings on which all nodes must agree, and builds the message
// for a node that is refused.
//
// This class is part of the coordinator. It also warns of differences between nodes that are allowed but may be
// mistakes. It never removes a node from the roster.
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
    // Returns the reason why the node that sent `hello` may not join, or an empty message if it may.
    [[nodiscard]] UserMessage objection(const Job& job, const wire::Hello& hello) const;
    // Refuses `node` from now on, because a worker has reported it as faulty.
    void ban(const std::string& node, const std::string& why);

    // Sends the refusal to the node, and prints a warning. If `awaited` is true, the other nodes are waiting for the
    // refused node, so they get the warning too.
    void refuse(Job& job, PeerId id, const std::string& name, const UserMessage& reason, bool awaited);
    void report_unable(Job& job, const std::string& node, const std::string& how);

    void remark_on_newcomer(Job& job, PeerId id, bool first_round);
    // Sends the job's settings and a warning to a node whose own settings, `held`, differ from them.
    void correct_settings(Job& job, PeerId id, const JobSettings& held);
    // Takes over the settings of a job that ran before this coordinator started, as the node `from` has reported them.
    // Nodes that joined earlier are sent the corrected settings.
    void adopt_settings(Job& job, PeerId from, const JobSettings& settings);
    void compare_programs(Job& job, const std::vector<Candidate>& order);

private:
    // Identifies a node by its requested node rank and by its position in the scheduler's order.
    using Number = std::pair<std::optional<int>, std::optional<int>>;

    [[nodiscard]] bool has_number_of_its_own(const Job& job, const wire::Hello& hello) const;

    // Maps the name of each banned node to the reason for the ban.
    std::map<std::string, std::string> banned_;
    // These count the refusals and the corrections of settings, so that only the first few of each are printed.
    int refusals_ = 0;
    int corrections_ = 0;
    // Maps each node rank to the peer that requested it most recently.
    std::map<int, PeerId> wishes_;
    // Maps each Number to the peer that joined with it most recently.
    std::map<Number, PeerId> numbers_;
    bool shared_rank_said_ = false;
    bool merge_said_ = false;
    std::string difference_said_;
};

}  // namespace ddl::core
