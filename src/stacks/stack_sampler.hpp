// Samples the stacks of this node's workers. For each worker it samples the one thread that best shows what the rank is
// doing. RankReports owns the sampler for a user who inspects the job, and PaceWatch the one that works unasked.
//
// Python stacks are read through /proc, which neither stops nor signals a worker. Native stacks come from the stack
// reader process, and only if a user asks. Both can block on the worker's page faults, so a background thread does the
// sampling. It uses at most about 5% of a core for a user. Unasked, it uses 0.7% in a window, and 0.03% for glances.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "os/fd.hpp"
#include "wire/rank_status.hpp"

namespace ddl::stacks {

class StackSampler {
public:
    enum class Mode : std::uint8_t { kAsked, kUnasked };

    explicit StackSampler(Mode mode = Mode::kAsked);
    StackSampler(const StackSampler&) = delete;
    StackSampler& operator=(const StackSampler&) = delete;
    ~StackSampler();

    // Sets the processes to sample. With `glances`, one of them after the other is sampled now and then outside windows
    // too. `reader` is the socket to the stack reader process, if there is one.
    void watch(std::vector<pid_t> pids, bool glances, std::shared_ptr<const os::Fd> reader = nullptr);
    // Starts or continues to sample all processes, for `window` from now and a little longer.
    void sample(Duration window);
    void stop();
    // Returns for each glance since the last call whether it showed a new wait (core::SampleHistory::add()).
    [[nodiscard]] std::vector<bool> take_glances();
    [[nodiscard]] Duration cpu_time() const;  // The CPU time of all sampling so far.
    // Returns the profile of the process over the last `window`, or nullopt if there is no sample.
    [[nodiscard]] std::optional<wire::Profile> profile(pid_t pid, Duration window, std::size_t stack_bytes) const;

private:
    struct Shared;
    std::shared_ptr<Shared> shared_;  // the state shared with the sampling thread
};

}  // namespace ddl::stacks
