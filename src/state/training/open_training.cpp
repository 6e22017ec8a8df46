#include "state/training/open_training.hpp"

#include <cstdlib>
#include <stdexcept>
#include <utility>

#include "ddlaunch/collectives.hpp"
#include "ddlaunch/report.hpp"
#include "state/training/read_only_start.hpp"
#include "worker/planned_stop.hpp"

namespace ddl::state {

OpenTraining::OpenTraining(const ddlaunch::World& world, const std::optional<ddlaunch::Round>& round,
                           const std::string& directory, const ddlaunch::SnapshotOptions& options)
    : is_in_process_(round.has_value()), engine_(world, round, directory, options) {
}

OpenTraining::Pointer OpenTraining::open(const ddlaunch::World& world, const std::string& directory,
                                         const ddlaunch::SnapshotOptions& options) {
    return Pointer(new OpenTraining(world, std::nullopt, directory, options));
}

OpenTraining::Pointer OpenTraining::open(ddlaunch::Round& round, const std::string& directory,
                                         const ddlaunch::SnapshotOptions& options) {
    return Pointer(new OpenTraining(round.world(), round, directory, options));
}

void OpenTraining::Closer::operator()(OpenTraining* training) const {
    if (training->engine_.is_in_forked_child()) {
        return;
    }
    if (training->check_.is_open()) {
        training->abandon_check();
    }
    delete training;
}

TrainingStart* OpenTraining::choose(ddlaunch::Store::Timeout timeout) {
    if (engine_.enabled() && !start_) {
        const WaitLimit limit = engine_.limit_of(timeout);
        resume_store_ = engine_.store_for_resume(limit);
        start_.emplace(lifecycle_, engine_.session(), program_, resume_store_, limit);
    }
    return chosen();
}

TrainingStart* OpenTraining::chosen() {
    return start_ && !engine_.is_in_forked_child() ? &*start_ : nullptr;
}

std::unique_ptr<LoadedSnapshot> OpenTraining::resume(std::uint64_t at_least, ddlaunch::Store::Timeout timeout) {
    if (engine_.has_resumed()) {
        throw std::invalid_argument("snapshots: resume() has been called already");
    }
    program_.has_loaded_checkpoint = program_.has_loaded_checkpoint || at_least > 0;
    choose(timeout);
    if (!start_) {
        auto snapshot = start_read_only(engine_);
        lifecycle_.on_read_only_start(snapshot != nullptr);
        return snapshot;
    }
    if (start_->is_finished()) {
        std::exit(EXIT_SUCCESS);
    }
    ResumeRules rules{engine_.session().agent.directory(), at_least};
    rules.has_own_checkpoint = program_.has_loaded_checkpoint;
    if (const TrainingTracker* const tracker = lifecycle_.tracker()) {
        tracker->restrict(rules);
    }
    const WaitLimit limit = engine_.limit_of(timeout);
    Resumed resumed = engine_.fetch(start_->series(), std::move(rules), resume_store_, limit);
    start_->commit(resumed.task, resume_store_);
    lifecycle_.on_resumed({static_cast<bool>(resumed.task.chosen), start_->is_resume_explicit(), is_in_process_});
    auto snapshot = engine_.start(std::move(resumed), std::exchange(resume_store_, std::nullopt), limit);
    if (snapshot) {
        check_.on_snapshot_found(*snapshot);
    }
    return snapshot;
}

Lifecycle::Start OpenTraining::start(const Lifecycle::SnapshotFacts& snapshot) {
    const Lifecycle::Start order = lifecycle_.start(snapshot);
    apply_effects();
    return order;
}

void OpenTraining::on_step() {
    // The Lifecycle only needs to hear of a step if the training had finished. Other steps must cost only nanoseconds.
    if (lifecycle_.is_finished()) {
        lifecycle_.on_step();
        apply_effects();
    }
}

void OpenTraining::reach(SamplePoint point, std::span<const CheckedTensor> state) {
    check_.reach(point, state);
    if (check_.is_verdict_due()) {
        conclude_check();
    }
}

void OpenTraining::conclude_check() {
    if (!check_.is_open()) {
        return;
    }
    Verdict verdict = check_.agree_on_verdict();
    if (verdict.kind == wire::ResumeCheck::kDiffered) {
        verdict.message.remedy = engine_.preserve_loaded();
    }
    engine_.protect_loaded(false);
    report(verdict);
    if (verdict.kind == wire::ResumeCheck::kDiffered && is_launch_strict()) {
        ddlaunch::barrier();  // no rank may end the job before rank 0 has reported
        ddlaunch::do_not_retry("--strict: " + verdict.message.line());
        throw ddlaunch::CheckpointError("--strict: " + verdict.message.line());
    }
}

// Reports this rank's own verdict when the training is closed before the resume check has ended. The other ranks may
// have exited, so a snapshot whose resume has differed is preserved only if the job has a single node.
void OpenTraining::abandon_check() try {
    const ddlaunch::World& world = engine_.session().world;
    Verdict verdict = check_.verdict_of_this_rank();
    const bool can_preserve = world.local_world_size == world.world_size;
    if (verdict.kind == wire::ResumeCheck::kDiffered && can_preserve) {
        verdict.message.remedy = engine_.preserve_loaded();
    }
    report(verdict);
} catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the agent is gone, and a destructor is calling
}

void OpenTraining::report(const Verdict& verdict) {
    if (TrainingStart* const start = chosen(); start != nullptr && start->lead() != nullptr) {
        start->report_check(verdict.kind, verdict.level, verdict.message);
    }
}

void OpenTraining::begin(std::uint64_t step) {
    engine_.begin(step, [this] {
        if (TrainingStart* const start = chosen(); start != nullptr && start->lead() != nullptr) {
            start->lead()->retry_record();
        }
        check_.on_snapshot_begun();
        lifecycle_.on_snapshot_begun();
        apply_effects();
    });
}

void OpenTraining::done() {
    const bool is_before_stop = engine_.done();
    check_.send_notes();
    if (lifecycle_.stops_after_snapshot(is_before_stop)) {
        engine_.await_stop();
    } else if (is_before_stop) {
        engine_.wait();
    }
}

void OpenTraining::allow_stop() {
    check_.send_notes();
    if (lifecycle_.stops_after_delay()) {
        engine_.await_stop();
    }
}

void OpenTraining::finish() {
    engine_.finish();
    lifecycle_.on_finish();
    apply_effects();
    if (TrainingStart* const start = chosen()) {
        start->on_finish();
    }
}

void OpenTraining::leave() {
    if (chosen() != nullptr && !worker::is_stop_near()) {
        engine_.wait();
        engine_.session().size_notes.on_finished();
        note_exit_later(engine_.session().world.generation, start_->series());
        lifecycle_.on_leave();
        apply_effects();
    }
}

void OpenTraining::apply_effects() {
    if (TrainingLead* const lead = chosen() != nullptr ? chosen()->lead() : nullptr) {
        for (const UserLine& line : lifecycle_.take_lines()) {
            tell_of_snapshots(line.level, line.message);
        }
        lead->save();
    }
}

}  // namespace ddl::state
