// Decides which of the processes that successful workers have left, such as an upload, outlive the job.
//
// Workers owns this object, and hands it each sweep over those workers' families. A process runs on and is named,
// unless it holds a GPU. The helpers of Python and PyTorch run on only beside such a process, which may need them.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "os/family.hpp"

namespace ddl::run {

class LeftChildren {
public:
    // With `keeps_gpu_users` (--keep-children), processes that hold a GPU run on too.
    LeftChildren(bool keeps_gpu_users, std::function<void(const std::string&)> warn)
        : keeps_gpu_users_(keeps_gpu_users), warn_(std::move(warn)) {
    }

    // Works as os::sweep() does, but signals and returns only the members that must end.
    [[nodiscard]] std::vector<os::Member> sweep(os::FamilyQuery query, int signal,
                                                std::vector<os::Member>* out_of_reach);
    [[nodiscard]] bool do_any_run_on() const {
        return do_any_run_on_;
    }

private:
    [[nodiscard]] bool may_run_on(pid_t pid) const;
    void announce(const std::vector<os::Member>& members);

    bool keeps_gpu_users_;
    std::function<void(const std::string&)> warn_;
    std::optional<Instant> announce_at_;
    bool has_announced_ = false;
    bool do_any_run_on_ = false;
};

}  // namespace ddl::run
