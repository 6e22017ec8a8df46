// Takes four snapshots of one worker's threads within about a second. core::find_rank_wait() uses them to decide what
// the worker is waiting for.
//
// WorkWatch owns this object. Python stacks are read without stopping the process. Reading a native stack may stop one
// thread for a moment, but only while that thread computes or merely waits (stacks::StackRequest::Kind::kWatched). No
// worker gets a signal.
#pragma once

#include <deque>
#include <functional>
#include <set>
#include <vector>

#include "core/hangs/rank_wait.hpp"
#include "net/timer.hpp"
#include "run/hangs/worker_tree.hpp"
#include "run/workers/stack_reader.hpp"

namespace ddl::run {

class WorkerInspection {
public:
    struct Order {
        pid_t worker = 0;
        std::set<int> busy_threads{};
        core::GpuState gpu{};
        bool reads_native_stacks = false;
        std::vector<pid_t> all_workers{};  // The workers of this node.
        std::uint16_t store_port = 0;
        std::set<int> library_signals{};  // The signals that ddlaunch's library catches in this worker.
    };
    using Done = std::function<void(core::RankWait)>;

    // Starts the inspection. The event loop calls `done` once, within 9 s. `done` may destroy this object.
    WorkerInspection(net::Loop& loop, StackReader& reader, Order order, Done done);

private:
    // A thread whose native stack is still to be read, given by its indices in the newest snapshot.
    struct Unread {
        std::size_t process = 0;
        std::size_t thread = 0;
    };

    void take_snapshot();
    void read_processes(std::size_t first);
    void choose_native_stacks(std::size_t index);
    void read_next_stack();
    void find_holders();
    void read_outsiders();
    void finish();

    StackReader& reader_;
    Order order_;
    Done done_;
    net::Timer pause_;
    net::Timer limit_;
    std::vector<core::RankSnapshot> snapshots_;
    std::vector<TreeProcess> tree_;
    std::deque<Unread> unread_;
    StackReader::Pending request_;
    bool has_nccl_ = false;
    // The pipes and semaphores at which threads wait, as long as only the job's own processes are known to hold them.
    std::set<std::string> inner_objects_;
    std::vector<pid_t> outsiders_;  // The processes outside the job that are still to be read.
};

}  // namespace ddl::run
