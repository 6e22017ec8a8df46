// Gives the memory of a rank's snapshots back when the program needs it.
//
// Free buffers go first. Then held parts move to the disk, one at a time, in a second thread, since a disk may hang.
// Parts are given up only if the program is about to be killed. Owned by the engine, from the end of resume().
#pragma once

#include <atomic>
#include <optional>
#include <thread>

#include "state/engine/session.hpp"
#include "state/peers/memory_watch.hpp"

namespace ddl::state {

class PartEviction {
public:
    explicit PartEviction(SnapshotSession& session);
    PartEviction(const PartEviction&) = delete;
    PartEviction& operator=(const PartEviction&) = delete;
    ~PartEviction();

    // Reports that the program has loaded the resumed parts. No part is given up before this call, because the program
    // still has the parts mapped and no memory would be freed.
    void on_loaded() {
        is_loaded_ = true;
    }

private:
    [[nodiscard]] MemoryWatch::Outcome react(wire::MemoryPressure pressure);
    void start_move(const wire::PartName& name);
    void move(const wire::PartName& name);
    void give_up(const wire::PartName& name);

    SnapshotSession& session_;
    std::atomic<bool> is_loaded_ = false;
    std::atomic<bool> is_stopped_ = false;
    wire::SnapshotId last_given_up_;
    std::atomic<bool> is_moving_ = false;  // while it is set, the next two belong to `mover_`
    worker::Deadline::Clock::time_point next_move_at_;
    std::string last_line_;
    std::thread mover_;
    std::optional<MemoryWatch> watch_;
};

}  // namespace ddl::state
