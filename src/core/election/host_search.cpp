#include "core/election/host_search.hpp"

#include <utility>

#include "base/dns_cache.hpp"
#include "plan/flags/grammar.hpp"

namespace ddl::core {
namespace {

constexpr auto kLookAgain = std::chrono::milliseconds(500);
constexpr auto kWatchName = std::chrono::seconds(2);
constexpr auto kSomebodyHosts = std::chrono::seconds(3);
// Several jobs may share this port, so a server that refuses this agent there may belong to another job. This is
// how long after its start the agent keeps trying, to give its own job's host time to come up.
constexpr auto kHostComes = std::chrono::seconds(5);

}  // namespace

HostSearch::HostSearch(const plan::LaunchPlan& plan, Instant now)
    : plan_(plan),
      began_(now),
      endpoints_(plan.rendezvous.endpoints.empty() ? std::vector{plan.rendezvous.endpoint} : plan.rendezvous.endpoints),
      own_(endpoints_.size(), false) {
}

HostSearch::Actions HostSearch::begin() {
    const plan::RendezvousPlan& rendezvous = plan_.rendezvous;
    if (rendezvous.kind == plan::Rendezvous::kLocal) {
        return {Host{}};
    }
    if (rendezvous.own_endpoint || plan::never_hosts(rendezvous)) {
        for (std::size_t i = 0; i < own_.size(); ++i) {
            own_[i] = static_cast<int>(i) == rendezvous.own_endpoint;
        }
        return own_.front() ? Actions{Host{}} : Actions{Join{}};
    }
    if (plan::is_pod_of_endpoint(plan_)) {
        // Workers get this pod's address instead of the endpoint's name where possible, because on their nodes the name
        // may still resolve to the pod that this one replaces.
        own_.front() = true;
        return {Host{plan::is_known_by_endpoint(plan_, plan::Leads::kElsewhere)}};
    }
    return {Resolve{endpoints_.front().host}};
}

HostSearch::Actions HostSearch::on_resolved(const Resolve& asked, const Result<Resolved>& found, bool has_port,
                                            Instant now) {
    if (asked.purpose == Resolve::Purpose::kFindOwner) {
        return find_owner(asked.endpoint, found, now);
    }
    return asked.purpose == Resolve::Purpose::kWatch ? follow_name(found.value_or(Resolved()), has_port, now)
                                                     : host_if_nobody_does(found.value_or(Resolved()), has_port, now);
}

// Resolves the endpoints one by one, and then decides who hosts: the node that has the first endpoint's address,
// whatever its host name is. If that endpoint does not resolve yet, the lookup is retried until the agent's join
// deadline, unless this node was told to host in any case.
HostSearch::Actions HostSearch::find_owner(std::size_t endpoint, const Result<Resolved>& found, Instant now) {
    if (found) {
        own_[endpoint] = found->leads_here;
        if (!found->first_of_several.empty() && own_.size() == 1) {
            endpoints_.front().host = found->first_of_several;
            shares_name_ = true;
        }
    } else if (endpoint == 0 && !plan::claims_to_host(plan_.rendezvous)) {
        retry_at_ = now + kLookAgain;
        return {Retry{found.error().message}};
    }
    if (++endpoint < own_.size()) {
        return {Resolve{.host = endpoints_[endpoint].host, .endpoint = endpoint}};
    }
    if (!plan_.rendezvous.endpoint_name.empty() && endpoints_.size() == 1) {
        watch_at_ = now + kWatchName;
    }
    const plan::Hosting hosting = plan::decide_hosting(plan_.rendezvous, leads());
    const Host host{plan::is_known_by_endpoint(plan_, leads())};
    if (hosting == plan::Hosting::kHostsUnlessAnswered) {
        // The endpoint is marked as another node's, so that this node connects to it once the probe gets an answer.
        own_.front() = false;
        return {host, Probe{}};
    }
    return hosting == plan::Hosting::kHosts ? Actions{host} : Actions{Join{}};
}

// Handles a periodic lookup of the endpoint's name. Pods come and go, and DNS reflects that late. So until the first
// round, the host is whichever node the name currently resolves to.
HostSearch::Actions HostSearch::follow_name(const Resolved& found, bool has_port, Instant now) {
    if (is_formed_ || shares_machine_) {
        return {};
    }
    watch_at_ = now + kWatchName;
    if (!has_port && found.leads_here) {
        return find_owner(0, found, now);
    }
    const std::string& first = found.first_of_several;
    if (first.empty() || first == std::exchange(endpoints_.front().host, first)) {
        return {};
    }
    own_.front() = false;
    shares_name_ = true;
    return {Probe{}};
}

// Decides whether this node takes over after nobody has listened at the endpoint for a while. That happens if every
// node was told that another node hosts, or if the endpoint's name has meanwhile come to resolve to this node.
HostSearch::Actions HostSearch::host_if_nobody_does(const Resolved& found, bool has_port, Instant now) {
    own_.front() = found.leads_here;
    const plan::Hosting hosting = is_formed_ ? plan::Hosting::kJoins : plan::decide_hosting(plan_.rendezvous, leads());
    if (hosting == plan::Hosting::kHostsIfNobodyDoes) {
        return {Host{}};
    }
    own_.front() = false;
    return found.leads_here && !has_port && hosting != plan::Hosting::kJoins ? find_owner(0, found, now) : Actions();
}

plan::Leads HostSearch::leads() const {
    if (plan::is_loopback_host(endpoints_.front().host)) {
        return plan::Leads::kToWhoeverAsks;
    }
    if (shares_name_) {
        return plan::Leads::kToSeveral;
    }
    return own_.front() ? plan::Leads::kHere : plan::Leads::kElsewhere;
}

HostSearch::Actions HostSearch::on_time(Instant now) {
    if (take_if_due(retry_at_, now)) {
        return begin();
    }
    // The search starts over if another agent on this machine was the host: it may have exited before the job began.
    if (take_if_due(host_at_, now)) {
        return shares_machine_ ? begin() : Actions{Resolve{endpoints_.front().host, Resolve::Purpose::kNobodyHosts}};
    }
    if (take_if_due(watch_at_, now) && !is_formed_) {
        return {Resolve{plan_.rendezvous.endpoint.host, Resolve::Purpose::kWatch}};
    }
    return {};
}

void HostSearch::on_hosting() {
    shares_machine_ = false;
    host_at_.reset();
}

// The process that holds the port may be another agent of this job, as when two agents on one machine were both given
// "localhost". This node therefore assumes that the other process hosts.
void HostSearch::on_port_taken() {
    own_.assign(own_.size(), false);
    shares_machine_ = true;
}

void HostSearch::on_connected() {
    host_at_.reset();
}

void HostSearch::on_nobody_listens(Instant now) {
    if (!is_formed_ && !plan_.rendezvous.own_endpoint) {
        host_at_ = now + (shares_machine_ ? Duration::zero() : Duration(kSomebodyHosts));
    }
}

bool HostSearch::doubts_refusal(Instant now) {
    if (!plan_.rendezvous.endpoint_name.empty()) {
        refused_since_ = refused_since_.value_or(now);
        return now < *refused_since_ + kStaleNameLasts;
    }
    return endpoints_.front().second_port != 0 && now <= began_ + kHostComes;
}

}  // namespace ddl::core
