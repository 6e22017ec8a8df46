#include "worker/state/agreement.hpp"

#include <vector>

namespace ddl::worker {
namespace {

std::string load_key(std::int64_t attempt, const char* what, int rank = 0) {
    return std::to_string(attempt) + "/" + what + "/" + std::to_string(rank);
}

}  // namespace

LoadAgreement::LoadAgreement(const ddlaunch::World& world, const std::optional<ddlaunch::Store>& store,
                             const WaitLimit& limit)
    : world_(world), limit_(limit) {
    if (store) {
        store_ = store->prefixed("ddlaunch/load2");
    }
}

LoadTask LoadAgreement::agree(const Offer& offer, const LoadRules& rules) {
    if (!store_) {
        return plan_load({offer}, rules).front();
    }
    attempt_ = store_->add("attempts", world_.rank == 0 ? 1 : 0, limit_.timeout);
    return world_.rank == 0 ? lead(offer, rules) : follow(offer);
}

LoadTask LoadAgreement::lead(const Offer& offer, const LoadRules& rules) {
    store_->set(load_key(attempt_, "open"), "-", limit_.timeout);
    for (int rank = 1; rank < world_.world_size; ++rank) {
        // Wakes a rank that waits in the attempt before, and spares a task that it has yet to read.
        store_->append(load_key(attempt_ - 1, "task", rank), "-", limit_.timeout);
    }
    std::vector<Offer> offers{offer};
    for (int rank = 1; rank < world_.world_size; ++rank) {
        const std::string name = "rank " + std::to_string(rank);
        const auto posted = decode_offer(await(load_key(attempt_, "offer", rank), name + " to call load()"));
        if (!posted) {
            throw_checkpoint_error("the data that " + name + " has put into the store is damaged");
        }
        offers.push_back(*posted);
    }
    const std::vector<LoadTask> tasks = plan_load(offers, rules);
    for (int rank = 1; rank < world_.world_size; ++rank) {
        store_->set(load_key(attempt_, "task", rank), encode_task(tasks[static_cast<std::size_t>(rank)]),
                    limit_.timeout);
    }
    // A set() has no answer. Without one, the next attempt could overtake these on another connection.
    store_->add("attempts", 0, limit_.timeout);
    return tasks.front();
}

LoadTask LoadAgreement::follow(const Offer& offer) {
    for (;;) {
        store_->set(load_key(attempt_, "offer", world_.rank), encode_offer(offer), limit_.timeout);
        const auto task = decode_task(await(load_key(attempt_, "task", world_.rank), "all ranks to call load()"));
        if (task && task->secret == offer.contact.secret) {
            return *task;
        }
        static_cast<void>(await(load_key(++attempt_, "open"), "rank 0 to call load()"));
    }
}

void LoadAgreement::tell_damage(const std::string& damage) {
    if (store_) {
        store_->set(load_key(attempt_, "damage"), damage, limit_.timeout);
    }
}

std::string LoadAgreement::await_damage() {
    return await(load_key(attempt_, "damage"), "another rank to read the file");
}

std::string LoadAgreement::await(const std::string& key, const std::string& awaited) {
    const Deadline deadline(limit_.timeout);
    try {
        return store_->get(key, limit_.timeout);
    } catch (const ddlaunch::StoreError&) {
        limit_.check(deadline, awaited);  // has better words than a key's name
        throw;
    }
}

}  // namespace ddl::worker
