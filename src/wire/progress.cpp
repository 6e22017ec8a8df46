#include "wire/progress.hpp"

#include <algorithm>
#include <cmath>
#include <optional>
#include <tuple>
#include <utility>

#include "base/text.hpp"
#include "wire/rank_status.hpp"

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

// The heartbeats of further threads take records whose names begin with this byte.
bool counts_heartbeats(const ProgressPage& page, std::size_t index) {
    return index == 0 || page.sections[index].name[0] == '\2';
}

// The worker may have written `end` after `now` was read.
std::int32_t milliseconds_since(std::uint64_t end, std::uint64_t now) {
    return std::max(static_cast<std::int32_t>(now - end), 0);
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

StepCount read_step_count(const ProgressPage& page) {
    StepCount count{.asked = page.steps.asked};
    if (const std::uint64_t first = page.steps.first; first != 0) {
        count.numbered = count.asked - std::min(count.asked, first);
    }
    count.has_finished = count.asked != 0 && count.asked == page.snapshot.finished;
    count.is_told_to_save =
        page.steps.order != 0 && page.steps.answered == static_cast<std::uint32_t>(StepAnswer::kStopped);
    for (const SectionRecord& record : page.sections) {
        const std::uint64_t ended = record.count;
        count.begun += ended;
        count.repeats = std::max(count.repeats, ended);
    }
    for (std::size_t slot = 0; slot < kMostThreads; ++slot) {
        std::uint64_t innermost = 0;
        for (const std::atomic<std::uint64_t>& place : page.open_in(slot)) {
            if (const std::uint64_t open = place.load(std::memory_order_acquire); open != 0) {
                ++count.begun;
                innermost = limit_of(page.sections[record_of_open(open)]);
            }
        }
        count.section_limit = std::max(count.section_limit, innermost);
    }
    return count;
}

std::vector<SectionTime> read_section_times(const ProgressPage& page, std::uint64_t now) {
    const auto duration = [](double milliseconds) {
        return std::chrono::microseconds(std::llround(1000 * milliseconds));
    };
    std::vector<SectionTime> sections;
    for (std::size_t index = 0; index < kMostSections; ++index) {
        const SectionRecord& record = page.sections[index];
        const auto count = static_cast<std::int64_t>(record.count);
        if (count <= 0 || counts_heartbeats(page, index)) {
            continue;
        }
        const auto averaged = static_cast<int>(std::min<std::int64_t>(count, SectionTime::kAveraged));
        double mean = 0;
        double mean_square = 0;
        for (std::int64_t number = count - averaged; number < count; ++number) {
            const double time = record.times[static_cast<std::size_t>(number) % kSectionTimes];
            mean += time / averaged;
            mean_square += time * time / averaged;
        }
        sections.push_back(
            {name_of(record), count, duration(mean), duration(std::sqrt(std::max(mean_square - mean * mean, 0.0)))});
        if (const std::uint64_t end = page.ends[index].last; end != 0) {
            sections.back().ended_ago = duration(milliseconds_since(end, now));
        }
    }
    return sections;
}

std::optional<double> read_steps_per_second(const ProgressPage& page, std::uint64_t now) {
    const auto fitness = [&page](std::size_t index) {
        const std::uint64_t count = page.sections[index].count;
        return std::tuple(count > 1, name_of(page.sections[index]) == "step", counts_heartbeats(page, index), count);
    };
    std::size_t best = 0;
    for (std::size_t index = 1; index < kMostSections; ++index) {
        best = fitness(index) > fitness(best) ? index : best;
    }
    const std::uint64_t first = page.ends[best].previous_mark;
    const std::uint64_t last = page.ends[best].last;
    const double steps = static_cast<std::uint32_t>((last >> 32U) - (first >> 32U));
    const double span = static_cast<std::uint32_t>(last - first);
    if (first == 0 || steps == 0 || span == 0) {
        return std::nullopt;
    }
    // The rate falls once the next step is overdue, and is zero when none has come for as long as was measured.
    const double overdue = std::max(milliseconds_since(last, now) - span / steps, 0.0);
    return overdue > std::max<double>(span, SectionEnds::kMarkInterval) ? 0 : 1000 * steps / (span + overdue);
}

}  // namespace ddl::wire
