// Decides which nodes may join a job without its token, and when the job stops admitting such nodes.
//
// A *meeting* is a session whose two ends have nothing in common but their command and account name. While the job
// gathers for its first round, any such node may join. Later it needs a place: that of a lost member, or one that the
// platform's names give it. A job whose first nodes all had one token admits no node without it.
//
// run::JobAccess owns one JoinRules in each agent, and tells it of the sessions at the agent's port. Only
// welcomed() and on_first_round() visit all nodes.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/ids.hpp"
#include "wire/agent_message.hpp"
#include "wire/handshake.hpp"

namespace ddl::core {

struct JoinSettings {
    std::string own_name;
    std::vector<std::string> listed_nodes{};  // The nodes that a scheduler has started for this job.
    std::string pod_endpoint{};               // The endpoint's host, if the nodes are pods.
};

// Says what must be true of a node that has come by a meeting and wants a place.
struct PlaceClaim {
    // The node has a lost member's address, which is proof enough.
    bool has_lost_address = false;
    // Otherwise, one of these names must resolve to the node's address. If there is none, the node is refused.
    std::vector<std::string> names{};
    // A member with this node's name or address still counts as present, so the node should ask again later.
    bool is_taken = false;
};

class JoinRules {
public:
    explicit JoinRules(JoinSettings settings);

    [[nodiscard]] wire::Joining joining() const {
        return joining_;
    }

    // Whether this agent has yet to open a round, or to hear from its coordinator that one has opened.
    [[nodiscard]] bool awaits_first_round() const {
        return awaits_first_round_;
    }

    void on_session(PeerId peer, std::string address, wire::KeyKind kind);
    void on_session_ended(PeerId peer);
    // The session's PlaceClaim has been proved.
    void on_place_found(PeerId peer);
    // This agent coordinates, and has welcomed the node. `told` is what the node knows of the job from an earlier
    // round.
    void on_welcomed(PeerId peer, const std::string& name, wire::Joining told);
    // Notes the nodes that another coordinator names, so that their places are known if this agent takes over.
    void on_voters(const std::vector<wire::Contact>& voters);
    // This agent's coordinator says who may join.
    void on_told(wire::Joining joining);
    // The first round opens. Returns true if the job needs a new key, because a node that has left knows the old one.
    [[nodiscard]] bool on_first_round();

    // Whether the session's messages may reach the job. If not, the session may only ask for a place.
    [[nodiscard]] bool is_trusted(PeerId peer) const;
    // Whether the session may see and steer the job. A meeting only lets a node join, which every console shows.
    [[nodiscard]] bool may_steer(PeerId peer) const;
    [[nodiscard]] bool is_welcomed(PeerId peer) const;
    [[nodiscard]] std::vector<PeerId> welcomed() const;
    [[nodiscard]] std::string address_of(PeerId peer) const;
    [[nodiscard]] PlaceClaim claim_of(PeerId peer, const std::string& name) const;

private:
    struct Session {
        std::string address;
        wire::KeyKind kind = wire::KeyKind::kToken;
        bool has_place = false;
        bool is_welcomed = false;
        std::string name{};
    };

    void fill_vacancy(const std::string& name, const std::string& address);
    [[nodiscard]] bool is_named_by_platform(const std::string& name) const;

    JoinSettings settings_;
    wire::Joining joining_ = wire::Joining::kGathering;
    // Whether the job's key has been given to a node that has not proved the token.
    bool is_key_shared_ = false;
    bool has_guest_left_ = false;  // Such a node has left again.
    bool awaits_first_round_ = true;
    std::map<PeerId, Session> sessions_;
    // The name and the address of each welcomed session.
    std::multiset<std::pair<std::string, std::string>> present_;
    // The last address of each node that has been a member, by its name.
    std::map<std::string, std::string> members_;
    // The address and the name of each lost member that no node has replaced. Several members may have one name, as
    // machines that are made from one image do.
    std::set<std::pair<std::string, std::string>> vacancies_;
};

}  // namespace ddl::core
