#include "run/rendezvous.hpp"

#include <algorithm>
#include <utility>

#include "base/dns_cache.hpp"
#include "base/text.hpp"
#include "core/deadline.hpp"
#include "net/address.hpp"
#include "os/clock.hpp"
#include "os/host.hpp"
#include "plan/flags/grammar.hpp"
#include "run/own_address.hpp"

namespace ddl::run {
namespace {

constexpr auto kLookAgain = std::chrono::milliseconds(500);
constexpr auto kWatchName = std::chrono::seconds(2);
constexpr auto kSomebodyHosts = std::chrono::seconds(3);
// Whoever refuses this agent at a port that jobs share may belong to another job; by then its own host is there, too.
constexpr auto kHostComes = std::chrono::seconds(5);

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

std::vector<plan::Endpoint> endpoints_of(const plan::LaunchPlan& plan) {
    return plan.rendezvous.endpoints.empty() ? std::vector{plan.rendezvous.endpoint} : plan.rendezvous.endpoints;
}

}  // namespace

Rendezvous::Rendezvous(net::Loop& loop, const plan::LaunchPlan& plan, const std::string& incarnation,
                       std::shared_ptr<const wire::Credentials> credentials, RendezvousCallbacks callbacks)
    : loop_(loop),
      plan_(plan),
      credentials_(std::move(credentials)),
      callbacks_(std::move(callbacks)),
      endpoints_(endpoints_of(plan)),
      own_(endpoints_.size(), false),
      begun_at_(os::now()) {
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

Result<std::unique_ptr<net::AgentHub>> Rendezvous::listen(std::uint16_t port) {
    net::HubCallbacks callbacks;
    callbacks.arrived = [this](PeerId peer, std::string address) {
        callbacks_.happened(core::PortArrived{peer, std::move(address), hub_->own_address(peer)});
    };
    callbacks.received = [this](PeerId peer, wire::Message message) {
        callbacks_.happened(core::PortSaid{peer, std::move(message)});
    };
    callbacks.gone = [this](PeerId peer, std::string why) {
        callbacks_.happened(core::PortGone{peer, std::move(why)});
    };
    callbacks.store_client = callbacks_.store_client;
    callbacks.is_outside_job = callbacks_.is_outside_job;
    callbacks.warn = callbacks_.warn;
    callbacks.became_idle = callbacks_.became_idle;
    auto hub = net::AgentHub::listen(loop_, port, std::move(callbacks), credentials_);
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
        auto hub = listen_at(endpoints_.front());
        if (!hub) {
            share_port("rendezvous: " + hub.error().message);
            return;
        }
        dial({});
        shares_machine_ = false;
        host_after_.reset();
        hub_ = std::move(*hub);
        callbacks_.happened(core::PortOpened{hub_->port(), own_.size() > 1});
    }
    callbacks_.happened(core::OwnsEndpoint{named || !plan_.rendezvous.local_addr.empty()});
}

// Whoever has the port may be another agent of this job: then that one hosts, as where two nodes were told "localhost".
void Rendezvous::share_port(const std::string& why) {
    std::fill(own_.begin(), own_.end(), false);
    shares_machine_ = true;
    listen_for_takeover();
    const std::uint16_t port = endpoints_.front().port;
    callbacks_.happened(core::PortTaken{why, {"", "port " + std::to_string(port), "127.0.0.1", port}});
}

// Whoever may take over can be reached from the start: at its own endpoint where newcomers look, else anywhere, so that
// the rendezvous port of this host stays free for other jobs.
void Rendezvous::listen_for_takeover() {
    if (plan_.rendezvous.takeover && !hub_) {
        const auto own = std::find(own_.begin(), own_.end(), true) - own_.begin();
        const bool candidate = static_cast<std::size_t>(own) < own_.size();
        auto hub = candidate ? listen_at(endpoints_[static_cast<std::size_t>(own)]) : listen(0);
        if (hub) {
            hub_ = std::move(*hub);
            const bool known = candidate && plan_.rendezvous.local_addr.empty();
            const std::string host = known ? endpoints_[static_cast<std::size_t>(own)].host : "";
            callbacks_.happened(core::PortOpened{hub_->port(), candidate, host});
        } else {
            callbacks_.warn("this node cannot take over if the coordinator is lost: " + hub.error().message);
        }
    }
}

bool Rendezvous::holds_endpoint_port() const {
    return hub_ && hub_->port() == plan_.rendezvous.endpoint.port;
}

void Rendezvous::join() {
    listen_for_takeover();
    dial(places_to_look());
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
    if (!hub_) {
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
        hub_->drop(effect.peer);
    }
}

// ---- who hosts --------------------------------------------------------------------------------------------------

void Rendezvous::begin() {
    const plan::RendezvousPlan& rendezvous = plan_.rendezvous;
    if (etcd_) {
        take_part_in_election();
    } else if (rendezvous.kind == plan::Rendezvous::kLocal) {
        host();
    } else if (rendezvous.own_endpoint) {
        begin_at_own_endpoint();
    } else if (plan::never_hosts(rendezvous)) {
        join();
    } else if (plan::is_pod_of_endpoint(plan_)) {
        // Workers get its address where they can: on their nodes the name may lead to its predecessor for a while.
        own_.front() = true;
        host(plan::is_known_by_endpoint(plan_, plan::Leads::kElsewhere));
    } else {
        look(0);
    }
}

void Rendezvous::begin_at_own_endpoint() {
    for (std::size_t i = 0; i < own_.size(); ++i) {
        own_[i] = static_cast<int>(i) == *plan_.rendezvous.own_endpoint;
    }
    own_.front() ? host() : join();
}

void Rendezvous::look(std::size_t endpoint) {
    net::resolve(loop_, endpoints_.at(endpoint).host,
                 [this, endpoint](const Result<std::vector<std::string>>& found) { looked(endpoint, found); });
}

// The owner of the first endpoint's address hosts, whatever the machine is called. A name may not be known yet: look
// again until the agent's join deadline, unless this node hosts in any case.
void Rendezvous::looked(std::size_t endpoint, const Result<std::vector<std::string>>& addresses) {
    if (addresses) {
        const std::vector<std::string> own = os::interface_addresses();
        own_[endpoint] = leads_here(*addresses, own);
        if (const std::string first = first_of_several(*addresses, own); !first.empty() && own_.size() == 1) {
            endpoints_.front().host = first;
            shares_name_ = true;
        }
    } else if (endpoint == 0 && !plan::claims_to_host(plan_.rendezvous)) {
        callbacks_.happened(core::AgentEvent(core::SessionRetry{addresses.error().message}));
        next_look_ = os::now() + kLookAgain;
        return;
    }
    if (endpoint + 1 < own_.size()) {
        look(endpoint + 1);
        return;
    }
    decide();
    if (!plan_.rendezvous.endpoint_name.empty() && endpoints_.size() == 1) {
        watch_at_ = os::now() + kWatchName;
        callbacks_.deadlines_changed();
    }
}

// Pods come and go, and DNS tells of it late. So until the first round, who hosts follows the name.
void Rendezvous::watch_name() {
    net::resolve(loop_, plan_.rendezvous.endpoint.host, [this](const Result<std::vector<std::string>>& found) {
        if (formed_ || shares_machine_) {
            return;
        }
        watch_at_ = os::now() + kWatchName;
        callbacks_.deadlines_changed();
        if (found) {
            follow_name(*found);
        }
    });
}

void Rendezvous::follow_name(const std::vector<std::string>& addresses) {
    const std::vector<std::string> own = os::interface_addresses();
    if (!holds_endpoint_port() && leads_here(addresses, own)) {
        looked(0, addresses);
    } else if (const std::string first = first_of_several(addresses, own);
               !first.empty() && first != std::exchange(endpoints_.front().host, first)) {
        own_.front() = false;
        shares_name_ = true;
        doubt_endpoint();
    }
}

plan::Leads Rendezvous::where_endpoint_leads() const {
    if (plan::is_loopback_host(endpoints_.front().host)) {
        return plan::Leads::kToWhoeverAsks;
    }
    if (shares_name_) {
        return plan::Leads::kToSeveral;
    }
    return own_.front() ? plan::Leads::kHere : plan::Leads::kElsewhere;
}

void Rendezvous::decide() {
    const plan::Leads leads = where_endpoint_leads();
    switch (plan::decide_hosting(plan_.rendezvous, leads)) {
        case plan::Hosting::kJoins:
        case plan::Hosting::kHostsIfNobodyDoes:
            join();
            break;
        case plan::Hosting::kHosts:
            host(plan::is_known_by_endpoint(plan_, leads));
            break;
        case plan::Hosting::kHostsUnlessAnswered:
            own_.front() = false;  // so that it is dialled once somebody has answered there
            host(plan::is_known_by_endpoint(plan_, leads));
            doubt_endpoint();
            break;
    }
}

// Every node was told that another hosts; or the agent beside this one, which did, has ended before the job began; or
// the name has come to lead here.
void Rendezvous::host_if_nobody_does() {
    if (shares_machine_) {
        begin();
        return;
    }
    net::resolve(loop_, endpoints_.front().host, [this](const Result<std::vector<std::string>>& found) {
        own_.front() = found && leads_here(*found, os::interface_addresses());
        const plan::Hosting hosting = plan::decide_hosting(plan_.rendezvous, where_endpoint_leads());
        if (!formed_ && hosting == plan::Hosting::kHostsIfNobodyDoes) {
            host();
        } else if (!formed_ && own_.front() && !holds_endpoint_port() && hosting != plan::Hosting::kJoins) {
            looked(0, found);
        } else {
            own_.front() = false;
        }
    });
}

// The others may find somebody else there, now or when its name is known.
void Rendezvous::doubt_endpoint() {
    const plan::Endpoint& endpoint = endpoints_.front();
    const std::string text = host_and_port(endpoint.host, endpoint.port);
    callbacks_.happened(core::EndpointElsewhere{{text, "endpoint " + text, endpoint.host, endpoint.port}});
}

std::optional<Instant> Rendezvous::next_deadline() const {
    if (etcd_) {
        return etcd_->next_deadline();
    }
    return core::earliest({next_look_, host_after_, watch_at_});
}

void Rendezvous::tick(Instant now) {
    if (etcd_) {
        etcd_->tick(now);
    }
    if (next_look_ && *next_look_ <= now) {
        next_look_.reset();
        begin();
    }
    if (host_after_ && *host_after_ <= now) {
        host_after_.reset();
        host_if_nobody_does();
    }
    if (core::take_if_due(watch_at_, now) && !formed_) {
        watch_name();
    }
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
    for (std::size_t i = 0; i < own_.size(); ++i) {
        for (const std::uint16_t port : {endpoints_[i].port, endpoints_[i].second_port}) {
            if (!own_[i] && port != 0) {
                targets.push_back({endpoints_[i].host, port});
            }
        }
    }
    return targets;
}

// Of a refused proof. `other_job`: the refusal says that it is another job's.
bool Rendezvous::may_be_another_jobs_port(bool other_job) {
    if (!plan_.rendezvous.endpoint_name.empty()) {
        refused_since_ = refused_since_.value_or(os::now());
        return os::now() < *refused_since_ + kStaleNameLasts;
    }
    return other_job && endpoints_.front().second_port != 0 && os::now() <= begun_at_ + kHostComes;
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
        host_after_.reset();
        refused_since_.reset();
        callbacks_.happened(core::LinkUp{std::move(own), link_->target().host, link_->target().port});
    };
    callbacks.received = [this](wire::Message message) {
        if (etcd_ && std::holds_alternative<wire::Welcome>(message)) {
            etcd_->step(core::LeaderReached{});
        }
        formed_ = formed_ || std::holds_alternative<wire::Assignment>(message) ||
                  std::holds_alternative<wire::Propose>(message);
        callbacks_.happened(core::LinkSaid{std::move(message)});
    };
    callbacks.down = [this](std::string why) {
        callbacks_.happened(core::LinkDown{std::move(why)});
    };
    callbacks.retrying = [this](std::string why, bool nobody_listens) {
        if (!formed_ && !etcd_ && !plan_.rendezvous.own_endpoint && nobody_listens) {
            host_after_ = os::now() + (shares_machine_ ? Duration::zero() : Duration(kSomebodyHosts));
            callbacks_.deadlines_changed();
        }
        callbacks_.happened(core::AgentEvent(core::SessionRetry{std::move(why)}));
    };
    callbacks.refused = [this](std::string why, bool other_job) {
        if (plan_.rendezvous.token_is_standard) {
            why += " (this node's token is in " + plan_.sources.at("token") + ")";
        }
        if (!may_be_another_jobs_port(other_job)) {
            callbacks_.happened(core::AgentEvent(core::JoinForbidden{std::move(why)}));
        }
    };
    const auto interrupted = [this](std::string why) {
        callbacks_.happened(core::LinkInterrupted{std::move(why)});
    };
    link_ =
        std::make_unique<net::ResumingLink>(loop_, std::move(targets), std::move(callbacks), interrupted, credentials_);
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
    calls_[name] = std::make_unique<net::AgentLink>(loop_, std::move(target), std::move(callbacks), credentials_);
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
