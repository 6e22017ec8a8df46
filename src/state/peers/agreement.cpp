#include "state/peers/agreement.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/concat.hpp"
#include "worker/store_steps.hpp"

namespace ddl::state {
namespace {

// A request covers at most this many ranks, because the store's other clients wait while it is processed.
constexpr std::size_t kRanksPerRequest = 4096;
// A rank deletes the keys of at most this many earlier attempts. More than one is left only after a timeout.
constexpr std::int64_t kMaxClearedAttempts = 4;

std::string load_key(std::int64_t attempt, const char* what, int rank = 0) {
    return std::to_string(attempt) + "/" + what + "/" + std::to_string(rank);
}

}  // namespace

void throw_damaged_offer(std::size_t rank) {
    throw_checkpoint_error("the data that rank " + std::to_string(rank) + " has put into the store is damaged");
}

LoadAgreement::LoadAgreement(const ddlaunch::World& world, const std::optional<ddlaunch::Store>& store,
                             const WaitLimit& limit, std::string call)
    : world_(world), limit_(limit), call_(std::move(call)) {
    if (store) {
        store_ = store->prefixed("ddlaunch/" + call_ + "2");
    }
}

std::string LoadAgreement::agree(const std::string& offer, const Planner& planner, const IsAnswer& is_answer) {
    if (!store_) {
        return planner({offer}).front();
    }
    try {
        {
            worker::StoreSteps steps(*store_, limit_.timeout, call_);
            steps.post_add("attempts", world_.rank == 0 ? 1 : 0);
            steps.post_add("idle", 0);
            attempt_ = steps.integer();
            idle_ = steps.integer();
        }
        return world_.rank == 0 ? lead(offer, planner) : follow(offer, is_answer);
    } catch (const ddlaunch::StoreError&) {
        limit_.check_round();
        throw;
    }
}

void LoadAgreement::wake_early_ranks() {
    worker::StoreSteps steps(*store_, limit_.timeout, call_);
    steps.set(load_key(attempt_, "open"), "-");
    steps.flush();
    for (std::size_t rank = 1; std::cmp_less(rank, world_.world_size); rank += kRanksPerRequest) {
        const std::vector<std::string> keys = keys_from(rank, attempt_ - 1, "task");
        if (idle_ == attempt_ - 1) {
            steps.multi_set(keys, std::vector<std::string>(keys.size(), "-"));
            continue;
        }
        for (const std::string& key : keys) {
            // Appending, unlike setting, does not overwrite a real task that the rank has not read yet.
            steps.append(key, "-");
        }
    }
}

std::vector<std::string> LoadAgreement::await_offers(const std::string& own) {
    std::vector<std::string> offers{own};
    while (std::cmp_less(offers.size(), world_.world_size)) {
        const std::vector<std::string> keys = keys_from(offers.size(), attempt_, "offer");
        const worker::Deadline deadline(limit_.timeout);
        worker::StoreSteps steps(*store_, limit_.timeout, call_);
        if (auto some = steps.read_all(keys)) {
            std::ranges::move(*some, std::back_inserter(offers));
            continue;
        }
        for (const std::size_t index : steps.find_absent(keys, 1)) {
            limit_.check(deadline, concat({"rank ", std::to_string(offers.size() + index), " to call ", call_, "()"}));
        }
    }
    return offers;
}

// This is rank 0's side of agree(). Once all offers have arrived, no rank needs the keys of earlier attempts, so they
// are removed. The next attempt is marked as idle before the tasks are posted, so a rank that calls again sees that.
std::string LoadAgreement::lead(const std::string& offer, const Planner& planner) {
    wake_early_ranks();
    const std::vector<std::string> tasks = planner(await_offers(offer));
    worker::StoreSteps steps(*store_, limit_.timeout, call_);
    for (std::int64_t attempt = oldest_to_clear() - 1; attempt <= attempt_; ++attempt) {
        steps.remove(load_key(attempt, "open"));
        steps.remove(load_key(attempt, "damage"));
    }
    steps.set(load_key(attempt_ + 1, "open"), "-");
    steps.post_add("attempts", 1);
    steps.set("idle", std::to_string(attempt_ + 1));
    for (std::size_t rank = 1; rank < tasks.size(); rank += kRanksPerRequest) {
        steps.multi_set(keys_from(rank, attempt_, "task"), std::span(tasks).subspan(rank));
    }
    // This request only serves to wait for an answer from the store, which proves that the tasks are stored. Otherwise
    // the next attempt, on another connection, could overtake them.
    steps.remove(load_key(attempt_, "task"));
    static_cast<void>(steps.integer());
    steps.settle();
    return tasks.front();
}

std::string LoadAgreement::follow(const std::string& offer, const IsAnswer& is_answer) {
    for (bool is_over = attempt_ == idle_;; is_over = true) {
        if (is_over) {
            worker::StoreSteps steps(*store_, limit_.timeout, call_);
            await(steps, load_key(++attempt_, "open"), "rank 0 to call " + call_ + "()");
        }
        worker::StoreSteps steps(*store_, limit_.timeout, call_);
        const std::string key = load_key(attempt_, "task", world_.rank);
        steps.set(load_key(attempt_, "offer", world_.rank), offer);
        await(steps, key, "all ranks to call " + call_ + "()");
        steps.post_get(key);
        for (std::int64_t attempt = oldest_to_clear(); attempt <= attempt_; ++attempt) {
            steps.remove(load_key(attempt, "offer", world_.rank));
            steps.remove(load_key(attempt, "task", world_.rank));
        }
        std::string task = steps.blob();
        // Wait for the removals to finish, and ignore their errors.
        steps.tidy([] {});
        if (is_answer(task)) {
            return task;
        }
    }
}

void LoadAgreement::tell_damage(const std::string& damage) {
    if (store_) {
        store_->set(load_key(attempt_, "damage"), damage, limit_.timeout);
    }
}

std::string LoadAgreement::await_damage() try {
    worker::StoreSteps steps(*store_, limit_.timeout, call_);
    await(steps, load_key(attempt_, "damage"), "another rank to read the file");
    steps.post_get(load_key(attempt_, "damage"));
    return steps.blob();
} catch (const ddlaunch::StoreError&) {
    limit_.check_round();
    throw;
}

void LoadAgreement::await(worker::StoreSteps& steps, const std::string& key, const std::string& awaited) {
    const worker::Deadline deadline(limit_.timeout);
    for (steps.post_wait(key); !steps.await(deadline.left()); steps.post_wait(key)) {
        limit_.check(deadline, awaited);
    }
}

// Returns the keys named `what` for the ranks from `rank` on, but no more than fit into one request to the store.
std::vector<std::string> LoadAgreement::keys_from(std::size_t rank, std::int64_t attempt, const char* what) const {
    std::vector<std::string> keys;
    for (; keys.size() < kRanksPerRequest && std::cmp_less(rank, world_.world_size); ++rank) {
        keys.push_back(load_key(attempt, what, static_cast<int>(rank)));
    }
    return keys;
}

std::int64_t LoadAgreement::oldest_to_clear() const {
    return std::max(idle_, attempt_ - kMaxClearedAttempts);
}

}  // namespace ddl::state
