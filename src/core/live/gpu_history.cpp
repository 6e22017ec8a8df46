#include "core/live/gpu_history.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/concat.hpp"

namespace ddl::core {
namespace {

constexpr std::size_t kKeptLoads = 12;
// The driver also reports a slowdown for a moment while it changes a GPU's clocks, so one reading proves nothing.
constexpr int kThrottledLoads = 6;

struct ThrottleReason {
    std::uint64_t mask = 0;
    int below_clock_percent = 0;  // The reason counts only below this clock, or always if this is 0.
    std::string_view text;
    std::string_view part_to_check;
};

// These are NVML's nvmlClocksEventReason values, the most specific first. A healthy GPU under full load runs at its
// power limit, so that reason counts only if it halves the clock. An idle GPU and clocks that somebody has set are no
// faults.
constexpr auto kThrottleReasons = std::to_array<ThrottleReason>({
    {0x40 | 0x20, 0, "it is too hot (thermal slowdown)", "cooling"},
    {0x80, 0, "the power supply has pulled its power brake", "power supply"},
    {0x08, 0, "its hardware protects it from heat or too much power (hardware slowdown)", "cooling and power supply"},
    {0x04, 50, "its power cap halves its clock", "power limit"},
});

const ThrottleReason* throttle_reason(const GpuLoad& load) {
    const auto* const found = std::ranges::find_if(kThrottleReasons, [&load](const ThrottleReason& reason) {
        const bool is_low = load.clock_percent >= 0 && load.clock_percent < reason.below_clock_percent;
        return (load.clock_reasons & reason.mask) != 0 && (reason.below_clock_percent == 0 || is_low);
    });
    return found == kThrottleReasons.end() ? nullptr : found;
}

}  // namespace

std::vector<wire::FindingNote> GpuHistory::add(const std::vector<GpuLoad>& reading, const std::string& node) {
    std::vector<wire::FindingNote> findings;
    for (const GpuLoad& latest : reading) {
        Gpu& gpu = gpus_[latest.index];
        gpu.loads.push_back(latest);
        if (gpu.loads.size() > kKeptLoads) {
            gpu.loads.pop_front();
        }
        const ThrottleReason* reason = nullptr;
        int throttled = 0;
        int lost_percent = 0;
        for (const GpuLoad& load : gpu.loads) {
            if (const ThrottleReason* const own = throttle_reason(load)) {
                reason = reason == nullptr ? own : std::min(reason, own);
                ++throttled;
                lost_percent += load.clock_percent < 0 ? 0 : 100 - load.clock_percent;
            }
        }
        const std::string index = std::to_string(latest.index);
        wire::FindingNote finding{wire::FindingKind::kThrottledGpu, concat({"GPU ", index, " of ", node})};
        if (throttled >= kThrottledLoads && std::exchange(gpu.reported_reason, reason->text) != reason->text) {
            finding.subject = reason->text;
            finding.text = concat({finding.topic, " is throttled, because ", reason->text});
            finding.remedy = concat({"check its ", reason->part_to_check, " (nvidia-smi -q -i ", index,
                                     "), or take the node out with ddlaunch drain ", node});
            finding.percent = lost_percent / throttled;
            findings.push_back(finding);
        } else if (throttled == 0 && !std::exchange(gpu.reported_reason, "").empty()) {
            findings.push_back(finding);
        }
    }
    return findings;
}

std::optional<int> GpuHistory::busy_percent(int local_rank) const {
    std::optional<int> busiest;
    for (const auto& [index, gpu] : gpus_) {
        int sum = 0;
        int count = 0;
        for (const GpuLoad& load : gpu.loads) {
            if (load.busy_percent >= 0 && std::ranges::count(load.local_ranks, local_rank) > 0) {
                sum += load.busy_percent;
                ++count;
            }
        }
        busiest = count == 0 ? busiest : std::max(busiest.value_or(0), sum / count);
    }
    return busiest;
}

}  // namespace ddl::core
