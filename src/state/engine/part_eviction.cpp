#include "state/engine/part_eviction.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::state {

PartEviction::PartEviction(SnapshotSession& session) : session_(session) {
    watch_.emplace(session.agent, [this](wire::MemoryPressure pressure) { return react(pressure); });
}

PartEviction::~PartEviction() {
    is_stopped_ = true;
    watch_.reset();
    if (mover_.joinable()) {
        mover_.join();
    }
}

MemoryWatch::Outcome PartEviction::react(wire::MemoryPressure pressure) {
    if (session_.pool.release_unused(pressure)) {
        return MemoryWatch::Outcome::kFreedMemory;
    }
    std::vector<wire::PartName> parts = session_.pool.held_in_memory();
    if (parts.empty()) {
        return MemoryWatch::Outcome::kHoldsNothing;
    }
    // Sort the most valuable parts to the front: this rank's own parts before its copies of other ranks' parts. Within
    // each group older parts come first, because a newer snapshot may not be complete yet.
    std::stable_partition(parts.begin(), parts.end(), [this](const wire::PartName& name) {
        return std::cmp_equal(name.index, session_.world.rank) || name.index == name.snapshot.replicated_index();
    });
    if (pressure == wire::MemoryPressure::kCritical && is_loaded_) {
        give_up(parts.back());
        return MemoryWatch::Outcome::kFreedMemory;
    }
    if (pressure != wire::MemoryPressure::kNone && !is_moving_ && worker::Deadline::Clock::now() >= next_move_at_) {
        start_move(parts.front());
    }
    return MemoryWatch::Outcome::kHoldsMemory;
}

void PartEviction::start_move(const wire::PartName& name) try {
    if (mover_.joinable()) {
        mover_.join();
    }
    is_moving_ = true;
    mover_ = worker::start_quiet_thread([this, name] {
        move(name);
        is_moving_ = false;
    });
} catch (const std::system_error&) {
    is_moving_ = false;
}

void PartEviction::move(const wire::PartName& name) try {
    constexpr std::chrono::seconds kRetryAfter(60);
    const Result<bool> moved = session_.pool.move_to_disk(name, is_stopped_);
    if (moved && !*moved) {
        return;
    }
    const std::string rank = "rank " + std::to_string(session_.world.rank);
    std::string line = concat({"so ", rank, " has moved a snapshot to ", session_.agent.directory()});
    if (!moved) {
        next_move_at_ = worker::Deadline::Clock::now() + kRetryAfter;
        line = concat(
            {"and ", rank, " cannot move a snapshot to ", session_.agent.directory(), ": ", moved.error().message});
    }
    if (std::exchange(last_line_, line) != line) {
        warn_of_snapshots("too little memory is free, " + line);
    }
} catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the round is over
}

void PartEviction::give_up(const wire::PartName& name) {
    if (session_.pool.give_up(name) && std::exchange(last_given_up_, name.snapshot) != name.snapshot) {
        warn_of_snapshots(
            concat({"the program was about to run out of memory, so rank ", std::to_string(session_.world.rank),
                    " has given up a part of the snapshot of step ", std::to_string(name.snapshot.step),
                    "; a fault before the next one may lose more steps"}));
    }
}

}  // namespace ddl::state
