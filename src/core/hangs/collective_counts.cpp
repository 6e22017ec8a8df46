#include "core/hangs/collective_counts.hpp"

#include <algorithm>
#include <functional>
#include <numeric>
#include <utility>

#include "base/text.hpp"

namespace ddl::core {
namespace {

// How many collectives of each kind (all-reduce, broadcast and so on) one rank has launched.
using KindCounts = std::vector<std::int64_t>;

// A rank of one communicator. It has the same `gpu` in all its communicators: the host, the pid and the device.
struct RasRank {
    std::string gpu;
    KindCounts counts{};

    [[nodiscard]] std::int64_t total() const {
        return std::accumulate(counts.begin(), counts.end(), std::int64_t{0});
    }
};
using RasCommunicators = std::map<std::string, std::vector<RasRank>>;

struct RasAnswer {
    RasCommunicators communicators;
    std::set<std::pair<std::string, std::int64_t>> processes;  // The host and the pid of each process in the answer.
};

// Parses the JSON answer of NCCL's RAS service. The format is defined in NCCL's src/ras/client_support.cc.
RasAnswer parse_ras_json(const std::vector<std::string>& lines) {
    constexpr std::int64_t kMaxCount = std::int64_t{1} << 40;
    RasAnswer answer;
    std::string communicator;
    std::string host;
    std::string gpu;
    std::optional<KindCounts> counts;
    for (const std::string_view line : lines) {
        const std::string_view key = trim(line.substr(0, line.find(':')));
        std::string_view value = trim(line.substr(std::min(line.find(':'), line.size() - 1) + 1));
        value.remove_suffix(value.ends_with(',') ? 1 : 0);
        if (counts && key.starts_with('}')) {
            answer.communicators[communicator].push_back({gpu, *std::exchange(counts, std::nullopt)});
        } else if (counts) {
            counts->push_back(std::clamp<std::int64_t>(parse_integer(value).value_or(0), 0, kMaxCount));
        } else if (key == R"("collective_counts")") {
            counts.emplace();
        } else if (key == R"("hash")") {
            communicator = value;
        } else if (key == R"("secondary_hash")") {
            communicator += value;
        } else if (key == R"("host")") {
            gpu = host = value;
        } else if (key == R"("cuda_dev")") {
            gpu.append(" ").append(value);
        } else if (key == R"("pid")") {
            gpu += value;
            answer.processes.emplace(host, parse_integer(value).value_or(0));
        }
    }
    return answer;
}

// Whether the ranks of a communicator have called different collectives. A rank that is merely behind has launched no
// more of any kind than a rank that is ahead of it, so any other pattern shows a mismatch.
bool are_crossed(std::vector<RasRank> ranks) {
    std::ranges::sort(ranks, {}, &RasRank::total);
    const auto is_not_behind = [](const RasRank& earlier, const RasRank& later) {
        return !std::ranges::equal(earlier.counts, later.counts, std::less_equal());
    };
    return std::ranges::adjacent_find(ranks, is_not_behind) != ranks.end();
}

// Whether ranks wait for each other in a circle through several communicators. A rank that is ahead of no other rank
// could still catch up, so such ranks are taken out, again and again. Any rank that remains waits for a circle.
bool wait_in_a_circle(RasCommunicators communicators) {
    for (;;) {
        std::set<std::string> ahead;
        for (const auto& [name, ranks] : communicators) {
            const std::int64_t fewest = ranks.empty() ? 0 : std::ranges::min(ranks, {}, &RasRank::total).total();
            for (const RasRank& rank : ranks) {
                if (rank.total() > fewest) {
                    ahead.insert(rank.gpu);
                }
            }
        }
        std::size_t removed = 0;
        for (auto& [name, ranks] : communicators) {
            removed += std::erase_if(ranks, [&ahead](const RasRank& rank) { return !ahead.contains(rank.gpu); });
        }
        if (removed == 0) {
            return !ahead.empty();
        }
    }
}

}  // namespace

bool CollectiveCounts::on_answer(const std::vector<std::string>& lines, const std::set<int>& own_pids, int world_size) {
    const RasAnswer answer = parse_ras_json(lines);
    const auto is_own = [&own_pids](const auto& process) {
        return own_pids.contains(static_cast<int>(process.second));
    };
    if (std::ranges::none_of(answer.processes, is_own)) {
        return false;
    }
    const bool is_first_answer = state_ == wire::Collectives::kUnknown;
    bool has_advanced = false;
    is_rank_behind_ = false;
    state_ = wait_in_a_circle(answer.communicators) ? wire::Collectives::kCrossed : wire::Collectives::kInOrder;
    for (const auto& [communicator, ranks] : answer.communicators) {
        const std::int64_t launches = std::ranges::max(ranks, {}, &RasRank::total).total();
        is_rank_behind_ = is_rank_behind_ || std::ranges::min(ranks, {}, &RasRank::total).total() < launches;
        std::int64_t& before = launches_[communicator];
        has_advanced = has_advanced || launches > before;
        before = std::max(before, launches);
        state_ = are_crossed(ranks) ? wire::Collectives::kCrossed : state_;
    }
    state_ = std::ssize(answer.processes) > world_size ? wire::Collectives::kShared : state_;
    return has_advanced && !is_first_answer;
}

bool CollectiveCounts::has_steps() const {
    std::int64_t total = 0;
    for (const auto& [communicator, launches] : launches_) {
        total += std::min<std::int64_t>(launches, kFirstCollectives);
    }
    return total >= kFirstCollectives;
}

}  // namespace ddl::core
