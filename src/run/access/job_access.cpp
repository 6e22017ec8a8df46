#include "run/access/job_access.hpp"

#include <algorithm>
#include <utility>

#include "net/agent_sessions.hpp"

namespace ddl::run {
namespace {

core::JoinSettings join_settings(const plan::LaunchPlan& plan) {
    const plan::RendezvousPlan& job = plan.rendezvous;
    return {plan.node_name, job.node_names, job.endpoint_name.empty() ? "" : job.endpoint.host};
}

}  // namespace

JobAccess::JobAccess(net::Loop& loop, const plan::LaunchPlan& plan, std::shared_ptr<net::Keys> keys,
                     AccessCallbacks callbacks)
    : loop_(loop),
      keys_(std::move(keys)),
      callbacks_(std::move(callbacks)),
      rules_(join_settings(plan)),
      announced_{keys_->job_key} {
}

void JobAccess::on_session(PeerId peer, std::string address, wire::KeyKind kind) {
    rules_.on_session(peer, std::move(address), kind);
}

void JobAccess::on_session_ended(PeerId peer) {
    rules_.on_session_ended(peer);
    greetings_.erase(peer);
}

void JobAccess::on_message(PeerId peer, wire::Message message) {
    auto* const hello = std::get_if<wire::Hello>(&message);
    if (auto* const key = std::get_if<wire::JobKey>(&message)) {
        greetings_[peer].key = std::move(*key);
    } else if (std::holds_alternative<wire::ControlChunk>(message) && !rules_.may_steer(peer)) {
        return;
    } else if (rules_.is_trusted(peer)) {
        if (hello != nullptr) {
            greetings_[peer].name = hello->node.name;
            greetings_[peer].voters = hello->config.voters;
        }
        callbacks_.pass_on(peer, std::move(message));
    } else if (rules_.joining() != wire::Joining::kByPlace) {
        refuse(peer);
    } else if (hello != nullptr && callbacks_.coordinates()) {
        look_for_place(peer, std::move(*hello));
    } else if (hello != nullptr || std::holds_alternative<wire::Seek>(message)) {
        // Only the coordinator knows the vacant places, so the node is told where that is, and nothing else.
        callbacks_.pass_on(peer, wire::Seek{});
    } else {
        // A member may have called while this agent still gathered. Its next call will have the job's key.
        refuse(peer, true);
    }
}

void JobAccess::look_for_place(PeerId peer, wire::Hello hello) {
    // A session gets one try, so that it cannot keep the resolver busy.
    const bool has_tried = !std::exchange(greetings_[peer].name, hello.node.name).empty();
    core::PlaceClaim claim = has_tried ? core::PlaceClaim{} : rules_.claim_of(peer, hello.node.name);
    if (claim.has_lost_address) {
        admit(peer, std::move(hello));
    } else if (claim.is_taken) {
        refuse(peer, true);
    } else {
        greetings_[peer].has_known_name = !claim.names.empty();
        check_names(peer, std::move(claim.names), std::move(hello));
    }
}

// Admits the node if one of the names resolves to its address.
void JobAccess::check_names(PeerId peer, std::vector<std::string> names, wire::Hello hello) {
    if (names.empty()) {
        refuse(peer);
        return;
    }
    const std::string name = std::move(names.back());
    names.pop_back();
    auto resolved = [this, still = std::weak_ptr(alive_), peer, names = std::move(names),
                     hello = std::move(hello)](const Result<std::vector<std::string>>& addresses) {
        const std::string address = still.expired() ? "" : rules_.address_of(peer);
        if (address.empty()) {
            return;
        }
        if (addresses && std::ranges::count(*addresses, address) > 0) {
            admit(peer, hello);
        } else {
            check_names(peer, names, hello);
        }
    };
    net::resolve(loop_, name, std::move(resolved));
}

void JobAccess::admit(PeerId peer, wire::Hello hello) {
    rules_.on_place_found(peer);
    callbacks_.pass_on(peer, std::move(hello));
}

void JobAccess::refuse(PeerId peer, bool may_retry) {
    const std::string address = rules_.address_of(peer);
    const std::string hint = greetings_[peer].has_known_name
                                 ? "; no token is needed once the node's name resolves to it, which can take a pod 30 s"
                                 : "";
    on_session_ended(peer);
    callbacks_.send(peer, wire::KeyRefused{keys_->remedy() + hint, may_retry});
    callbacks_.refuse(peer, address, may_retry ? "" : net::lacks_token(*keys_) + hint);
}

bool JobAccess::before_sending(PeerId peer, const wire::Message& message) {
    if (rules_.address_of(peer).empty()) {
        return false;
    }
    if (!rules_.is_trusted(peer) && !std::holds_alternative<wire::Redirect>(message)) {
        refuse(peer);
        return false;
    }
    if (std::holds_alternative<wire::Welcome>(message) && !rules_.is_welcomed(peer)) {
        welcome(peer);
    } else if (std::holds_alternative<wire::Assignment>(message)) {
        on_round();
    }
    return true;
}

// A new coordinator takes over the key of a node that has been in a round, because that node's workers may outlive
// the round, and cannot change their key.
void JobAccess::welcome(PeerId peer) {
    const Greeting greeting = std::move(greetings_[peer]);
    greetings_.erase(peer);
    const wire::JobKey before = announced_;
    rules_.on_welcomed(peer, greeting.name, greeting.key ? greeting.key->joining : wire::Joining::kGathering);
    // A node that closes the job to its token overrules the key that a guest may have brought before.
    const bool takes_over_key =
        greeting.key && (before.joining == wire::Joining::kGathering || rules_.joining() != before.joining);
    if (takes_over_key) {
        rules_.on_voters(greeting.voters);
    }
    update(takes_over_key ? greeting.key->key : keys_->job_key);
    if (announced_ == before) {  // Otherwise update() has sent it.
        callbacks_.send(peer, announced_);
    }
}

std::optional<wire::JobKey> JobAccess::key_for_coordinator() const {
    return rules_.joining() == wire::Joining::kGathering ? std::nullopt : std::optional(announced_);
}

bool JobAccess::take_from_coordinator(const wire::Message& message) {
    if (const auto* assignment = std::get_if<wire::Assignment>(&message)) {
        rules_.on_voters(assignment->config.voters);
    } else if (const auto* propose = std::get_if<wire::Propose>(&message); propose != nullptr && propose->agreed) {
        rules_.on_voters(propose->config.voters);
    } else if (const auto* key = std::get_if<wire::JobKey>(&message)) {
        rules_.on_told(key->joining);
        update(key->key);
        return true;
    }
    return false;
}

void JobAccess::on_round() {
    if (rules_.awaits_first_round()) {
        update(rules_.on_first_round() ? net::fresh_job_key(keys_->token) : keys_->job_key);
    }
}

// Makes `key` the job's key, and tells the welcomed nodes if the key or the rule for joining has changed.
void JobAccess::update(const std::string& key) {
    const wire::JobKey now{key, rules_.joining()};
    const wire::JobKey before = std::exchange(announced_, now);
    keys_->job_key = now.key;
    keys_->is_gathering = now.joining == wire::Joining::kGathering;
    keys_->needs_token = now.joining == wire::Joining::kByToken;
    if (now.key != before.key) {
        callbacks_.key_changed();
    }
    if (now != before) {
        for (const PeerId peer : rules_.welcomed()) {
            if (rules_.is_trusted(peer)) {
                callbacks_.send(peer, now);
            }
        }
    }
}

}  // namespace ddl::run
