#include "run/rendezvous.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "net/address.hpp"
#include "os/clock.hpp"
#include "os/host.hpp"
#include "run/access/agent_keys.hpp"
#include "run/own_address.hpp"
#include "run/port_failure.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kMostAddressesSent = 1024;  // in one message, of each family

constexpr auto kIsIdle = [](const auto& link) {
    return link->idle();
};

std::vector<std::string> as_networks(std::vector<std::string> addresses) {
    const bool translated = std::erase(addresses, wire::kSeenTranslated) > 0;
    std::vector<std::string> networks = net::covering_networks(addresses, kMostAddressesSent);
    if (translated) {
        networks.emplace_back(wire::kSeenTranslated);
    }
    return networks;
}

}  // namespace

Rendezvous::Rendezvous(net::Loop& loop, const plan::LaunchPlan& plan, const std::string& incarnation,
                       std::shared_ptr<net::Keys> keys, RendezvousCallbacks callbacks)
    : loop_(loop),
      plan_(plan),
      keys_(std::move(keys)),
      callbacks_(std::move(callbacks)),
      access_(loop, plan, keys_, access_callbacks()),
      search_(plan, os::now()) {
    if (plan.rendezvous.kind == plan::Rendezvous::kEtcd) {
        const auto stepped = [this] {
            callbacks_.deadlines_changed();
            if (etcd_->idle()) {
                callbacks_.became_idle();
            }
        };
        etcd_ = std::make_unique<EtcdRendezvous>(
            loop, plan, incarnation, EtcdRendezvous::Callbacks{callbacks_.happened, callbacks_.say, stepped});
    }
}

// ---- this agent's own port --------------------------------------------------------------------------------------

AccessCallbacks Rendezvous::access_callbacks() {
    AccessCallbacks callbacks;
    callbacks.pass_on = [this](PeerId peer, wire::Message message) {
        callbacks_.happened(core::PortSaid{peer, std::move(message)});
    };
    callbacks.send = [this](PeerId peer, const wire::Message& message) {
        hub_->send(peer, message);
    };
    callbacks.refuse = [this](PeerId peer, const std::string& address, const std::string& fault) {
        hub_->refuse(peer, address, fault);
        callbacks_.happened(core::PortGone{peer, "it does not have the job's token"});
    };
    callbacks.coordinates = callbacks_.coordinates;
    callbacks.key_changed = callbacks_.key_changed;
    return callbacks;
}

Result<std::unique_ptr<net::AgentHub>> Rendezvous::listen(std::uint16_t port) {
    net::HubCallbacks callbacks;
    callbacks.arrived = [this](PeerId peer, std::string address, wire::KeyKind kind) {
        access_.on_session(peer, address, kind);
        callbacks_.happened(core::PortArrived{peer, std::move(address), hub_->own_address(peer)});
    };
    callbacks.received = [this](PeerId peer, wire::Message message) {
        access_.on_message(peer, std::move(message));
    };
    callbacks.gone = [this](PeerId peer, std::string why) {
        access_.on_session_ended(peer);
        callbacks_.happened(core::PortGone{peer, std::move(why)});
    };
    callbacks.store_client = callbacks_.store_client;
    callbacks.is_outside_job = callbacks_.is_outside_job;
    callbacks.warn = callbacks_.warn;
    callbacks.became_idle = callbacks_.became_idle;
    auto hub = net::AgentHub::listen(loop_, port, std::move(callbacks), keys_);
    if (hub) {
        const int nodes = plan_.rendezvous.max_nodes;
        (*hub)->expect(nodes, plan::has_store_at_endpoint(plan_) ? nodes * plan_.workers : 0);
    }
    return hub;
}

Result<std::unique_ptr<net::AgentHub>> Rendezvous::listen_at(const plan::Endpoint& endpoint) {
    auto hub = listen(endpoint.port);
    if (hub || endpoint.second_port == 0) {
        return hub;
    }
    auto second = listen(endpoint.second_port);
    if (!second) {
        return hub;
    }
    callbacks_.say({core::Severity::kInfo, "port " + std::to_string(endpoint.port) +
                                               " is taken on this node: its agent listens on port " +
                                               std::to_string(endpoint.second_port) + " instead"});
    return second;
}

void Rendezvous::host(bool named) {
    if (plan_.rendezvous.kind != plan::Rendezvous::kLocal) {
        auto hub = listen_at(search_.endpoints().front());
        if (!hub) {
            search_.on_port_taken();
            listen_for_takeover();
            const std::uint16_t port = search_.endpoints().front().port;
            callbacks_.happened(core::PortTaken{"rendezvous: " + explain_port_failure(plan_, port, hub.error().message),
                                                {"", "port " + std::to_string(port), "127.0.0.1", port}});
            return;
        }
        dial({});
        search_.on_hosting();
        hub_ = std::move(*hub);
        callbacks_.happened(core::PortOpened{hub_->port(), search_.own().size() > 1});
    }
    callbacks_.happened(core::OwnsEndpoint{named || !plan_.rendezvous.local_addr.empty()});
}

// Whoever may take over can be reached from the start: at its own endpoint where newcomers look, else anywhere, so that
// the rendezvous port of this host stays free for other jobs.
void Rendezvous::listen_for_takeover() {
    if (plan_.job.takeover && !hub_) {
        const auto own = std::ranges::find(search_.own(), true) - search_.own().begin();
        const bool candidate = static_cast<std::size_t>(own) < search_.own().size();
        auto hub = candidate ? listen_at(search_.endpoints()[static_cast<std::size_t>(own)]) : listen(0);
        if (hub) {
            hub_ = std::move(*hub);
            const bool known = candidate && plan_.rendezvous.local_addr.empty();
            const std::string host = known ? search_.endpoints()[static_cast<std::size_t>(own)].host : "";
            callbacks_.happened(core::PortOpened{hub_->port(), candidate, host});
        } else {
            callbacks_.warn("this node cannot take over if the coordinator is lost: " + hub.error().message);
        }
    }
}

bool Rendezvous::holds_endpoint_port() const {
    return hub_ && hub_->port() == plan_.rendezvous.endpoint.port;
}

// Every agent may be elected, so each has a port; where the leader is, etcd says.
void Rendezvous::take_part_in_election() {
    const auto fail_with = [this](const std::string& why) {
        callbacks_.happened(core::AgentEvent(core::SystemFailed{"rendezvous: " + why}));
    };
    auto hub = listen(0);
    if (!hub) {
        fail_with(hub.error().message);
        return;
    }
    hub_ = std::move(*hub);
    callbacks_.happened(core::PortOpened{hub_->port(), true});
    if (const Result<void> begun = etcd_->begin(hub_->port()); !begun) {
        fail_with(begun.error().message);
    }
}

void Rendezvous::perform(const core::EtcdEvent& effect) {
    etcd_->step(effect);
}

void Rendezvous::perform(const core::ToPort& effect) {
    if (!hub_ || !access_.before_sending(effect.peer, effect.message)) {
        return;
    }
    if (std::holds_alternative<wire::Welcome>(effect.message)) {
        hub_->make_resumable(effect.peer);
    }
    const auto* round = std::get_if<wire::Assignment>(&effect.message);
    if (round == nullptr || round->store_clients.size() <= kMostAddressesSent) {
        hub_->send(effect.peer, effect.message);
        return;
    }
    wire::Assignment shorter = *round;
    const std::vector<std::string>& networks = shorter.store_clients = as_networks(round->store_clients);
    const auto wider = std::find_if(networks.begin(), networks.end(),
                                    [](const std::string& one) { return one.find('/') != std::string::npos; });
    if (wider != networks.end()) {
        callbacks_.warn(
            "the nodes have too many addresses to list: the workers' store accepts their networks, such as " + *wider);
    }
    hub_->send(effect.peer, shorter);
}

void Rendezvous::perform(const core::DropAtPort& effect) {
    if (hub_) {
        access_.on_session_ended(effect.peer);
        hub_->drop(effect.peer);
    }
}

// ---- who hosts --------------------------------------------------------------------------------------------------

void Rendezvous::begin() {
    etcd_ ? take_part_in_election() : act(search_.begin());
}

void Rendezvous::act(const core::HostSearch::Actions& actions) {
    using Search = core::HostSearch;
    const Cases cases{
        [this](const Search::Resolve& action) { resolve(action); },
        [this](const Search::Host& action) { host(action.is_named); },
        [this](const Search::Join& /*action*/) {
            listen_for_takeover();
            dial(places_to_look());
        },
        [this](const Search::Probe& /*action*/) {
            const plan::Endpoint& endpoint = search_.endpoints().front();
            const std::string text = host_and_port(endpoint.host, endpoint.port);
            callbacks_.happened(core::EndpointElsewhere{{text, "endpoint " + text, endpoint.host, endpoint.port}});
        },
        [this](const Search::Retry& action) { callbacks_.happened(core::AgentEvent(core::SessionRetry{action.why})); },
    };
    for (const auto& action : actions) {
        std::visit(cases, action);
    }
}

void Rendezvous::resolve(const core::HostSearch::Resolve& asked) {
    net::resolve(loop_, asked.host, [this, asked](const Result<std::vector<std::string>>& addresses) {
        using Resolved = core::HostSearch::Resolved;
        const std::vector<std::string> own = os::interface_addresses();
        const auto found =
            addresses ? Result<Resolved>(Resolved{leads_here(*addresses, own), first_of_several(*addresses, own)})
                      : unexpected(addresses.error());
        act(search_.on_resolved(asked, found, holds_endpoint_port(), os::now()));
        callbacks_.deadlines_changed();
    });
}

std::optional<Instant> Rendezvous::next_deadline() const {
    return etcd_ ? etcd_->next_deadline() : search_.next_deadline();
}

void Rendezvous::tick(Instant now) {
    etcd_ ? etcd_->tick(now) : act(search_.on_time(now));
}

// ---- the link to the coordinator --------------------------------------------------------------------------------

// An endpoint of this node's own is no place to look for somebody else; those of etcd are no agents.
std::vector<net::LinkTarget> Rendezvous::places_to_look() const {
    std::vector<net::LinkTarget> targets;
    if (etcd_) {
        if (const auto& leader = etcd_->leader()) {
            targets.push_back({leader->address, leader->port});
        }
        return targets;
    }
    for (std::size_t i = 0; i < search_.own().size(); ++i) {
        for (const std::uint16_t port : {search_.endpoints()[i].port, search_.endpoints()[i].second_port}) {
            if (!search_.own()[i] && port != 0) {
                targets.push_back({search_.endpoints()[i].host, port});
            }
        }
    }
    return targets;
}

void Rendezvous::dial(std::vector<net::LinkTarget> targets) {
    dialled_ = targets;
    if (link_ != nullptr) {
        link_->close_when_sent([] {});
        leaving_links_.push_back(std::move(link_));
        std::erase_if(leaving_links_, kIsIdle);
    }
    if (targets.empty()) {
        return;
    }
    net::LinkCallbacks callbacks;
    callbacks.up = [this](std::string own) {
        search_.on_connected();
        if (const std::optional<wire::JobKey> key = access_.key_for_coordinator()) {
            link_->send(*key);
        }
        callbacks_.happened(core::LinkUp{std::move(own), link_->target().host, link_->target().port});
    };
    callbacks.received = [this](wire::Message message) {
        if (access_.take_from_coordinator(message)) {
            return;
        }
        if (etcd_ && std::holds_alternative<wire::Welcome>(message)) {
            etcd_->step(core::LeaderReached{});
        }
        if (std::holds_alternative<wire::Assignment>(message) || std::holds_alternative<wire::Propose>(message)) {
            search_.on_round();
        }
        callbacks_.happened(core::LinkSaid{std::move(message)});
    };
    callbacks.down = [this](std::string why) {
        callbacks_.happened(core::LinkDown{std::move(why)});
    };
    callbacks.retrying = [this](std::string why, bool nobody_listens) {
        if (nobody_listens && !etcd_) {
            search_.on_nobody_listens(os::now());
            callbacks_.deadlines_changed();
        }
        callbacks_.happened(core::AgentEvent(core::SessionRetry{std::move(why)}));
    };
    callbacks.refused = [this](std::string why) {
        on_refused(std::move(why));
    };
    const auto interrupted = [this](std::string why) {
        callbacks_.happened(core::LinkInterrupted{std::move(why)});
    };
    link_ = std::make_unique<net::ResumingLink>(loop_, std::move(targets), std::move(callbacks), interrupted, keys_);
}

// A platform may end the whole job if one of its nodes fails. So a node that a platform has started does not exit. It
// keeps trying, and joins as soon as its token file has the job's token.
void Rendezvous::on_refused(std::string why) {
    const plan::RendezvousPlan& job = plan_.rendezvous;
    if (const std::string source = unusual_token_source(job); !source.empty()) {
        why += " (this node's token is in " + source + ")";
    }
    if (access_.key_for_coordinator()) {
        why += "; but if that agent replaces a node of this job, give it the token of " + plan_.node_name;
    } else if (!job.token_file.empty()) {
        read_token_again(job, *keys_);
    }
    if (!search_.doubts_refusal(os::now())) {
        const bool may_wait = plan_.platform.is_pod || job.announced_nodes > 1;
        callbacks_.happened(core::AgentEvent(core::JoinForbidden{std::move(why), may_wait}));
    }
}

void Rendezvous::perform(const core::ToLink& effect) {
    const auto* visitors = std::get_if<wire::StoreClients>(&effect.message);  // only good for a hint
    if (link_ && (visitors == nullptr || visitors->addresses.size() <= kMostAddressesSent)) {
        link_->send(effect.message);
    }
}

void Rendezvous::perform(const core::Dial& effect) {
    if (effect.leader) {
        dial({{effect.leader->address, effect.leader->port}});
    } else if (std::vector<net::LinkTarget> places = places_to_look(); link_ != nullptr && places == dialled_) {
        link_->look_further();  // at its own pace: whoever answers there may be no coordinator
    } else {
        dial(std::move(places));
    }
}

void Rendezvous::perform(const core::StopDialling& /*effect*/) {
    dial({});
}

// ---- calls ------------------------------------------------------------------------------------------------------

void Rendezvous::perform(const core::Call& effect) {
    const std::string& name = effect.contact.incarnation;
    net::LinkCallbacks callbacks;
    callbacks.up = [this, name](const std::string& /*own*/) {
        callbacks_.happened(core::CallUp{name});
    };
    callbacks.received = [this, name](wire::Message message) {
        callbacks_.happened(core::CallSaid{name, std::move(message)});
    };
    callbacks.down = [this, name](const std::string& /*why*/) {
        callbacks_.happened(core::CallDown{name});
    };
    callbacks.retrying = [this, name](const std::string& /*why*/, bool nobody_listens) {
        if (nobody_listens) {
            callbacks_.happened(core::CallDown{name, true});
        }
    };
    std::vector<net::LinkTarget> target = {{effect.contact.address, effect.contact.port}};
    calls_[name] = std::make_unique<net::AgentLink>(loop_, std::move(target), std::move(callbacks), keys_);
    if (plan_.rendezvous.nodes_are_replaced) {  // a new head must hear of the job before it stops listening for one
        calls_[name]->hurry();
    }
}

void Rendezvous::perform(const core::HangUp& effect) {
    for (auto call = calls_.begin(); call != calls_.end();) {
        if (effect.incarnation.empty() || call->first == effect.incarnation) {
            if (call->second->answered() || !call->second->idle()) {  // else nobody there would end it
                call->second->close_when_sent([] {});
                leaving_calls_.push_back(std::move(call->second));
            }
            call = calls_.erase(call);
        } else {
            ++call;
        }
    }
    std::erase_if(leaving_calls_, kIsIdle);
}

void Rendezvous::perform(const core::SayTo& effect) {
    if (const auto call = calls_.find(effect.incarnation); call != calls_.end()) {
        call->second->send(effect.message);
    }
}

// ---- leaving ----------------------------------------------------------------------------------------------------

void Rendezvous::close_when_sent() {
    calls_.clear();
    if (link_) {
        link_->close_when_sent(callbacks_.became_idle);
    }
}

void Rendezvous::leave(bool job_over) {
    if (etcd_) {
        etcd_->step(core::StandDown{true, job_over});
    }
}

bool Rendezvous::idle() const {
    return (!etcd_ || etcd_->idle()) && (!hub_ || hub_->idle()) && (!link_ || link_->idle()) &&
           std::all_of(leaving_links_.begin(), leaving_links_.end(), kIsIdle) &&
           std::all_of(leaving_calls_.begin(), leaving_calls_.end(), kIsIdle);
}

}  // namespace ddl::run
