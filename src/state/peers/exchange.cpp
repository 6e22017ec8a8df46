#include "state/peers/exchange.hpp"

#include <algorithm>
#include <mutex>
#include <string>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "wire/words.hpp"
#include "worker/store_steps.hpp"

namespace ddl::state {
namespace {

constexpr std::string_view kGivenUp = "-";
// This many ranks append to one key. With 64 numbers each, they reach the largest value that the store accepts.
constexpr int kRanksPerKey = 16384;
// One counter holds two counts: the ranks that have arrived in its lower 32 bits, and the ranks that have read the
// result in its upper bits. A reader adds this constant.
constexpr std::int64_t kOneReader = std::int64_t{1} << 32U;
// One rank can be at most this many calls ahead of another.
constexpr std::uint64_t kMaxLead = 2;

struct RetiredKeys {
    std::mutex mutex;
    // The full names of the keys, including their prefixes.
    std::vector<std::string> keys;
};

// The list is never destroyed, because the program's own static destructors may still close snapshots and add to it.
RetiredKeys& retired_keys() {
    static auto* const instance = new RetiredKeys;
    return *instance;
}

std::string encode_values(const Exchange::Values& values) {
    return {reinterpret_cast<const char*>(values.data()), values.size() * wire::kWordBytes};
}

// Returns the element-wise maximum of `records`, which is a concatenation of lists with `count` numbers each.
Exchange::Values greatest_in(std::string_view records, std::size_t count) {
    Exchange::Values values(count);
    for (std::size_t word = 0; word < records.size() / wire::kWordBytes; ++word) {
        values[word % count] = std::max(values[word % count], wire::word_at(records, word));
    }
    return values;
}

}  // namespace

Exchange::Values Exchange::greatest(const Values& own) {
    std::optional<Values> values = greatest_within(own, std::chrono::milliseconds::max());
    if (!values) {
        throw ddlaunch::StoreError(ddlaunch::StoreErrc::kTimeout, "snapshots: a rank has stopped taking part");
    }
    return *values;
}

// The result is set with compare-and-set, so the first writer decides it for all ranks. That writer is either the last
// rank to arrive, or a rank that has timed out and writes kGivenUp.
std::optional<Exchange::Values> Exchange::greatest_within(const Values& own, std::chrono::milliseconds limit) {
    if (!store_) {
        return own;
    }
    const std::vector<std::string> records = value_keys(++calls_);
    const std::string ranks = std::to_string(calls_) + "/ranks";
    const std::string key = std::to_string(calls_) + "/result";
    worker::StoreSteps steps(*store_, std::chrono::milliseconds::max(), "snapshots");
    steps.append(records[static_cast<std::size_t>(rank_ / kRanksPerKey)], encode_values(own));
    steps.post_add(ranks, 1);
    steps.post_wait(key);
    if (steps.integer() % kOneReader == ranks_) {
        const auto all = steps.read_all(records);
        steps.post_compare_set(key, "",
                               all ? encode_values(greatest_in(join(*all, ""), own.size())) : std::string(kGivenUp));
        for (const std::string& done : records) {
            steps.remove(done);
        }
    } else {
        static_cast<void>(steps.await(limit));
        steps.post_compare_set(key, "", kGivenUp);
    }
    steps.post_add(ranks, kOneReader);
    const std::string result = steps.blob();
    if (steps.integer() / kOneReader == ranks_) {
        steps.tidy([&] {
            steps.remove(ranks);
            steps.remove(key);
        });
    }
    return result == kGivenUp ? std::nullopt : std::optional(greatest_in(result, own.size()));
}

std::vector<std::string> Exchange::texts_of(const std::vector<int>& sources, const std::string& own) {
    std::vector<std::string> texts(sources.size(), own);
    if (!store_) {
        return texts;
    }
    const auto key_of = [](int rank) {
        return "text" + std::to_string(rank);
    };
    if (!own.empty()) {
        store_->set(key_of(rank_), own);
    }
    static_cast<void>(greatest({0}));
    std::ranges::transform(sources, texts.begin(),
                           [this, &key_of](int rank) { return store_->try_get(key_of(rank)).value_or(""); });
    static_cast<void>(greatest({0}));
    if (!own.empty()) {
        store_->delete_key(key_of(rank_));
    }
    return texts;
}

// Marks the next call as given up, and also the current one, which may still be open if it ended with an exception.
void Exchange::leave() noexcept try {
    for (const std::uint64_t call : {calls_, calls_ + 1}) {
        if (store_) {
            store_->compare_set(std::to_string(call) + "/result", "", kGivenUp);
        }
    }
} catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): without the store they fail by themselves
}

void Exchange::interrupt() noexcept {
    if (store_) {
        store_->interrupt();
    }
}

void Exchange::retire() {
    const std::lock_guard lock(retired_keys().mutex);
    for (std::uint64_t call = calls_ - std::min(calls_, kMaxLead); store_ && rank_ == 0 && call <= calls_ + kMaxLead;
         ++call) {
        std::vector<std::string> keys = value_keys(call);
        keys.push_back(std::to_string(call) + "/ranks");
        keys.push_back(std::to_string(call) + "/result");
        for (const std::string& key : keys) {
            retired_keys().keys.push_back(ddlaunch::detail::StoreAccess::wire_key(*store_, key));
        }
    }
}

void Exchange::remove_retired(const ddlaunch::Store& store) {
    std::vector<std::string> keys;
    {
        const std::lock_guard lock(retired_keys().mutex);
        keys.swap(retired_keys().keys);
    }
    worker::StoreSteps steps(store, std::chrono::milliseconds::max(), "snapshots");
    for (std::string& key : keys) {
        steps.post_and_skip(wire::op::DeleteKey{std::move(key)});
    }
    steps.settle();
}

std::vector<std::string> Exchange::value_keys(std::uint64_t call) const {
    std::vector<std::string> keys;
    for (int first = 0; first < ranks_; first += kRanksPerKey) {
        keys.push_back(concat({std::to_string(call), "/values", std::to_string(first)}));
    }
    return keys;
}

std::optional<ddlaunch::Store> prefixed(const std::optional<ddlaunch::Store>& store, const wire::SnapshotId& next,
                                        const char* thread) {
    const std::string prefix =
        concat({"ddlaunch/snapshots2/", std::to_string(next.key), "-", std::to_string(next.nonce), "/", thread});
    return store ? std::optional(store->prefixed(prefix)) : std::nullopt;
}

}  // namespace ddl::state
