#include "core/rounds/growth.hpp"

#include <algorithm>
#include <string>

#include "base/text.hpp"
#include "core/deadline.hpp"

namespace ddl::core {

Growth::Growth(const Job& job, int nodes, int largest_round) : nodes_(nodes) {
    if (nodes >= job.most_nodes()) {
        vacancy_ = Vacancy::kFull;
    } else if (job.settings.terms.scale_up == ScaleUp::kNever && nodes >= largest_round && !job.resized_to) {
        vacancy_ = Vacancy::kForbidden;
    }
}

void Growth::on_newcomer(Job& job, Checkpoint& checkpoint) {
    if (vacancy_ == Vacancy::kFree) {
        plan_change(job, checkpoint);
    }
}

void Growth::on_resized(Job& job, Checkpoint& checkpoint) {
    if (vacancy_ == Vacancy::kFinishing) {
        return;
    }
    vacancy_ = nodes_ < job.most_nodes() ? Vacancy::kFree : Vacancy::kFull;
    if (shrinks(job) || (vacancy_ == Vacancy::kFree && job.roster.counts().ready_and_healthy > 0)) {
        plan_change(job, checkpoint);
    } else {
        grow_at_.reset();
    }
}

void Growth::plan_change(Job& job, Checkpoint& checkpoint) {
    constexpr auto kDebounce = std::chrono::seconds(1);
    constexpr auto kPatience = std::chrono::seconds(5);
    if (job.settings.terms.scale_up == ScaleUp::kAtCheckpoint) {
        grow_at_ = grow_at_.value_or(job.now + job.settings.terms.scale_up_deadline);
        checkpoint.request(job, *grow_at_);
    } else {
        latest_ = grow_at_ ? latest_ : job.now + kPatience;
        grow_at_ = std::min(job.now + kDebounce, latest_);
    }
}

void Growth::tell_newcomer(Job& job, PeerId id) const {
    const CoordinatorSettings& settings = job.settings;
    const auto tell = [&job, id](const std::string& text) {
        job.send(id, wire::Notice{text});
    };
    if (job.roster.at(id).excluded) {
        tell(
            "this node is excluded; it waits, and rejoins only if the job runs short of "
            "nodes");
    } else if (vacancy_ == Vacancy::kFree) {
        tell("the job is running: it will restart to add this node " +
             (settings.terms.scale_up != ScaleUp::kAtCheckpoint
                  ? "in a moment"
                  : "after the workers' next checkpoint, or in " + decimal(seconds(settings.terms.scale_up_deadline)) +
                        " s at the latest"));
    } else if (vacancy_ == Vacancy::kFinishing) {
        tell("the job is finishing: this node waits as a spare");
    } else if (vacancy_ == Vacancy::kForbidden) {
        tell("the job does not grow (--scale-up=never): this node waits as a spare");
    } else if (settings.terms.max_nodes == 1) {  // most often nobody has said how many there are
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
    if (!grow_at_ || job.settings.terms.scale_up != ScaleUp::kAtCheckpoint) {
        return;
    }
    if (outcome == Checkpoint::Outcome::kWritten) {
        grow_at_ = job.now;
    } else if (outcome == Checkpoint::Outcome::kFailed) {
        ask_again_at_ = job.now + kAskAgain;
    }
}

void Growth::freeze() {
    vacancy_ = Vacancy::kFinishing;
    grow_at_.reset();
}

bool Growth::on_time(Job& job, Checkpoint& checkpoint) {
    on_checkpoint(job, checkpoint.on_time(job));
    if (take_if_due(ask_again_at_, job.now) && grow_at_) {
        checkpoint.request(job, *grow_at_);
    }
    // The newcomers may have left again.
    return take_if_due(grow_at_, job.now) && (shrinks(job) || job.roster.counts().ready_and_healthy > 0);
}

std::optional<Instant> Growth::next_deadline() const {
    return earliest({grow_at_, ask_again_at_});
}

}  // namespace ddl::core
