// Takes four snapshots of one worker's threads within about a second, from which core::find_rank_wait() decides.
//
// WorkWatch owns it. Python's stacks are read without a stop. A native stack may stop one thread for a moment, but only
// while that thread computes or merely waits (stacks::StackRequest::Kind::kWatched). No worker gets a signal.
#pragma once

#include <deque>
#include <functional>
#include <set>
#include <vector>

#include "core/hangs/rank_wait.hpp"
#include "net/timer.hpp"
#include "run/workers/stack_reader.hpp"

namespace ddl::run {

class WorkerInspection {
public:
    struct Order {
        pid_t worker = 0;
        std::set<int> busy_threads{};
        core::GpuState gpu{};
        bool reads_native_stacks = false;
    };
    using Done = std::function<void(core::RankWait)>;

    // `done` runs once, from the loop, within 6 s. It may destroy this object.
    WorkerInspection(net::Loop& loop, StackReader& reader, Order order, Done done);

private:
    // The position of a thread in the newest snapshot.
    struct Unread {
        std::size_t process = 0;
        std::size_t thread = 0;
    };

    void take_snapshot();
    void choose_native_stacks(std::size_t index);
    void read_next_stack();
    void finish();

    StackReader& reader_;
    Order order_;
    Done done_;
    net::Timer pause_;
    net::Timer limit_;
    std::vector<core::RankSnapshot> snapshots_;
    std::deque<Unread> unread_;
    StackReader::Pending request_;
    bool has_all_processes_ = true;
    bool has_nccl_ = false;
};

}  // namespace ddl::run
