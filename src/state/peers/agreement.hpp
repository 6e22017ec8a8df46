// How the ranks agree on a load through the store: each posts its offer, and gets its task from rank 0.
//
// Rank 0 numbers the attempts. The store may hold any remains of earlier ones: a call can be repeated after a timeout,
// and torchrun keeps its store across restarts. So a task names the offer it answers, and a rank that is given
// anything else moves on to the next attempt. A rank that comes before rank 0 may be waiting in the attempt before, as
// those of release 0.2.0 always are, so rank 0 first gives all ranks an empty task there.
//
// Each finished attempt is followed by an idle one without tasks, in which a rank knows to wait for rank 0. A rank
// deletes its own keys. Four stay: the numbers of the last and the idle attempt, its `open`, and the last `damage`.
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
    // From the offers, the tasks; both by rank.
    using Planner = std::function<std::vector<std::string>(const std::vector<std::string>&)>;
    using IsAnswer = std::function<bool(const std::string& task)>;

    // A world of one needs no store. `call` names what the ranks have called, and their keys.
    LoadAgreement(const ddlaunch::World& world, const std::optional<ddlaunch::Store>& store, const WaitLimit& limit,
                  std::string call);

    // Rank 0's planner runs. The other ranks call `before_offer` once rank 0 has arrived.
    std::string agree(const std::string& offer, const Planner& planner, const IsAnswer& is_answer,
                      const std::function<void()>& before_offer = {});

    // The same on all ranks after agree(), and never used again in this store.
    [[nodiscard]] std::int64_t attempt() const {
        return attempt_;
    }

    // After a task that is from disk, its reader tells the others what is wrong with the file; empty: nothing.
    void tell_damage(const std::string& damage);
    [[nodiscard]] std::string await_damage();

private:
    void wake_early_ranks();
    [[nodiscard]] std::vector<std::string> await_offers(const std::string& own);
    [[nodiscard]] std::string lead(const std::string& offer, const Planner& planner);
    [[nodiscard]] std::string follow(const std::string& offer, const IsAnswer& is_answer,
                                     const std::function<void()>& before_offer);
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

// How the store carries the offers and tasks of load() or of resume().
template <class Offer, class Task>
struct TaskCodec {
    std::string (*encode_offer)(const Offer&);
    std::optional<Offer> (*decode_offer)(std::string_view);
    std::string (*encode_task)(const Task&);
    std::optional<Task> (*decode_task)(std::string_view);
};

// Rank 0 runs `plan`. Its own task does not pass through the codec, and so may say more than those of the others.
template <class Offer, class Task, class Plan, class Rules>
[[nodiscard]] Task agree_on_task(LoadAgreement& agreement, const TaskCodec<Offer, Task>& codec, const Offer& own,
                                 const Plan& plan, Rules& rules) {
    std::optional<Task> task;
    const auto planner = [&task, &codec, &rules, &plan](const std::vector<std::string>& posted) {
        std::vector<Offer> offers;
        for (const std::string& bytes : posted) {
            std::optional<Offer> offer = codec.decode_offer(bytes);
            if (!offer) {
                throw_checkpoint_error("the data that rank " + std::to_string(offers.size()) +
                                       " has put into the store is damaged");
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
