#include "run/live/slurm_facts.hpp"

#include <algorithm>
#include <utility>

#include "base/slurm_queue.hpp"
#include "base/slurm_step.hpp"
#include "os/clock.hpp"
#include "os/wall_clock.hpp"
#include "plan/host_facts.hpp"

namespace ddl::run {

SlurmFacts::SlurmFacts(Children& children, std::optional<Duration> ends_at) : children_(children) {
    if (ends_at) {
        ends_at_ = os::now() + (*ends_at - os::wall_now().time_since_epoch());
    }
    const std::vector<std::string> environment = os::environment();
    const std::string job(plan::lookup(environment, "SLURM_JOB_ID").value);
    const std::string step(plan::lookup(environment, "SLURM_STEP_ID").value);
    if (!parse_slurm_job_id(job)) {
        return;
    }
    step_ = job + "." + (is_slurm_step(step) ? step : "batch");
    // slurmd sets SLURM_CONF for every task. Without it squeue would search the DNS for a controller.
    job_ = plan::lookup(environment, "SLURM_CONF").found ? job : "";
}

std::optional<Duration> SlurmFacts::time_left() const {
    return ends_at_ ? std::optional(std::max(*ends_at_ - os::now(), Duration::zero())) : std::nullopt;
}

void SlurmFacts::refresh() {
    constexpr Duration kInterval = std::chrono::minutes(1);
    constexpr Duration kTimeout = std::chrono::seconds(30);
    if (job_.empty() || (asked_at_ && os::now() - *asked_at_ < kInterval)) {
        return;
    }
    asked_at_ = os::now();
    auto squeue = Command::start(children_, {squeue_command(job_), kTimeout, without_slurm_options(os::environment())},
                                 [this](const CommandResult& result) { on_answer(result); });
    if (squeue) {
        squeue_ = std::move(*squeue);
    }
}

void SlurmFacts::on_answer(const CommandResult& result) {
    for (const QueuedJob& job : parse_squeue(result.out)) {
        if (job.number == job_) {
            ends_at_ = job.time_left ? std::optional(os::now() + *job.time_left) : std::nullopt;
        }
    }
}

}  // namespace ddl::run
