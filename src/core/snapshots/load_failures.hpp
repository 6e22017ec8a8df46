// Counts the rounds that have failed while they loaded a snapshot, so that a later resume can skip that snapshot.
//
// This class is part of SnapshotKeeper, and does no I/O. A load is *open* from the moment when a rank fetches the
// snapshot's parts until the program continues training from them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>

#include "wire/snapshot_name.hpp"

namespace ddl::core {

class LoadFailures {
public:
    // Records that a rank begins to load `id`. `earlier_failures` counts the failed loads that earlier launches have
    // recorded on disk.
    void on_loading(const wire::SnapshotId& id, std::uint64_t earlier_failures) {
        Loads& loads = loads_[id];
        ++loads.open;
        loads.failed_rounds = std::max(loads.failed_rounds, std::min(earlier_failures, wire::kMaxFailedLoads));
    }
    void on_loaded(const wire::SnapshotId& id) {
        if (--loads_[id].open == 0) {
            loads_.erase(id);
        }
    }
    void on_fetch_failed(const wire::SnapshotId& id) {
        --loads_[id].open;
    }
    void on_worker_failed() {
        for (auto& [id, loads] : loads_) {
            loads.failed_rounds += std::exchange(loads.open, 0) > 0 ? 1 : 0;
        }
    }
    void begin_round() {
        for (auto& [id, loads] : loads_) {
            loads.open = 0;
        }
    }

    // Whether a load of this snapshot has begun, but the program has not yet continued training from it.
    [[nodiscard]] bool is_in_doubt(const wire::SnapshotId& id) const {
        return loads_.contains(id);
    }
    // Returns the number of failed rounds for each snapshot that has any, capped at wire::kMaxFailedLoads.
    [[nodiscard]] std::map<wire::SnapshotId, std::uint64_t> failed_rounds() const {
        std::map<wire::SnapshotId, std::uint64_t> counts;
        for (const auto& [id, loads] : loads_) {
            if (loads.failed_rounds > 0) {
                counts[id] = std::min(loads.failed_rounds, wire::kMaxFailedLoads);
            }
        }
        return counts;
    }

private:
    struct Loads {
        int open = 0;  // The number of ranks that are loading the snapshot in this round.
        std::uint64_t failed_rounds = 0;
    };

    std::map<wire::SnapshotId, Loads> loads_;
};

}  // namespace ddl::core
