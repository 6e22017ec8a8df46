// The workers of this node in one round: which live, which ended how, and what that means for the node.
//
// A plain value owned by core::LocalRound; it is fed starts and ends and asked questions. It decides nothing about
// the job. A worker that ended after the launcher had signalled it is "stopped": never a failure, never a success.
//
//               | started     | ended with 0 | ended otherwise | ended, stopped
//  -------------+-------------+--------------+-----------------+----------------
//  not started  | running     | -            | failed (start)  | -
//  running      | -           | succeeded    | failed          | stopped
//  ended        | -           | -            | -               | -
//
// A worker that linked the library may stay when its round is broken: it is released once nothing of the round is left
// in it, and takes part in the next one as the same process.
#pragma once

#include <vector>

namespace ddl::core {

class WorkerGroup {
public:
    enum class State : unsigned char { kNotStarted, kRunning, kSucceeded, kFailed, kStopped };

    WorkerGroup() = default;
    explicit WorkerGroup(int workers) : workers_(static_cast<std::size_t>(workers)) {
    }

    void started(int local_rank, int pid);
    void registered(int local_rank, bool stays);  // stays: it can be released; not: it cannot any more
    void released(int local_rank);
    // The next round begins: workers that were released run again, all others have yet to be started.
    void begin_round();
    // After a round without them, workers that stay count as new. `source`, which may be no local rank, does not.
    void forget_rounds(int source);
    // Returns the state it has then. `success` is an exit with code 0; `stopped` means that the launcher had signalled
    // it.
    State ended(int local_rank, bool success, bool stopped);
    State start_failed(int local_rank);

    [[nodiscard]] State state(int local_rank) const;  // kNotStarted for a rank that is not of this node
    [[nodiscard]] int pid(int local_rank) const;      // 0 when it never started
    [[nodiscard]] std::vector<int> running() const;   // local ranks, released ones included
    [[nodiscard]] std::vector<int> working() const;   // running and not released
    [[nodiscard]] std::vector<int> staying() const;   // working, and can be released
    [[nodiscard]] std::vector<int> released() const;  // and still alive; those with most rounds first
    [[nodiscard]] int most_rounds_of_released() const;
    [[nodiscard]] bool runs(int local_rank) const {
        return state(local_rank) == State::kRunning;
    }
    [[nodiscard]] bool any_running() const;
    [[nodiscard]] bool any_working() const;
    [[nodiscard]] bool any_not_started() const;
    [[nodiscard]] bool all_succeeded() const;
    [[nodiscard]] int succeeded() const;
    [[nodiscard]] std::size_t size() const {
        return workers_.size();
    }

private:
    struct Worker {
        State state = State::kNotStarted;
        int pid = 0;
        bool stays = false;
        bool released = false;
        int earlier_rounds = 0;
    };
    template <class Condition>
    [[nodiscard]] std::vector<int> those(Condition condition) const;
    [[nodiscard]] Worker* find(int local_rank);
    [[nodiscard]] const Worker* find(int local_rank) const;
    std::vector<Worker> workers_;
};

}  // namespace ddl::core
