#include "worker/snapshots/exchange.hpp"

#include <algorithm>
#include <string>

#include "base/concat.hpp"
#include "wire/words.hpp"

namespace ddl::worker {
namespace {

constexpr std::string_view kGivenUp = "-";

std::string encode_values(const Exchange::Values& values) {
    return {reinterpret_cast<const char*>(values.data()), values.size() * wire::kWordBytes};
}

// `records`: any number of them, each of `count` values.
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

// Whoever first sets the result decides it: the last rank, or one that gives up.
std::optional<Exchange::Values> Exchange::greatest_within(const Values& own, std::chrono::milliseconds limit) {
    if (!store_) {
        return own;
    }
    const std::string key = std::to_string(++calls_);
    std::string result;
    store_->append(key + "/values", encode_values(own));
    if (store_->add(key + "/ranks", 1) == ranks_) {
        const Values values = greatest_in(store_->get(key + "/values"), own.size());
        result = store_->compare_set(key + "/result", "", encode_values(values));
        for (const std::string& done : {key + "/values", key + "/ranks", std::to_string(calls_ - 1) + "/result"}) {
            store_->delete_key(done);
        }
    } else {
        try {
            result = store_->get(key + "/result", limit);
        } catch (const ddlaunch::StoreError& error) {
            if (error.code() != ddlaunch::StoreErrc::kTimeout) {
                throw;
            }
            result = store_->compare_set(key + "/result", "", kGivenUp);
        }
    }
    return result == kGivenUp ? std::nullopt : std::optional(greatest_in(result, own.size()));
}

// A call that has thrown may still be open.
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

std::optional<ddlaunch::Store> prefixed(const std::optional<ddlaunch::Store>& store, const wire::SnapshotId& next,
                                        const char* thread) {
    const std::string prefix = concat({"ddlaunch/snapshots1/", std::to_string(next.nonce), "/", thread});
    return store ? std::optional(store->prefixed(prefix)) : std::nullopt;
}

}  // namespace ddl::worker
