#include "state/training/open_training.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <functional>
#include <stdexcept>
#include <utility>

#include "ddlaunch/collectives.hpp"
#include "state/check/folder_probe.hpp"
#include "state/training/read_only_start.hpp"
#include "worker/planned_stop.hpp"

namespace ddl::state {
namespace {

// Adds the program's arguments, files, variables and data to this run's setup. A file without a digest matches no
// other.
void describe_program(const ChoiceRequest& call, const std::vector<SourceFile>& files, SnapshotNotes& notes) {
    const auto add = [&notes](const std::string& name, const std::string& value) {
        notes.describe(setup_item(SetupPart::kProgram, name, value));
    };
    add("arguments", command_text(call.description.arguments));
    for (const SourceFile& file : files) {
        const std::string& digest = file.tokens.empty() ? file.digest : file.tokens;
        add("file " + file.path, digest.empty() ? std::to_string(random_word()) : digest);
    }
    if (const OpeningState& state = call.profile.opening; state.data != 0) {
        notes.describe(data_item("length", state.length));
        notes.describe(setup_item(SetupPart::kDataSample, "data", std::to_string(state.data)));
    }
    for (const Variable& variable : call.origin.variables) {
        add("variable " + variable.name, std::to_string(variable.value_digest));
    }
}

// Only the first nodes look for the mark, to spare a shared file system.
bool is_marked_as_last_finite(const SnapshotSession& session, const wire::SnapshotId& id) {
    const std::string mark = session.agent.directory() + "/" + wire::last_finite_mark_name(id);
    return is_first_on_node(session.world) && session.world.node < 2 && ::access(mark.c_str(), F_OK) == 0;
}

}  // namespace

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
        start_.emplace(engine_.session(), program_, resume_store_, limit);
    }
    return chosen();
}

TrainingStart* OpenTraining::chosen() {
    return start_ && !engine_.is_in_forked_child() ? &*start_ : nullptr;
}

TrainingLead* OpenTraining::lead() {
    return chosen() != nullptr ? start_->lead() : nullptr;
}

std::unique_ptr<LoadedSnapshot> OpenTraining::resume(std::uint64_t at_least, ddlaunch::Store::Timeout timeout) {
    if (engine_.has_resumed()) {
        throw std::invalid_argument("snapshots: resume() has been called already");
    }
    program_.has_loaded_checkpoint = program_.has_loaded_checkpoint || at_least > 0 || checkpoint_step_ > 0;
    choose(timeout);
    if (!start_) {
        auto snapshot = start_read_only(engine_);
        lifecycle_.on_read_only_start(snapshot != nullptr);
        return snapshot;
    }
    if (start_->is_finished()) {
        std::exit(EXIT_SUCCESS);
    }
    if (is_first_on_node(engine_.session().world)) {
        refuse_unwritable_folder(engine_.session().agent.directory());
    }
    ResumeRules rules{engine_.session().agent.directory(), at_least};
    rules.checkpoint_step = checkpoint_step_;
    rules.has_own_checkpoint = program_.has_loaded_checkpoint;
    if (lead() != nullptr) {
        lead()->tracker().restrict(rules);
    }
    const WaitLimit limit = engine_.limit_of(timeout);
    Resumed resumed = engine_.fetch(start_->series(), std::move(rules), resume_store_, limit);
    start_->commit(resumed.task, resume_store_);
    const wire::SnapshotId found = resumed.task.chosen;
    const wire::SnapshotId next = resumed.task.next;
    const auto judge = std::make_shared<WeightJudge>(engine_.session(), found);
    if (engine_.session().uses_pieces) {
        engine_.session().judge = std::bind_front(&WeightJudge::judge, judge);
        engine_.session().on_finite_commit = std::bind_front(&WeightJudge::on_commit, judge);
    }
    auto snapshot = engine_.start(std::move(resumed), std::exchange(resume_store_, std::nullopt), limit);
    if (engine_.session().uses_pieces) {
        weights_.emplace(judge, found, engine_.exchange_for("weights", limit), engine_.session().world.world_size);
        prepare_check(found, next);
    }
    if (!settle_resume(found) && snapshot) {
        snapshot.reset();
        engine_.mark_loaded();
    }
    return snapshot;
}

void OpenTraining::prepare_check(const wire::SnapshotId& found, const wire::SnapshotId& next) {
    if (lead() != nullptr) {
        const ChoiceRequest& call = lead()->tracker().request();
        const bool has_identity = call.description.named_by == NamedBy::kIdentity;
        describe_program(call, has_identity ? start_->launched().files() : call.description.files, check_.notes());
    }
    check_.notes().share_setup();
    if (found) {
        check_.on_snapshot_found(found);
    }
    const bool names_step = parse_resume_mode(resume_flag_of_launch()).kind == ResumeMode::Kind::kStep;
    guard_.on_resumed(
        {start_->series(), found, next.run, start_->is_resume_explicit(), is_launch_strict(), names_step});
}

// Tells the Lifecycle what the resume has found, and returns whether the snapshot wins over the program's checkpoint.
// The ranks pool their notes, since some may have lost theirs.
bool OpenTraining::settle_resume(const wire::SnapshotId& found) {
    Lifecycle::Resume resume{static_cast<bool>(found), start_->is_resume_explicit(), is_in_process_};
    std::uint64_t checkpoint_lead = 0;
    if (found && engine_.session().uses_pieces) {
        const StepsNote& steps = check_.notes().found_steps();
        const bool is_ahead = engine_.session().world.rank == 0 && checkpoint_step_ > found.step;
        const std::array<std::uint64_t, 4> own{is_ahead ? checkpoint_step_ - found.step : 0, steps.interval,
                                               steps.has_own_position ? 0U : steps.steps_made,
                                               is_marked_as_last_finite(engine_.session(), found)};
        const auto [ahead, interval, steps_with_our_position, is_last_finite] =
            ddlaunch::all_reduce(own, ddlaunch::Reduction::kMax);
        checkpoint_lead = std::min<std::uint64_t>(ahead, INT64_MAX);
        // The checkpoints after the last finite snapshot hold the weights that went wrong, so none of them wins.
        has_found_last_finite_ = is_last_finite != 0;
        const std::uint64_t tolerated = has_found_last_finite_ ? UINT64_MAX : interval;
        // A loop that takes its position from its own checkpoint would skip steps after an older snapshot.
        resume.interval = steps_with_our_position > 0 ? tolerated : 0;
    }
    lifecycle_.on_resumed(resume);
    return !lifecycle_.prefer_checkpoint(static_cast<std::int64_t>(checkpoint_lead));
}

Lifecycle::Start OpenTraining::start(const Lifecycle::SnapshotFacts& snapshot) {
    const Lifecycle::Start order = lifecycle_.start(snapshot);
    if (order.loads && start_) {
        check_.notes().on_loaded();
    }
    if (order.prefers_checkpoint && lead() != nullptr) {
        tell_of_snapshots(LogLevel::kInfo,
                          "continuing from the program's own checkpoint, which is newer than the snapshot");
    }
    return order;
}

void OpenTraining::on_step() {
    if (lifecycle_.on_step() && chosen() != nullptr) {
        guard_.on_step_after_finish();
    }
}

bool OpenTraining::on_step_done(std::uint64_t step) {
    check_.notes().on_step(step);
    if (start_) {
        start_->report_new_outputs();
    }
    return weights_ && weights_->on_step(step) && !engine_.is_in_forked_child();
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
    guard_.conclude([this](const Verdict& verdict) { report(verdict); });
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
    if (lead() != nullptr) {
        start_->report_check(verdict.kind, verdict.level, verdict.message);
    }
}

void OpenTraining::begin(std::uint64_t step) {
    must_repeat_snapshot_ = false;
    engine_.begin(step, [this, step] {
        if (TrainingStart* const start = chosen(); start != nullptr) {
            start->on_snapshot_begun(step);
        }
        check_.on_snapshot_begun(step);
        guard_.on_snapshot_begun(step);
        if (weights_) {
            weights_->on_snapshot_begun(step);
        }
    });
}

void OpenTraining::done() {
    const bool has_shared_replicas = weights_ && !weights_->are_apart();
    const bool is_before_stop = engine_.done();
    must_repeat_snapshot_ =
        has_shared_replicas && (is_before_stop || weights_->has_ended()) && !engine_.wait() && weights_->are_apart();
    if (must_repeat_snapshot_) {
        return;
    }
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
    if (TrainingStart* const start = chosen()) {
        start->on_finish();
    }
}

void OpenTraining::leave() {
    if (chosen() != nullptr && !worker::is_stop_near()) {
        engine_.wait();
        engine_.session().size_notes.on_finished();
        note_exit_later(engine_.session().world.generation, start_->series());
        if (lead() != nullptr && !lifecycle_.is_finished()) {
            lead()->tracker().on_leave();
            lead()->save();
        }
    }
}

}  // namespace ddl::state
