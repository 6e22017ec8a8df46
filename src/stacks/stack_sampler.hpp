// Samples the stacks of this node's workers while a user inspects the job. For each worker it samples the one thread
// that best shows what the rank is doing. RankReports owns the sampler.
//
// Python stacks are read through /proc, which neither stops nor signals a worker. Native stacks come from the stack
// reader process. Both can block on the worker's page faults, so a background thread does the sampling. That thread
// ends by itself, and together with the stack reader uses about 5% of a core at most.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <vector>

#include "os/fd.hpp"
#include "wire/rank_status.hpp"

namespace ddl::stacks {

class StackSampler {
public:
    StackSampler() = default;
    StackSampler(const StackSampler&) = delete;
    StackSampler& operator=(const StackSampler&) = delete;
    ~StackSampler();

    // Starts or continues to sample these processes, for `window` from now and a little longer. Never blocks. `reader`
    // is the socket to the stack reader process, or null if there is none.
    void sample(std::vector<pid_t> pids, Duration window, std::shared_ptr<const os::Fd> reader);
    // Returns the profile of the process over the last `window`, or nullopt if there is no sample.
    [[nodiscard]] std::optional<wire::Profile> profile(pid_t pid, Duration window, std::size_t stack_bytes) const;

private:
    struct Shared;
    std::shared_ptr<Shared> shared_;  // the state shared with the sampling thread; null until the first request
};

}  // namespace ddl::stacks
