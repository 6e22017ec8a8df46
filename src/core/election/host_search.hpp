// Finds out, before the first round, whether this node hosts the rendezvous, and otherwise where to look for the host.
//
// It applies the rule of plan/rendezvous/hosting.hpp repeatedly, because host names may resolve late or change, and
// ports may be in use. This class does no I/O: its owner, run::Rendezvous, performs the returned actions in order. It
// is not used with etcd.
#pragma once

#include <variant>

#include "base/result.hpp"
#include "core/deadline.hpp"
#include "plan/rendezvous/hosting.hpp"

namespace ddl::core {

class HostSearch {
public:
    // Asks the owner to resolve the name `host`, and to pass the result to on_resolved().
    struct Resolve {
        enum class Purpose : std::uint8_t { kFindOwner, kWatch, kNobodyHosts };
        std::string host;
        Purpose purpose = Purpose::kFindOwner;
        std::size_t endpoint = 0;
    };
    // Asks the owner to listen at the first endpoint, and then to call on_hosting() or on_port_taken().
    struct Host {
        bool is_named = true;  // whether other nodes can reach this node under the endpoint's name
    };
    struct Join {};
    struct Probe {};  // asks the owner to check whether another agent answers at the first endpoint
    struct Retry {
        std::string why;
    };
    using Actions = std::vector<std::variant<Resolve, Host, Join, Probe, Retry>>;

    struct Resolved {
        bool leads_here = false;
        // If the name resolves to several nodes, this one among them, this is the first of their addresses.
        std::string first_of_several{};
    };

    HostSearch(const plan::LaunchPlan& plan, Instant now);

    [[nodiscard]] Actions begin();
    // Handles the result of a Resolve action. `has_port` says whether this node listens on the first endpoint's port.
    [[nodiscard]] Actions on_resolved(const Resolve& asked, const Result<Resolved>& found, bool has_port, Instant now);
    [[nodiscard]] Actions on_time(Instant now);
    void on_hosting();
    void on_port_taken();
    void on_connected();
    void on_nobody_listens(Instant now);
    // Records that a round has formed. From then on the job decides who hosts, and this search no longer does.
    void on_round() {
        is_formed_ = true;
    }
    // Called when a server has refused this agent's authentication. Returns true if that server may not belong to this
    // job, so that the refusal is not final.
    [[nodiscard]] bool doubts_refusal(Instant now);

    [[nodiscard]] const std::vector<plan::Endpoint>& endpoints() const {
        return endpoints_;
    }
    // Returns, for each entry of endpoints(), whether it is this node's own endpoint.
    [[nodiscard]] const std::vector<bool>& own() const {
        return own_;
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return earliest({retry_at_, host_at_, watch_at_});
    }

private:
    [[nodiscard]] Actions find_owner(std::size_t endpoint, const Result<Resolved>& found, Instant now);
    [[nodiscard]] Actions follow_name(const Resolved& found, bool has_port, Instant now);
    [[nodiscard]] Actions host_if_nobody_does(const Resolved& found, bool has_port, Instant now);
    [[nodiscard]] plan::Leads leads() const;

    const plan::LaunchPlan& plan_;
    Instant began_;
    std::vector<plan::Endpoint> endpoints_;
    std::vector<bool> own_;
    bool shares_name_ = false;     // whether the endpoint's name resolves to other nodes as well as to this one
    bool shares_machine_ = false;  // whether this node runs on the same machine as the agent that hosts
    bool is_formed_ = false;
    std::optional<Instant> retry_at_;
    std::optional<Instant> host_at_;   // when to consider hosting here, if nobody listens at the endpoint until then
    std::optional<Instant> watch_at_;  // in a pod, when to check again where the endpoint's name resolves to
    std::optional<Instant> refused_since_;
};

}  // namespace ddl::core
