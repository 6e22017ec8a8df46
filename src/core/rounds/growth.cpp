#include "core/rounds/growth.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "base/text.hpp"
#include "core/deadline.hpp"

namespace ddl::core {

Growth::Growth(int nodes, int largest_round) : nodes_(nodes), has_holes_(nodes < largest_round) {
}

bool Growth::is_forbidden(const Job& job) const {
    return job.settings.terms.scale_up == ScaleUp::kNever && !has_holes_ && !job.resized_to;
}

bool Growth::wants_change(const Job& job) const {
    const bool can_grow = job.size_with(nodes_ + job.roster.counts().ready_and_healthy) > nodes_;
    return !is_finishing_ && (shrinks(job) || (can_grow && !is_forbidden(job)));
}

void Growth::reconsider(Job& job, Checkpoint& checkpoint) {
    constexpr auto kDebounce = std::chrono::seconds(1);
    constexpr auto kPatience = std::chrono::seconds(5);
    if (!wants_change(job)) {
        grow_at_.reset();
        awaits_snapshot_ = false;
    } else if (job.settings.terms.scale_up == ScaleUp::kAtCheckpoint) {
        grow_at_ = grow_at_.value_or(job.now + job.settings.terms.scale_up_deadline);
        checkpoint.request(job, *grow_at_);
    } else if (!awaits_snapshot_) {
        latest_ = grow_at_ ? latest_ : job.now + kPatience;
        grow_at_ = std::min(job.now + kDebounce, latest_);
    }
}

void Growth::tell_newcomer(Job& job, PeerId id) const {
    const CoordinatorSettings& settings = job.settings;
    const JobSizes sizes = job.sizes();
    const auto tell = [&job, id](const std::string& text) {
        job.send(id, wire::Notice{.message = {text}, .wants_snapshots = job.snapshot_needs.takes_snapshots});
    };
    if (job.roster.at(id).excluded) {
        tell(
            "this node is excluded; it waits, and rejoins only if the job runs short of "
            "nodes");
    } else if (wants_change(job) && !shrinks(job)) {
        tell("the job is running: it will restart to add this node " +
             (settings.terms.scale_up != ScaleUp::kAtCheckpoint
                  ? "in a moment"
                  : "after the workers' next checkpoint, or in " + decimal(seconds(settings.terms.scale_up_deadline)) +
                        " s at the latest"));
    } else if (is_finishing_) {
        tell("the job is finishing: this node waits as a spare");
    } else if (sizes.is_kept() && sizes.max < settings.terms.max_nodes) {
        tell(sizes.why_kept + ": this node waits as a spare");
    } else if (nodes_ < job.most_nodes() && is_forbidden(job)) {
        tell("the job does not grow (--scale-up=never): this node waits as a spare");
    } else if (nodes_ < job.resized_to.value_or(settings.terms.max_nodes)) {
        tell("the job uses a multiple of " + std::to_string(sizes.multiple) +
             " nodes (--node-multiple): this node waits as a spare");
    } else if (settings.terms.max_nodes == 1) {  // Most likely the user has forgotten --nnodes.
        const std::string advice = "; for a multi-node job, pass --nnodes 2 (or more) on every node";
        tell("the job has one node, " + settings.local_name + ": this node waits as a spare" + advice);
        job.say(Severity::kWarning,
                "node " + job.roster.at(id).node().name + " waits as a spare, as --nnodes is 1" + advice);
    } else {
        tell("the job is at its maximum size (" + std::to_string(job.most_nodes()) + "): this node waits as a spare");
    }
}

void Growth::on_checkpoint(const Job& job, Checkpoint::Outcome outcome) {
    constexpr auto kAskAgain = std::chrono::seconds(10);
    if (!grow_at_ || outcome == Checkpoint::Outcome::kNone) {
        return;
    }
    const bool awaits_checkpoint = job.settings.terms.scale_up == ScaleUp::kAtCheckpoint;
    if (awaits_snapshot_ || (awaits_checkpoint && outcome == Checkpoint::Outcome::kWritten)) {
        grow_at_ = job.now;
    } else if (awaits_checkpoint) {
        ask_again_at_ = job.now + kAskAgain;
    }
}

void Growth::freeze() {
    is_finishing_ = true;
    grow_at_.reset();
}

bool Growth::on_time(Job& job, Checkpoint& checkpoint) {
    on_checkpoint(job, checkpoint.on_time(job));
    if (take_if_due(ask_again_at_, job.now) && grow_at_) {
        checkpoint.request(job, *grow_at_);
    }
    if (!take_if_due(grow_at_, job.now)) {
        return false;
    }
    const bool has_waited =
        std::exchange(awaits_snapshot_, false) || job.settings.terms.scale_up == ScaleUp::kAtCheckpoint;
    if (!wants_change(job)) {  // The new nodes have left again, so the round goes on.
        return false;
    }
    if (has_waited || !job.snapshot_needs.takes_snapshots) {
        return true;
    }
    awaits_snapshot_ = true;
    grow_at_ = job.now + job.settings.farewell_timeout;
    checkpoint.request(job, *grow_at_);
    return false;
}

std::optional<Instant> Growth::next_deadline() const {
    return earliest({grow_at_, ask_again_at_});
}

}  // namespace ddl::core
