// Runs an election in etcd: turns the election's calls into HTTP calls, and what it decides into NodeEvents.
//
// Owned by run::Rendezvous in a job with --rdzv-backend=etcd. The decisions are core::EtcdElection's. Loads the module
// ddlaunch-etcd.so when it begins.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "core/election/etcd_election.hpp"
#include "core/node_events.hpp"
#include "net/http_client.hpp"
#include "net/loop.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

class EtcdRendezvous {
public:
    struct Callbacks {
        std::function<void(core::NodeEvent)> happened;
        std::function<void(const core::Say&)> say;
        std::function<void()> stepped;  // deadlines, and whether it is idle, may have changed
    };

    EtcdRendezvous(net::Loop& loop, const plan::LaunchPlan& plan, std::string incarnation, Callbacks callbacks);

    // Takes part in the election as the agent whose port for others is `port`. Error: the module cannot be loaded.
    [[nodiscard]] Result<void> begin(std::uint16_t port);

    void step(core::EtcdEvent event);

    // Whom this agent follows, as far as etcd has said.
    [[nodiscard]] const std::optional<wire::Contact>& leader() const {
        return leader_;
    }
    [[nodiscard]] bool idle() const;  // nothing is left to be told to etcd
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return election_.next_deadline();
    }
    void tick(Instant now);

private:
    void perform(const core::HttpCall& effect);
    void perform(const core::CancelCall& effect);
    void perform(const core::WonElection& effect);
    void perform(const core::FollowLeader& effect);
    void perform(const core::EtcdTrouble& effect);
    void perform(const core::Say& effect);
    template <class Decision>
    void perform(const Decision& effect) {
        callbacks_.happened(effect);
    }

    net::Loop& loop_;
    const plan::LaunchPlan& plan_;
    Callbacks callbacks_;
    core::EtcdElection election_;
    std::unique_ptr<net::HttpClient> http_;
    std::optional<wire::Contact> leader_;
    std::deque<core::EtcdEvent> events_;
    bool working_ = false;
};

}  // namespace ddl::run
