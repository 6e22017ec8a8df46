// Tracks this agent's lease in etcd: when to renew it, when it expires, and whether the previous lease expired because
// etcd was unreachable. EtcdElection owns this object.
//
// A lease lasts as many seconds as etcd granted, counted from when the last answered grant or renewal was sent. So this
// agent never considers the lease valid for longer than etcd does.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/time.hpp"
#include "wire/etcd.hpp"

namespace ddl::core {

[[nodiscard]] inline Duration length_of(const wire::EtcdLease& lease) {
    return std::chrono::seconds(std::clamp<std::int64_t>(lease.seconds, 1, 86'400));
}

class EtcdOwnLease {
public:
    struct Held {
        std::int64_t id = 0;
        Instant until{};
        Instant keep_at{};
    };

    explicit EtcdOwnLease(Duration wanted) : length_(wanted) {
    }

    [[nodiscard]] const std::optional<Held>& held() const {
        return held_;
    }
    [[nodiscard]] Duration length() const {
        return length_;
    }
    // Whether etcd has only just come back from an outage in which this agent's lease expired. The period lasts one
    // lease, because the former leader's key may survive that long, plus 3 s for all agents to reach etcd again.
    [[nodiscard]] bool after_outage(Instant now) const {
        return returned_at_ && now < *returned_at_ + length_ + std::chrono::seconds(3);
    }

    // Records that etcd has granted or renewed the lease, in reply to a request that was sent at `sent_at`.
    void on_reply(const wire::EtcdLease& lease, Instant sent_at, Instant now) {
        length_ = length_of(lease);
        held_ = Held{held_ ? held_->id : lease.id, sent_at + length_, sent_at + length_ / 3};
        if (std::exchange(lapsed_, false)) {
            returned_at_ = now;
        }
    }
    // Forgets the lease and returns its id. A lease must be held.
    [[nodiscard]] std::int64_t give_up() {
        return std::exchange(held_, std::nullopt)->id;
    }
    void on_lapsed() {
        lapsed_ = true;
    }
    void forget_outage() {
        returned_at_.reset();
    }

private:
    std::optional<Held> held_;
    Duration length_;
    bool lapsed_ = false;                 // whether the last lease expired because etcd did not answer the renewals
    std::optional<Instant> returned_at_;  // when etcd granted a new lease after such an expiry
};

}  // namespace ddl::core
