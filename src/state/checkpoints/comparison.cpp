#include "state/checkpoints/comparison.hpp"

#include <algorithm>
#include <bit>

#include "state/format/checksum.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

// This store key holds the most recent entries, newest first. An entry has three words: a topic, which identifies the
// comparison, and then the checksum and the rank of the first process that reported on that topic.
constexpr std::string_view kEntriesKey = "ddlaunch/compare2";
constexpr std::size_t kEntryBytes = 3 * wire::kWordBytes;
constexpr std::size_t kMaxEntries = 64;
constexpr int kMaxTries = 4;
// The timeout is short because the comparison only yields a warning. It should not delay the training.
constexpr std::chrono::seconds kComparisonTimeout(2);

// Tries to add the entry `own` to the store, and returns the entry that was stored first for the same topic. If other
// ranks keep writing other topics at the same time, all tries may fail, and the function then returns `own`.
std::string first_entry(ddlaunch::Store& store, const std::string& own) {
    std::string entries;
    for (int tries = 0; tries < kMaxTries; ++tries) {
        entries = store.compare_set(kEntriesKey, entries, own + entries.substr(0, (kMaxEntries - 1) * kEntryBytes));
        for (std::size_t at = 0; at + kEntryBytes <= entries.size(); at += kEntryBytes) {
            if (entries.compare(at, wire::kWordBytes, own, 0, wire::kWordBytes) == 0) {
                return entries.substr(at, kEntryBytes);
            }
        }
    }
    return own;
}

}  // namespace

std::optional<int> StateComparison::compare(const ddlaunch::World& world, std::uint64_t step, Parts parts) try {
    if (!std::has_single_bit(++calls_) || is_over_ || std::ranges::all_of(parts, &std::string_view::empty)) {
        return std::nullopt;
    }
    Checksum checksum;
    for (const std::string_view part : parts) {
        checksum.add(part);
    }
    const auto rank = static_cast<std::uint64_t>(world.rank);
    ddlaunch::Store store = world.connect_store({kComparisonTimeout, kComparisonTimeout});
    // The topic includes the number of the call, because a program may save the same step again with different data.
    const std::uint64_t topic = checksum_of(name_ + wire::encode_words({calls_, step}));
    const std::string first = first_entry(store, wire::encode_words({topic, checksum.value(), rank}));
    if (wire::word_at(first, 1) == checksum.value()) {
        return std::nullopt;
    }
    is_over_ = true;
    const std::string finder = first_entry(store, wire::encode_words({checksum_of(name_), 0, rank}));
    return wire::word_at(finder, 2) == rank ? std::optional(static_cast<int>(wire::word_at(first, 2))) : std::nullopt;
} catch (const ddlaunch::StoreError&) {
    is_over_ = true;
    return std::nullopt;
}

}  // namespace ddl::state
