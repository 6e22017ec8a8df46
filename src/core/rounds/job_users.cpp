#include "core/rounds/job_users.hpp"

#include <algorithm>

#include "base/text.hpp"

namespace ddl::core {

bool JobUsers::admits(const Job& job, const User& user) const {
    return job.settings.is_authenticated || is_admitted(user, users_);
}

bool JobUsers::is_of_another_job(const Job& job, const wire::Hello& hello) const {
    if (job.settings.is_authenticated || hello.job_users.empty()) {
        return false;
    }
    if (!users_.empty()) {
        return !is_admitted(hello.node.user, users_);
    }
    const Peer* local = job.roster.contains(PeerId::kLocal) ? &job.roster.at(PeerId::kLocal) : nullptr;
    return local != nullptr && local->hello && !is_admitted(local->node().user, hello.job_users);
}

std::vector<PeerId> JobUsers::learn_from(const Job& job, const wire::Hello& hello) {
    if (!users_.empty() || hello.job_users.empty()) {
        return {};
    }
    users_ = hello.job_users;
    std::vector<PeerId> foreign = job.roster.remote();
    std::erase_if(foreign, [this, &job](PeerId id) {
        return !job.roster.at(id).hello || admits(job, job.roster.at(id).node().user);
    });
    return foreign;
}

void JobUsers::on_round_opened(Job& job) {
    const bool is_first = users_.empty();
    std::vector<PeerId> nodes = job.roster.remote();
    if (job.roster.contains(PeerId::kLocal)) {
        nodes.insert(nodes.begin(), PeerId::kLocal);
    }
    std::erase_if(nodes, [&job](PeerId id) { return !job.roster.at(id).hello; });
    std::vector<std::string> added;
    for (const PeerId id : nodes) {
        if (const wire::NodeFacts& node = job.roster.at(id).node(); add(node.user)) {
            added.push_back(user_text(node.user) + " on " + node.name);
        }
    }
    for (const PeerId id : nodes) {
        for (const User& allowed : job.roster.at(id).node().allowed_users) {
            static_cast<void>(add(allowed));
        }
    }
    if (is_first && added.size() > 1) {
        added.resize(std::min(added.size(), kNamesShown));
        job.notify_all("this job has nodes of several users, and each of them may stop or resize it: " +
                       join(added, ", "));
    }
}

// The last free entry of the list is filled with a wildcard that admits every user. A job with that many accounts is
// surely intended, and must not lose any of its nodes.
bool JobUsers::add(const User& user) {
    const auto is_listed = [&user](const User& one) {
        return is_same_user(one, user);
    };
    if (users_.size() >= wire::kMaxJobUsers || std::any_of(users_.begin(), users_.end(), is_listed)) {
        return false;
    }
    users_.push_back(users_.size() + 1 < wire::kMaxJobUsers ? user : User{std::string(kAnyUser)});
    return true;
}

}  // namespace ddl::core
