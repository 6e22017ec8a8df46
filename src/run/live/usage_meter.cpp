#include "run/live/usage_meter.hpp"

#include <unistd.h>

#include <algorithm>
#include <utility>

#include "os/clock.hpp"
#include "os/procfs.hpp"

namespace ddl::run {

std::optional<wire::Usage> UsageMeter::measure(pid_t worker) {
    // Readings are kept for slightly longer than the longest window that --sample allows.
    static constexpr auto kMaxAge = std::chrono::seconds(35);
    const Instant now = os::now();
    std::erase_if(last_, [now](const auto& entry) { return now - entry.second.at > kMaxAge; });
    auto last = last_.find(worker);
    if (last == last_.end() || now - last->second.at >= wire::Usage::kMeasuringTime) {
        const std::optional<os::ProcessFacts> own = os::read_process(worker);
        if (!own) {
            return std::nullopt;
        }
        std::vector<os::ProcessFacts> processes = os::descendants_of(worker, {});
        processes.push_back(*own);
        Reading reading{now};
        wire::Usage& usage = reading.usage;
        for (const os::ProcessFacts& process : processes) {
            reading.processes.push_back(process.pid);
            usage.cpu_time += Duration(std::chrono::seconds(1)) / ::sysconf(_SC_CLK_TCK) * process.cpu_ticks;
            // Take the largest process instead of the sum. Forked data loaders share most of their pages, which a sum
            // would count many times.
            usage.memory_bytes = std::max(usage.memory_bytes, process.resident_pages * ::sysconf(_SC_PAGESIZE));
        }
        usage.measuring = last == last_.end();
        if (!usage.measuring) {
            const Duration used = std::max(usage.cpu_time - last->second.usage.cpu_time, Duration::zero());
            usage.cpu_percent = static_cast<int>(100 * used / (now - last->second.at));
        }
        last = last_.insert_or_assign(worker, std::move(reading)).first;
    }
    wire::Usage usage = last->second.usage;
    gpus_.measure(last->second.processes, usage);
    return usage;
}

}  // namespace ddl::run
