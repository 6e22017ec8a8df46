#include "core/access/join_rules.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/text.hpp"

namespace ddl::core {
namespace {

using wire::Joining;
using wire::KeyKind;

// Returns what the names of all pods of a job have in common, or an empty string if `pod` is no such name. Kubernetes
// calls the pods of a Job or a StatefulSet JOB-INDEX. Operators put the pod's role before the index.
std::string_view job_of_pod(std::string_view pod) {
    const std::size_t dash = pod.rfind('-');
    if (dash == std::string_view::npos || !parse_integer(pod.substr(dash + 1))) {
        return {};
    }
    std::string_view job = pod.substr(0, dash);
    for (const std::string_view role : std::array{"-master", "-worker"}) {
        if (job.ends_with(role)) {
            return job.substr(0, job.size() - role.size());
        }
    }
    return job;
}

// Returns the first pair of the sorted set that begins with `text`, or the set's end.
template <class Pairs>
auto first_with(const Pairs& pairs, const std::string& text) {
    const auto found = pairs.lower_bound({text, ""});
    return found != pairs.end() && found->first == text ? found : pairs.end();
}

}  // namespace

JoinRules::JoinRules(JoinSettings settings) : settings_(std::move(settings)) {
    std::ranges::sort(settings_.listed_nodes);
}

void JoinRules::on_session(PeerId peer, std::string address, KeyKind kind) {
    sessions_[peer] = {std::move(address), kind};
}

void JoinRules::on_session_ended(PeerId peer) {
    const auto ended = sessions_.extract(peer);
    if (ended.empty() || !ended.mapped().is_welcomed) {
        return;
    }
    const Session& session = ended.mapped();
    present_.erase(present_.find({session.name, session.address}));
    has_guest_left_ = has_guest_left_ || session.kind != KeyKind::kToken;
    if (joining_ != Joining::kGathering && !present_.contains({session.name, session.address})) {
        vacancies_.emplace(session.address, session.name);
    }
}

void JoinRules::on_place_found(PeerId peer) {
    sessions_.at(peer).has_place = true;
}

void JoinRules::on_welcomed(PeerId peer, const std::string& name, Joining told) {
    Session& session = sessions_.at(peer);
    session.is_welcomed = true;
    session.name = name;
    present_.emplace(name, session.address);
    is_key_shared_ = is_key_shared_ || session.kind != KeyKind::kToken || told == Joining::kByPlace;
    // A node that knows of an earlier round shows that this agent replaces the coordinator of a running job.
    if (awaits_first_round_ && told == Joining::kByToken && session.kind == KeyKind::kToken) {
        on_told(told);
    } else if (joining_ == Joining::kGathering && told == Joining::kByPlace) {
        joining_ = told;
    }
    if (joining_ != Joining::kGathering) {
        fill_vacancy(name, session.address);
        members_[name] = session.address;
    }
}

void JoinRules::on_voters(const std::vector<wire::Contact>& voters) {
    for (const wire::Contact& voter : voters) {
        if (voter.name != settings_.own_name && first_with(present_, voter.name) == present_.end() &&
            members_.try_emplace(voter.name, voter.address).second) {
            vacancies_.emplace(voter.address, voter.name);
        }
    }
}

// A node that has been in a round never opens again, even if it follows a new coordinator that still gathers.
void JoinRules::on_told(Joining joining) {
    if (joining != Joining::kGathering) {
        joining_ = joining;
        awaits_first_round_ = false;
    }
}

bool JoinRules::on_first_round() {
    const std::vector<PeerId> others = welcomed();
    const bool has_one_token = !others.empty() && std::ranges::all_of(others, [this](PeerId peer) {
        return sessions_.at(peer).kind == KeyKind::kToken;
    });
    on_told(has_one_token ? Joining::kByToken : Joining::kByPlace);
    for (const PeerId peer : others) {
        members_[sessions_.at(peer).name] = sessions_.at(peer).address;
    }
    return has_guest_left_ || (has_one_token && is_key_shared_);
}

// A session that was opened while the job gathered loses its rights with the first round, unless it was welcomed.
bool JoinRules::is_trusted(PeerId peer) const {
    const auto found = sessions_.find(peer);
    if (found == sessions_.end()) {
        return false;
    }
    const Session& session = found->second;
    if (session.kind == KeyKind::kToken || session.kind == KeyKind::kPublic || joining_ == Joining::kGathering) {
        return true;
    }
    return joining_ == Joining::kByPlace &&
           (session.kind != KeyKind::kMeeting || session.is_welcomed || session.has_place);
}

bool JoinRules::may_steer(PeerId peer) const {
    return is_trusted(peer) && (sessions_.at(peer).kind != KeyKind::kMeeting || sessions_.at(peer).is_welcomed);
}

bool JoinRules::is_welcomed(PeerId peer) const {
    return sessions_.contains(peer) && sessions_.at(peer).is_welcomed;
}

std::vector<PeerId> JoinRules::welcomed() const {
    std::vector<PeerId> peers;
    for (const auto& [peer, session] : sessions_) {
        if (session.is_welcomed) {
            peers.push_back(peer);
        }
    }
    return peers;
}

std::string JoinRules::address_of(PeerId peer) const {
    return sessions_.contains(peer) ? sessions_.at(peer).address : "";
}

PlaceClaim JoinRules::claim_of(PeerId peer, const std::string& name) const {
    if (joining_ != Joining::kByPlace) {
        return {};
    }
    const std::string& address = sessions_.at(peer).address;
    PlaceClaim claim;
    claim.has_lost_address = first_with(vacancies_, address) != vacancies_.end();
    claim.is_taken = present_.contains({name, address});
    if (!claim.has_lost_address && (members_.contains(name) || is_named_by_platform(name))) {
        claim.is_taken = name == settings_.own_name || first_with(present_, name) != present_.end();
        claim.names = {name};
        // The pods of a Job have names only below their headless Service, as in train-1.train.
        if (const std::size_t dot = settings_.pod_endpoint.find('.'); dot != std::string::npos) {
            claim.names.push_back(std::string(first_label(name)) + settings_.pod_endpoint.substr(dot));
        }
    }
    return claim;
}

// A node fills one vacancy, so that a lost member's address admits no further node. That is its own vacancy, or else
// another at its address, or else the one at the address that it had before.
void JoinRules::fill_vacancy(const std::string& name, const std::string& address) {
    if (vacancies_.erase({address, name}) > 0) {
        return;
    }
    if (const auto other = first_with(vacancies_, address); other != vacancies_.end()) {
        vacancies_.erase(other);
    } else if (const auto before = members_.find(name); before != members_.end()) {
        vacancies_.erase({before->second, name});
    }
}

bool JoinRules::is_named_by_platform(const std::string& name) const {
    const std::string_view job = job_of_pod(first_label(settings_.pod_endpoint));
    return (!job.empty() && job_of_pod(name) == job && first_label(name) == name) ||
           std::ranges::binary_search(settings_.listed_nodes, name);
}

}  // namespace ddl::core
