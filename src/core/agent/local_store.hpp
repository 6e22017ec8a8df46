// The store that this node offers to a round's workers: its port, and when to look who has used it.
//
// A part of core::Agent. From the addresses that have used the store the coordinator can tell whose workers do not
// reach it. The first look comes when workers have usually connected, later ones ever more seldom.
#pragma once

#include "base/text.hpp"
#include "core/agent/agent_context.hpp"

namespace ddl::core {

class LocalStore {
public:
    void prepared(std::uint16_t port) {
        port_ = port;
    }
    [[nodiscard]] std::uint16_t port() const {
        return port_;
    }
    void begin_round(const wire::Assignment& assignment, Instant now) {
        began_ = now;
        look_at_.reset();
        if (assignment.serves_store && assignment.group_world_size > 1) {
            address_ = host_and_port(assignment.master_addr, assignment.master_port);
            look_at_ = now + kFirstLook;
        }
    }
    void on_time(AgentContext& context, bool in_round) {
        if (context.due(look_at_) && in_round) {
            look_at_ = context.now + kMoreSeldom * (context.now - began_);
            context.emit(LookAtStore{});
        }
    }
    [[nodiscard]] wire::StoreClients clients(const StoreUsed& event, Generation generation, Instant now) const {
        return {generation, address_, now - began_, event.addresses};
    }
    [[nodiscard]] std::optional<Instant> next_deadline() const {
        return look_at_;
    }

private:
    static constexpr auto kFirstLook = std::chrono::seconds(30);
    static constexpr int kMoreSeldom = 4;

    std::uint16_t port_ = 0;
    std::string address_;
    Instant began_{};
    std::optional<Instant> look_at_;
};

}  // namespace ddl::core
