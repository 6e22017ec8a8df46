// PartEviction frees the memory that a rank's snapshots occupy when the program needs that memory.
//
// It first releases unused buffers. Then it moves held parts to disk, one at a time, in a second thread because a disk
// may hang. It discards parts only if the program is about to be killed for lack of memory. SnapshotEngine creates the
// object at the end of resume(), and owns it.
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
    // While this flag is set, only the thread `mover_` may use `next_move_at_` and `last_line_`.
    std::atomic<bool> is_moving_ = false;
    worker::Deadline::Clock::time_point next_move_at_;
    std::string last_line_;
    std::thread mover_;
    std::optional<MemoryWatch> watch_;
};

}  // namespace ddl::state
