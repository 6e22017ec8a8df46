// LoadAgreement lets the ranks agree through the store on what to load. Each rank posts an offer, which says what it
// has. Rank 0 reads all offers, and posts a task for each rank.
//
// Rank 0 numbers the attempts. The store may still hold keys of earlier attempts, because a call can be repeated after
// a timeout, and torchrun keeps its store across restarts. So each task identifies the offer that it answers, and a
// rank that receives any other task moves on to the next attempt. A rank that arrives before rank 0 may be waiting in
// the previous attempt. Rank 0 therefore first posts an empty task for every rank in that attempt.
//
// After each finished attempt, one attempt number is marked as idle and gets no tasks. A rank that reads that number
// knows that it must wait for rank 0. Each rank deletes its own keys. Four keys remain in the store: the counters
// `attempts` and `idle`, the idle attempt's key `open`, and the last key `damage`.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "ddlaunch/worker.hpp"
#include "state/io/io.hpp"

namespace ddl::worker {
class StoreSteps;
}

namespace ddl::state {

class LoadAgreement {
public:
    // A callback that computes the tasks from the offers. Both lists are indexed by rank.
    using Planner = std::function<std::vector<std::string>(const std::vector<std::string>&)>;
    using IsAnswer = std::function<bool(const std::string& task)>;

    // A job with a single rank needs no `store`. `call` is the name of the function that the program has called, such
    // as "resume". It appears in error messages and in the prefix of the store's keys.
    LoadAgreement(const ddlaunch::World& world, const std::optional<ddlaunch::Store>& store, const WaitLimit& limit,
                  std::string call);

    // Posts this rank's offer, and returns its task. Only rank 0 runs `planner`. The other ranks use `is_answer` to
    // tell their task from a stale one.
    std::string agree(const std::string& offer, const Planner& planner, const IsAnswer& is_answer);

    // Returns the number of the attempt. After agree() it is the same on all ranks, and this store never uses it again.
    [[nodiscard]] std::int64_t attempt() const {
        return attempt_;
    }

    // If the task is to load from disk, the rank that reads the file reports with tell_damage() what is wrong with it,
    // or "" if it is intact. The other ranks get that text from await_damage().
    void tell_damage(const std::string& damage);
    [[nodiscard]] std::string await_damage();

private:
    void wake_early_ranks();
    [[nodiscard]] std::vector<std::string> await_offers(const std::string& own);
    [[nodiscard]] std::string lead(const std::string& offer, const Planner& planner);
    [[nodiscard]] std::string follow(const std::string& offer, const IsAnswer& is_answer);
    void await(worker::StoreSteps& steps, const std::string& key, const std::string& awaited);
    [[nodiscard]] std::vector<std::string> keys_from(std::size_t rank, std::int64_t attempt, const char* what) const;
    [[nodiscard]] std::int64_t oldest_to_clear() const;

    const ddlaunch::World& world_;
    std::optional<ddlaunch::Store> store_;
    WaitLimit limit_;
    std::string call_;
    std::int64_t attempt_ = 0;
    std::int64_t idle_ = 0;
};

[[noreturn]] void throw_damaged_offer(std::size_t rank);

// The functions that serialize the offers and tasks of load() or of resume() for the store.
template <class Offer, class Task>
struct TaskCodec {
    std::string (*encode_offer)(const Offer&);
    std::optional<Offer> (*decode_offer)(std::string_view);
    std::string (*encode_task)(const Task&);
    std::optional<Task> (*decode_task)(std::string_view);
};

// Runs one agreement with typed offers, and returns this rank's task. Only rank 0 runs `plan`. Its own task does not
// pass through the codec, so it may contain fields that the other ranks do not get.
template <class Offer, class Task, class Plan, class Rules>
[[nodiscard]] Task agree_on_task(LoadAgreement& agreement, const TaskCodec<Offer, Task>& codec, const Offer& own,
                                 const Plan& plan, Rules& rules) {
    std::optional<Task> task;
    const auto planner = [&task, &codec, &rules, &plan](const std::vector<std::string>& posted) {
        std::vector<Offer> offers;
        for (const std::string& bytes : posted) {
            std::optional<Offer> offer = codec.decode_offer(bytes);
            if (!offer) {
                throw_damaged_offer(offers.size());
            }
            offers.push_back(std::move(*offer));
        }
        const std::vector<Task> tasks = plan(offers, rules);
        task = tasks.front();
        std::vector<std::string> encoded(tasks.size());
        std::ranges::transform(tasks, encoded.begin(), codec.encode_task);
        return encoded;
    };
    agreement.agree(codec.encode_offer(own), planner, [&task, &codec, &own](const std::string& bytes) {
        task = codec.decode_task(bytes);
        return task && task->secret == own.contact.secret;
    });
    return task.value_or(Task());
}

}  // namespace ddl::state
