#include "core/rounds/checkpoint.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace ddl::core {
namespace {

void order_steps(Job& job, wire::StepOrder order) {
    order.generation = job.generation;
    for (const PeerId id : job.roster.members()) {
        job.send(id, order);
    }
}

}  // namespace

void Checkpoint::request(Job& job, Instant until) {
    until_ = steps_ ? std::min(until_, until) : until;
    if (!steps_) {
        std::vector<PeerId> members = job.roster.members();
        // The ranks that still run may be saving the final model, so a stop must wait for them.
        std::erase_if(members, [&](PeerId id) { return job.roster.at(id).finished && !rehearsal_until_; });
        steps_.emplace(std::set(members.begin(), members.end()), job.now);
        proceed(job);
    }
}

void Checkpoint::request_for_idle_node(Job& job, Instant until) {
    idle_node_waits_ = true;
    request(job, until);
}

void Checkpoint::release_idle_node(Job& job) {
    if (std::exchange(idle_node_waits_, false)) {
        job.send(PeerId::kLocal, wire::StepOrder{job.generation, 0, wire::StepAction::kDone});
    }
}

void Checkpoint::tell_that_it_is_over(Job& job) {
    order_steps(job, {.generation = {}, .action = wire::StepAction::kDone});
    release_idle_node(job);
}

void Checkpoint::rehearse(Job& job, Instant until) {
    rehearsal_until_ = until;
    request(job, Instant::max());
}

Checkpoint::Outcome Checkpoint::on_report(Job& job, PeerId id, const wire::StepReport& report) {
    if (!steps_) {
        return Outcome::kNone;
    }
    steps_->heard(id, report, job.now);
    return proceed(job);
}

Checkpoint::Outcome Checkpoint::on_written(Job& job) {
    if (steps_ && steps_->phase() == StepAgreement::Phase::kAgreed) {
        tell_that_it_is_over(job);
    }
    return Outcome::kWritten;
}

Checkpoint::Outcome Checkpoint::on_time(Job& job) {
    if (!steps_) {
        return Outcome::kNone;
    }
    steps_->time(job.now);
    return proceed(job);
}

Checkpoint::Outcome Checkpoint::proceed(Job& job) {
    if (std::optional<wire::StepOrder> order = steps_->take_order()) {
        order->left = std::min(until_, rehearsal_until_.value_or(until_)) - job.now;
        order->is_rehearsal = rehearsal_until_.has_value();
        order_steps(job, *order);
    }
    const StepAgreement::Phase phase = steps_->phase();
    if (phase != StepAgreement::Phase::kPassed && phase != StepAgreement::Phase::kFailed) {
        return Outcome::kNone;
    }
    steps_.reset();
    tell_that_it_is_over(job);
    return phase == StepAgreement::Phase::kPassed ? Outcome::kWritten : Outcome::kFailed;
}

}  // namespace ddl::core
