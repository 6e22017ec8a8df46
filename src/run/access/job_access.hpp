// Gives every node of a job the same key, and keeps nodes that have no right to join away from the core.
//
// Rendezvous owns the JobAccess, and passes all traffic of the agent's port and of its link to the coordinator through
// it. core::JoinRules makes the decisions. The job's key travels in messages that the core never sees, so it reaches no
// debug log. README.md in this folder explains the design.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/access/join_rules.hpp"
#include "net/keys.hpp"
#include "net/loop.hpp"
#include "plan/launch_plan.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {

struct AccessCallbacks {
    std::function<void(PeerId, wire::Message)> pass_on;  // The message may reach the core.
    std::function<void(PeerId, const wire::Message&)> send;
    // Ends the session. `fault` completes the sentence "refused a connection, whose agent", and is empty if the agent
    // only has to wait.
    std::function<void(PeerId, const std::string& address, const std::string& fault)> refuse;
    std::function<bool()> coordinates;
    std::function<void()> key_changed;
};

class JobAccess {
public:
    JobAccess(net::Loop& loop, const plan::LaunchPlan& plan, std::shared_ptr<net::Keys> keys,
              AccessCallbacks callbacks);

    // These methods are for the sessions at this agent's port.
    void on_session(PeerId peer, std::string address, wire::KeyKind kind);
    void on_message(PeerId peer, wire::Message message);
    void on_session_ended(PeerId peer);
    // The core is about to send `message`. This first sends the job's key, if the message is a welcome. If it
    // returns false, the session has lost its right to the message, and has been ended.
    [[nodiscard]] bool before_sending(PeerId peer, const wire::Message& message);

    // Returns what this agent tells a coordinator before its hello, if it has been in a round.
    [[nodiscard]] std::optional<wire::JobKey> key_for_coordinator() const;
    // Returns true if the coordinator's message was only for this class.
    [[nodiscard]] bool take_from_coordinator(const wire::Message& message);

    // A round opens. The first one decides who may join from now on.
    void on_round();

private:
    struct Greeting {
        std::string name;
        std::optional<wire::JobKey> key;
        std::vector<wire::Contact> voters;  // These are the voters of the last round that the node knows.
        bool has_known_name = false;  // The job has a place for that name, if it resolves to the session's address.
    };

    void look_for_place(PeerId peer, wire::Hello hello);
    void check_names(PeerId peer, std::vector<std::string> names, wire::Hello hello);
    void admit(PeerId peer, wire::Hello hello);
    void refuse(PeerId peer, bool may_retry = false);
    void welcome(PeerId peer);
    void update(const std::string& key);

    net::Loop& loop_;
    std::shared_ptr<net::Keys> keys_;
    AccessCallbacks callbacks_;
    core::JoinRules rules_;
    std::map<PeerId, Greeting> greetings_;  // What each session that is not welcomed yet has said of itself.
    wire::JobKey announced_;                // What the welcomed sessions have been told.
    // It expires with this object, so that a late answer of the resolver is dropped.
    std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace ddl::run
