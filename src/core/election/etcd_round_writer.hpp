// Holds the leader's record of the last round, tracks whether it still has to be written to etcd, and whether the
// coordinator waits to hear the outcome. EtcdElection owns this object, which is empty unless this node leads.
//
// The record has a long etcd lease of its own, which each new leader takes over and renews. Every CommitRound is
// answered by a RoundWritten. Several CommitRounds for the same generation share one answer.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/time.hpp"
#include "core/election/office_events.hpp"
#include "wire/etcd.hpp"
#include "wire/etcd_records.hpp"

namespace ddl::core {

class EtcdRoundWriter {
public:
    struct Lease {
        std::int64_t id = 0;
        Instant keep_at{};
    };

    [[nodiscard]] const std::optional<Lease>& lease() const {
        return lease_;
    }
    [[nodiscard]] bool due() const {
        return record_ && !written_;
    }

    // Adopts the record that earlier leaders left in etcd, with its lease. Returns it, or nullopt if it is unreadable.
    [[nodiscard]] std::optional<RoundRecord> take_over(const wire::EtcdKeyValue& pair, Instant now) {
        if (const Result<wire::StoredRound> stored = wire::decode_round(pair.value)) {
            record_ = RoundRecord{stored->generation, stored->restart_count, {}};
            for (const wire::StoredPlace& place : stored->places) {
                record_->places.push_back({place.name, place.workers});
            }
            written_ = true;
            lease_ = Lease{pair.lease, now};
        }
        return record_;
    }
    // commit() sets the next record to write, and give_up() drops all state. If this discards a round that was still
    // waiting to be written, both return the negative answer for that round.
    [[nodiscard]] std::optional<RoundWritten> commit(const RoundRecord& record) {
        const auto refusal = record_ && record_->generation != record.generation ? answer(false) : std::nullopt;
        record_ = record;
        written_ = false;
        answer_due_ = true;
        return refusal;
    }
    [[nodiscard]] std::optional<RoundWritten> give_up() {
        return std::exchange(*this, {}).answer(false);
    }

    void on_lease(const Lease& lease) {
        lease_ = lease;
    }
    void on_lease_gone() {
        lease_.reset();
        written_ = false;  // etcd deletes the record together with its lease
    }
    // Returns the etcd operation that writes the record. Call this only if due() is true and lease() is set, and with
    // at most one request in flight.
    [[nodiscard]] wire::EtcdPut request(const std::string& key) {
        wire::StoredRound stored{record_->generation, record_->restart_count, {}};
        for (const FormerPlace& place : record_->places) {
            stored.places.push_back({place.name, place.workers});
        }
        writing_ = record_->generation;
        return {key, wire::encode(stored), lease_->id};
    }
    [[nodiscard]] std::optional<RoundWritten> on_written() {
        written_ = record_->generation == writing_;
        return written_ ? answer(true) : std::nullopt;
    }

private:
    std::optional<RoundWritten> answer(bool written) {
        return std::exchange(answer_due_, false) ? std::optional(RoundWritten{record_->generation, written})
                                                 : std::nullopt;
    }

    std::optional<RoundRecord> record_;
    std::optional<Lease> lease_;
    Generation writing_;  // the generation of the record that the last request() wrote
    bool written_ = false;
    bool answer_due_ = false;
};

}  // namespace ddl::core
