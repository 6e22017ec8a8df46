// The sockets through which this process meets the other agents: its own port, the link to the coordinator, and calls
// to voters when the coordinator is lost.
//
// Owned by Driver. Turns what happens on them into NodeEvents for `happened`, performs the NodeEffects that concern
// them, and the actions of core::HostSearch.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "core/election/host_search.hpp"
#include "core/node_events.hpp"
#include "net/agent_sessions.hpp"
#include "net/loop.hpp"
#include "net/resuming_link.hpp"
#include "plan/launch_plan.hpp"
#include "run/access/job_access.hpp"
#include "run/etcd_rendezvous.hpp"

namespace ddl::run {

struct RendezvousCallbacks {
    std::function<void(core::NodeEvent)> happened;
    std::function<void(int fd, std::string first_bytes)> store_client;  // came to the rendezvous port
    std::function<bool(const std::string& address)> is_outside_job;
    std::function<void(std::string)> warn;
    std::function<void(const core::Say&)> say;
    std::function<void()> became_idle;
    std::function<bool()> coordinates;
    std::function<void()> key_changed;  // The job's key has changed.
    std::function<void()> deadlines_changed;
};

class Rendezvous {
public:
    Rendezvous(net::Loop& loop, const plan::LaunchPlan& plan, const std::string& incarnation,
               std::shared_ptr<net::Keys> keys, RendezvousCallbacks callbacks);

    // Finds out who hosts, again and again as long as a name is not known; opens the port or dials.
    void begin();

    void perform(const core::ToPort& effect);
    void perform(const core::DropAtPort& effect);
    void perform(const core::ToLink& effect);
    void perform(const core::Dial& effect);
    void perform(const core::StopDialling& effect);
    void perform(const core::Call& effect);
    void perform(const core::HangUp& effect);
    void perform(const core::SayTo& effect);
    void perform(const core::EtcdEvent& effect);

    // This node's workers start.
    void note_round() {
        search_.on_round();
        access_.on_round();
    }
    void close_when_sent();
    // This process is about to leave. `job_over`: it coordinates, and the job has ended.
    void leave(bool job_over);
    [[nodiscard]] bool holds_endpoint_port() const;
    [[nodiscard]] bool idle() const;  // nothing is left to be sent
    [[nodiscard]] std::optional<Instant> next_deadline() const;
    void tick(Instant now);

private:
    void act(const core::HostSearch::Actions& actions);
    void resolve(const core::HostSearch::Resolve& asked);
    [[nodiscard]] AccessCallbacks access_callbacks();
    void on_refused(std::string why);
    void host(bool named);
    void listen_for_takeover();
    void take_part_in_election();
    void dial(std::vector<net::LinkTarget> targets);
    [[nodiscard]] std::vector<net::LinkTarget> places_to_look() const;
    [[nodiscard]] Result<std::unique_ptr<net::AgentHub>> listen(std::uint16_t port);
    [[nodiscard]] Result<std::unique_ptr<net::AgentHub>> listen_at(const plan::Endpoint& endpoint);

    net::Loop& loop_;
    const plan::LaunchPlan& plan_;
    std::shared_ptr<net::Keys> keys_;
    RendezvousCallbacks callbacks_;
    JobAccess access_;
    std::unique_ptr<EtcdRendezvous> etcd_;
    std::unique_ptr<net::AgentHub> hub_;
    std::unique_ptr<net::ResumingLink> link_;
    std::vector<net::LinkTarget> dialled_;
    std::map<std::string, std::unique_ptr<net::AgentLink>> calls_;
    core::HostSearch search_;
    // These still have something to send.
    std::vector<std::unique_ptr<net::ResumingLink>> leaving_links_;
    std::vector<std::unique_ptr<net::AgentLink>> leaving_calls_;
};

}  // namespace ddl::run
