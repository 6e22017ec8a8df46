#include "core/agent/hang_watch.hpp"

#include <algorithm>
#include <array>
#include <cstdio>
#include <vector>

#include "base/text.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;

constexpr std::size_t kEnoughTimes = 20;

// 0: none.
std::uint64_t learned_limit(std::vector<std::uint32_t> times) {
    if (times.size() < kEnoughTimes) {
        return 0;
    }
    const std::size_t rank = (times.size() * 99 + 99) / 100 - 1;  // 99 of 100 took at most this
    std::nth_element(times.begin(), times.begin() + static_cast<std::ptrdiff_t>(rank), times.end());
    return std::max(wire::kShortestLearnedLimit, 3 * std::uint64_t{times[rank]});
}

std::string text(const wire::OpenSection& section, std::uint64_t lasted, std::uint64_t limit) {
    std::array<char, 32> spent{};
    std::snprintf(spent.data(), spent.size(), "%.1f s", static_cast<double>(lasted) / 1000);
    const std::string where = section.name.empty() ? "without a heartbeat" : "in section '" + section.name + "'";
    return where + " for " + spent.data() + ", " + (section.learns ? "learned limit " : "limit ") +
           decimal(static_cast<double>(limit) / 1000) + " s";
}

void sooner(std::optional<Duration>& again, std::uint64_t wait) {
    const Duration later = milliseconds(std::max<std::uint64_t>(wait, 1));
    again = again ? std::min(*again, later) : later;
}

}  // namespace

Look look_at(const wire::Progress& progress, bool stopped, std::uint64_t now, std::uint64_t began) {
    Look look;
    const std::uint64_t doubt = milliseconds(kBenefitOfDoubt).count();
    for (const wire::OpenSection& section : progress.open) {
        const std::uint64_t limit = section.learns ? learned_limit(section.times) : section.limit;
        const std::uint64_t lasted = now - std::min(std::max(section.since, began), now);
        if (limit == 0) {
            continue;
        }
        if (lasted < limit) {
            sooner(look.again, limit - lasted);
        } else if (!stopped && lasted < limit + doubt) {
            sooner(look.again, limit + doubt - lasted);
        } else {  // the innermost tells most
            look.overdue = Overdue{text(section, lasted, limit), milliseconds(lasted - limit), section.thread,
                                   milliseconds(limit)};
        }
    }
    // A section may begin right after this look, and nobody will tell.
    if (progress.shortest_limit != 0) {
        sooner(look.again, progress.shortest_limit);
    }
    return look;
}

}  // namespace ddl::core
