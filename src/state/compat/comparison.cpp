#include "state/compat/comparison.hpp"

#include <algorithm>
#include <bit>

#include "ddlaunch/state.hpp"
#include "state/format/checksum.hpp"
#include "state/peers/agent_memory.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

// The one key holds the latest entries. Each is a topic, then the checksum and the number of its first rank.
constexpr std::string_view kEntriesKey = "ddlaunch/compare2";
constexpr std::size_t kEntryBytes = 3 * wire::kWordBytes;
constexpr std::size_t kMaxEntries = 64;
constexpr int kMaxTries = 4;
// A warning is not worth holding up the training, or the save that follows a keep.
constexpr std::chrono::seconds kComparisonTimeout(2);

// Returns the first entry on the topic of `own`. Among ranks that all have other topics, that may not get in.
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

std::optional<StateComparison::Difference> StateComparison::compare(const ddlaunch::World& world, std::uint64_t step,
                                                                    Parts parts) try {
    if (!std::has_single_bit(++calls_) || is_over_ || std::ranges::all_of(parts, &std::string_view::empty)) {
        return std::nullopt;
    }
    Checksum checksum;
    for (const std::string_view part : parts) {
        checksum.add(part);
    }
    const auto rank = static_cast<std::uint64_t>(world.rank);
    ddlaunch::Store store = world.connect_store({kComparisonTimeout, kComparisonTimeout});
    // With the number of the call, because a step may be stored again with other data.
    const std::uint64_t topic = checksum_of(name_ + wire::encode_words({calls_, step}));
    const std::string first = first_entry(store, wire::encode_words({topic, checksum.value(), rank}));
    if (wire::word_at(first, 1) == checksum.value()) {
        return std::nullopt;
    }
    is_over_ = true;
    const std::string finder = first_entry(store, wire::encode_words({checksum_of(name_), 0, rank}));
    return Difference{static_cast<int>(wire::word_at(first, 2)), wire::word_at(finder, 2) == rank};
} catch (const ddlaunch::StoreError&) {
    is_over_ = true;
    return std::nullopt;
}

void leave_warning_for_load(std::uint64_t generation, const std::string& warning, const WaitLimit& limit) try {
    const std::string_view text = warning;
    AgentMemory(wire::StateRequest{wire::kLoadWarningName, generation}).put(Image::of({}, {&text, 1}).fd(), limit);
} catch (const std::runtime_error&) {  // the round is over, or the agent is stopped: the call that follows will tell
}

std::string warning_for_load(std::uint64_t generation, const WaitLimit& limit) {
    const std::optional<Image> held = AgentMemory(wire::StateRequest{wire::kLoadWarningName, generation}).get(limit);
    return held ? std::string(held->bytes().substr(kCheckpointHeaderBytes)) : "";
}

}  // namespace ddl::state
