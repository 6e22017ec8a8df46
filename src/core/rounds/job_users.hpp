// Keeps the list of the users who may take part in a job: the users of the first round's nodes, and the users whom they
// allow.
//
// This class is part of the coordinator. Until the first round opens, every user is admitted. Every node is sent the
// list, and a new coordinator learns it from the first hello of a member. This class never removes a node.
#pragma once

#include <vector>

#include "base/user.hpp"
#include "core/rounds/job.hpp"

namespace ddl::core {

class JobUsers {
public:
    // Returns the list of users, with the job's owner first.
    [[nodiscard]] const Users& all() const {
        return users_;
    }
    [[nodiscard]] bool admits(const Job& job, const User& user) const;
    // Whether the node that sent `hello` belongs to another user's running job. That is so if the node's user is not on
    // this job's list or, while there is no list yet, if this coordinator's user is not on the node's list.
    [[nodiscard]] bool is_of_another_job(const Job& job, const wire::Hello& hello) const;

    // Takes over the list of users from `hello` if no list is known yet. Returns the nodes that were admitted earlier
    // but whose users are not on that list.
    [[nodiscard]] std::vector<PeerId> learn_from(const Job& job, const wire::Hello& hello);
    // Adds the users of all present nodes to the list. If the first round has several users, it notifies all nodes.
    void on_round_opened(Job& job);

private:
    // Returns false if the user was not added, because it is already listed or the list is full.
    [[nodiscard]] bool add(const User& user);

    Users users_;
};

}  // namespace ddl::core
