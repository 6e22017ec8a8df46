// Whose job it is: the users of the first round's nodes, and those whom they allow.
//
// Part of the coordinator. Until the first round everybody is admitted. Every node is told the list, and a new
// coordinator learns it from the first hello of a member. It removes nobody.
#pragma once

#include <vector>

#include "base/user.hpp"
#include "core/rounds/job.hpp"

namespace ddl::core {

class JobUsers {
public:
    [[nodiscard]] const Users& all() const {  // the owner first
        return users_;
    }
    [[nodiscard]] bool admits(const Job& job, const User& user) const;
    // Whether this node is a member of a running job that this coordinator's user has no part in, or the reverse.
    [[nodiscard]] bool is_of_another_job(const Job& job, const wire::Hello& hello) const;

    // Returns the nodes that were admitted before the list was known, and are not on it.
    [[nodiscard]] std::vector<PeerId> learn_from(const Job& job, const wire::Hello& hello);
    // Adds the users of all nodes that are present, and says so if that is more than one.
    void on_round_opened(Job& job);

private:
    [[nodiscard]] bool add(const User& user);  // false: it is there already

    Users users_;
};

}  // namespace ddl::core
