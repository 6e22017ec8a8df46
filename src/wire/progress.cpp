#include "wire/progress.hpp"

#include <algorithm>
#include <optional>
#include <utility>

#include "base/text.hpp"

namespace ddl::wire {
namespace {

constexpr std::uint64_t kLongestLimit = 1'000ULL * 86'400 * 365;
constexpr int kTries = 4;

std::string name_of(const SectionRecord& record) {
    std::string name;
    for (const std::atomic<char>& byte : record.name) {
        const char c = byte.load(std::memory_order_relaxed);
        if (c == '\0') {
            break;
        }
        name += c;
    }
    return printable(name);
}

std::vector<std::uint32_t> times_of(const SectionRecord& record) {
    const std::uint64_t count = std::min<std::uint64_t>(record.count, record.times.size());
    std::vector<std::uint32_t> times;
    for (std::size_t i = 0; i < count; ++i) {
        times.push_back(record.times[i]);
    }
    return times;
}

std::uint64_t limit_of(const SectionRecord& record) {
    const std::uint64_t limit = record.limit.load(std::memory_order_acquire);
    return limit == kLearnedLimit ? kShortestLearnedLimit : std::min(limit, kLongestLimit);
}

// nullopt: none is open there. One that ends while it is looked at belongs to a worker that gets on: whatever is read
// then is as good as nothing.
std::optional<OpenSection> read_open(const ProgressPage& page, std::size_t slot, std::size_t place) {
    for (int i = 0; i < kTries; ++i) {
        const std::uint64_t open = page.open_in(slot)[place].load(std::memory_order_acquire);
        if (open == 0) {
            return std::nullopt;
        }
        const std::size_t index = record_of_open(open);
        const SectionRecord& record = page.sections[index];
        const bool learns = record.limit.load(std::memory_order_acquire) == kLearnedLimit;
        OpenSection section{place == 0 ? "" : name_of(record),
                            since_of_open(open),
                            learns ? 0 : limit_of(record),
                            learns,
                            times_of(record),
                            page.thread_ids[slot]};
        if (page.open_in(slot)[place].load(std::memory_order_acquire) == open) {
            return section;
        }
    }
    return std::nullopt;
}

void read_thread(const ProgressPage& page, std::size_t slot, std::vector<OpenSection>& open) {
    const std::size_t before = open.size();
    for (std::size_t place = 1; place < kDeepestSection; ++place) {
        if (std::optional<OpenSection> section = read_open(page, slot, place)) {
            open.push_back(std::move(*section));
        }
    }
    if (open.size() == before) {
        if (std::optional<OpenSection> between = read_open(page, slot, 0)) {
            open.push_back(std::move(*between));
        }
    }
}

}  // namespace

Progress read_progress(const ProgressPage& page) {
    Progress progress;
    for (std::size_t slot = 0; slot < kMostThreads; ++slot) {
        read_thread(page, slot, progress.open);
    }
    for (const SectionRecord& record : page.sections) {
        const std::uint64_t limit = limit_of(record);
        if (limit != 0 && (progress.shortest_limit == 0 || limit < progress.shortest_limit)) {
            progress.shortest_limit = limit;
        }
    }
    return progress;
}

}  // namespace ddl::wire
