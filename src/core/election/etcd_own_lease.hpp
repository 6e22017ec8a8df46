// This agent's lease in etcd: when it is to be renewed, when it is over, and whether an outage ended the one before.
//
// Owned by EtcdElection. A lease lasts the seconds that etcd granted, counted from the sending of the last call for it
// that was answered, so it is never over later here than in etcd.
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
    // The key of the leader before may have outlived the outage by its lease; 3 s later all have found etcd again.
    [[nodiscard]] bool after_outage(Instant now) const {
        return returned_at_ && now < *returned_at_ + length_ + std::chrono::seconds(3);
    }

    // Granted, or renewed.
    void on_reply(const wire::EtcdLease& lease, Instant sent_at, Instant now) {
        length_ = length_of(lease);
        held_ = Held{held_ ? held_->id : lease.id, sent_at + length_, sent_at + length_ / 3};
        if (std::exchange(lapsed_, false)) {
            returned_at_ = now;
        }
    }
    // Of a lease that is held; returns its id.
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
    bool lapsed_ = false;                 // the last lease, for want of answers
    std::optional<Instant> returned_at_;  // the next one was granted
};

}  // namespace ddl::core
