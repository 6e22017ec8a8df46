// Samples this node's workers while somebody looks at the job: of each the thread that matters.
//
// Owned by RankReports. For Python it only reads /proc, so no worker is stopped or signalled; for native code it asks
// the stack reader. Either can block on the worker's page faults, so a thread does it. The thread ends by itself, and
// together with the reader keeps to about 5% of a core.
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

    // Samples these processes for `window` from now, and a little longer. Never blocks. `reader`: its socket, or null.
    void sample(std::vector<pid_t> pids, Duration window, std::shared_ptr<const os::Fd> reader);
    // Of the last `window`; nullopt if there is no sample.
    [[nodiscard]] std::optional<wire::Profile> profile(pid_t pid, Duration window, std::size_t stack_bytes) const;

private:
    struct Shared;
    std::shared_ptr<Shared> shared_;  // with the thread; null until the first request
};

}  // namespace ddl::stacks
