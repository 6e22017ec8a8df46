#include "sim/lifecycle_history.hpp"

#include <array>

#include "base/concat.hpp"
#include "state/training/launch_facts.hpp"

namespace ddl::sim {
namespace {

using Mode = state::ResumeMode::Kind;
using std::to_string;

constexpr std::uint64_t kPointsOfCall = 16;  // about so many points at which a kill can come
constexpr std::array kEditNames{"original", "edited comment", "edited settings", "newly named state", "replaced data"};
constexpr std::array kModeNames{"auto", "never", "latest", "999"};

// The wall clock jumps forwards and back, and shows no time twice.
std::string time_text(std::uint64_t event) {
    const std::uint64_t clock = event * 1543 % 2500;
    return concat({"20260314-09", to_string(10 + (clock / 50 % 50)), to_string(10 + (clock % 50))});
}

}  // namespace

TrainingHistory::TrainingHistory(std::uint64_t seed, LifecycleCounts& counts)
    : job_{Dice(seed)}, program_(Program::draw(dice_)), oracle_(program_, job_, counts) {
    job_.print(concat({program_.text(), "; ", cluster_.text()}));
}

void TrainingHistory::play(bool has_faults) {
    submit({dice_.one_in(3) ? Mode::kLatest : Mode::kAuto});
    run_to_end(has_faults);
    if (oracle_.must_chain_end()) {
        submit({Mode::kLatest});
        run_job(Faults::kNone);
        job_.print("the user removes the results, and runs the program again");
        is_second_run_ = true;
        job_.launch.key_as_name.clear();
        results_.clear();
        checkpoints_.clear();
        oracle_.on_second_run();
        submit({Mode::kAuto});
        run_to_end(has_faults);
    }
}

void TrainingHistory::run_to_end(bool has_faults) {
    bool has_succeeded = run_job(has_faults ? Faults::kRandom : Faults::kNone);
    for (std::uint64_t left = dice_.below(5); left > 0 && !has_succeeded; --left) {
        prepare_next_launch();
        has_succeeded = run_job(dice_.one_in(4) ? Faults::kFalseStart : Faults::kRandom);
    }
    if (!has_succeeded) {
        prepare_next_launch();
        has_succeeded = run_job(Faults::kNone);
    }
    if (!has_succeeded && !is_second_run_) {
        follow_remedy();
        has_succeeded = run_job(Faults::kNone);
    }
    for (const Mode advice : {Mode::kLatest, Mode::kNever}) {  // after a refusal
        if (!has_succeeded && (advice == Mode::kNever || !is_second_run_)) {
            submit({advice});
            has_succeeded = run_job(Faults::kNone);
        }
    }
    oracle_.on_program_end(has_succeeded && results_.size() == program_.calls.size());
}

void TrainingHistory::submit(state::ResumeMode mode) {
    job_.launch.mode = mode;
    job_.launch.job = 4700 + job_.launch.id;
    job_.launch.requeues = 0;
}

// Under --resume=latest, a second run would rightly end at once.
void TrainingHistory::prepare_next_launch() {
    Launch& launch = job_.launch;
    if (is_second_run_) {
        dice_.one_in(3) ? static_cast<void>(++launch.requeues) : submit({Mode::kAuto});
        return;
    }
    if (!refusal_.empty() && dice_.one_in(2)) {
        follow_remedy();
        return;
    }
    if (launch.edit != Edit::kNone && dice_.one_in(2)) {
        launch.edit = Edit::kNone;
    } else if (dice_.one_in(5)) {
        launch.edit = dice_.one_of({Edit::kComment, Edit::kSettings, Edit::kNewState, Edit::kData});
        launch.edit = launch.edit == Edit::kData && !program_.is_data_visible ? Edit::kNone : launch.edit;
    }
    if (dice_.one_in(3)) {
        ++launch.requeues;
    } else if (dice_.one_in(8)) {
        submit({dice_.one_of({Mode::kNever, Mode::kStep}), 999});
    } else {
        submit({dice_.one_of({Mode::kAuto, Mode::kLatest})});
        if (dice_.one_in(6) && !program_.has_launch_per_call()) {
            launch.key_as_name = oracle_.name_of_last_training();
        }
    }
}

// Launches again with the flags that the refusal has offered for continuing the training.
void TrainingHistory::follow_remedy() {
    const std::size_t end = refusal_.find(" to continue it");
    const std::size_t begin = refusal_.rfind("pass --", end);
    const std::string flags = end != std::string::npos ? refusal_.substr(begin, end - begin) + " " : "";
    submit({flags.contains("--resume=") || job_.launch.mode.kind == Mode::kLatest ? Mode::kLatest : Mode::kAuto});
    const std::size_t name = flags.find("training-");
    if (flags.empty() || program_.has_launch_per_call()) {
        return;
    }
    if (name != std::string::npos) {
        job_.launch.key_as_name = flags.substr(name, flags.find(' ', name) - name);
    }
    oracle_.on_remedy_followed();
}

bool TrainingHistory::run_job(Faults faults) {
    const std::size_t launches = program_.has_launch_per_call() ? program_.calls.size() : 1;
    const std::size_t faulty = dice_.below(launches);
    const bool keeps_nodes = oracle_.must_chain_end();
    for (std::size_t& part = job_.launch.part = 0; part < launches; ++part) {
        if (keeps_nodes) {
            cluster_.keep_last_nodes();
        }
        if (!run_launch(part >= faulty ? faults : Faults::kNone)) {
            return false;
        }
    }
    return true;
}

void TrainingHistory::begin_launch() {
    Launch& launch = job_.launch;
    launch.id = wire::LaunchId{launch.id + 1};
    launch.time = time_text(++job_.clock);
    const std::array<std::string, 4> run_names{"base", launch.time, "job" + to_string(launch.job),
                                               "brave-otter-" + to_string(launch.id)};
    launch.arguments = {"train.py", "--run_name", run_names.at(static_cast<std::size_t>(program_.run_name))};
    if (program_.folder == Program::Folder::kTimeOfLaunch) {
        launch.arguments.push_back("--output_dir=out/" + launch.time);
    }
    refusal_.clear();
    job_.warnings.clear();
    job_.generation = 0;
    job_.print(concat({"job ", to_string(launch.job), launch.requeues > 0 ? ", requeued" : "",
                       ", --resume=", kModeNames.at(static_cast<std::size_t>(launch.mode.kind)),
                       launch.key_as_name.empty() ? "" : ", --name=", launch.key_as_name, ", ",
                       kEditNames.at(static_cast<std::size_t>(launch.edit))}));
    cluster_.begin_launch();
    oracle_.on_launch();
}

bool TrainingHistory::run_launch(Faults faults) {
    begin_launch();
    bool has_succeeded = false;
    bool waits_for_nodes = false;
    for (bool goes_on = true; std::exchange(goes_on, false);) {
        cluster_.begin_round(faults != Faults::kNone && !waits_for_nodes);
        begin_round(faults);
        try {
            run_program();
            has_succeeded = true;
        } catch (const Killed&) {
            goes_on = faults == Faults::kRandom && !dice_.one_in(3);
            cluster_.on_failure(goes_on);
        } catch (const Stopped& stop) {
            goes_on = on_stopped(stop);
        } catch (const Refused& refusal) {
            job_.print("    refused: " + refusal.error);
            refusal_ = refusal.error;
            oracle_.on_refusal(refusal, cluster_.are_nodes_missing());
            goes_on = waits_for_nodes = refusal.waits_for_nodes && cluster_.are_nodes_missing();
        }
    }
    cluster_.end_launch(has_succeeded);
    oracle_.on_launch_end();
    return has_succeeded;
}

bool TrainingHistory::on_stopped(const Stopped& stop) {
    const bool goes_on = cluster_.stop_or_drain(stop.place);
    oracle_.on_stopped(stop);
    return goes_on;
}

void TrainingHistory::begin_round(Faults faults) {
    time_of_round_ = time_text(++job_.clock);
    job_.points_until_kill = steps_until_stop_ = std::nullopt;
    const std::size_t calls = program_.has_launch_per_call() ? 1 : 1 + dice_.below(program_.calls.size());
    if (faults == Faults::kFalseStart) {
        job_.points_until_kill = dice_.below(4);
    } else if (faults == Faults::kRandom && dice_.one_in(4)) {
        steps_until_stop_ = dice_.below(calls * kStepsOfTraining);
    } else if (faults == Faults::kRandom) {
        job_.points_until_kill = dice_.below(calls * kPointsOfCall);
    }
    oracle_.on_round();
}

void TrainingHistory::run_program() {
    std::size_t earlier_calls = 0;
    for (std::size_t index = 0; index < program_.calls.size(); ++index) {
        const bool is_of_other_launch = program_.has_launch_per_call() && index != job_.launch.part;
        if (is_of_other_launch || (program_.skips_finished_calls && results_.contains(index))) {
            continue;
        }
        const Task task{index, program_.shape == Program::Shape::kSearch ? dice_.word() : 0};
        const bool has_own_process = program_.processes != Program::Processes::kOne;
        if (!run_call(task, fresh_weights(index, has_own_process ? 0 : earlier_calls++)) && !has_own_process) {
            return;
        }
        job_.pass("between calls");
        cluster_.admit_some_survivors();
    }
}

Weights TrainingHistory::fresh_weights(std::size_t index, std::size_t earlier_calls) {
    if (program_.shape == Program::Shape::kStages && results_.contains(index - 1)) {
        return {results_[index - 1].seed, results_[index - 1].digest};
    }
    const std::array<std::uint64_t, 4> seeds{0, index, earlier_calls, dice_.word()};
    return {seeds.at(static_cast<std::size_t>(program_.seeding))};
}

state::ChoiceRequest TrainingHistory::request_for(const Task& task, const Weights& weights) const {
    const Launch& launch = job_.launch;
    const std::string part = to_string(task.index);
    state::Description description{.declared_name = launch.key_as_name,
                                   .arguments = launch.arguments,
                                   .job = to_string(launch.job),
                                   .job_step = program_.has_step_ids ? to_string(launch.part) : "",
                                   .requeues = launch.requeues};
    if (program_.has_declared_name && launch.key_as_name.empty()) {
        description.declared_name = "experiment-" + to_string(launch.part);
    }
    if (program_.has_identity) {
        description.named_by = state::NamedBy::kIdentity;
        description.identity = concat({part, "-", to_string(task.draw)});
    } else {
        description.named_by = state::NamedBy::kCommand;
        const Edit source = launch.edit == Edit::kData ? Edit::kNone : launch.edit;
        description.files = {{.path = "train.py", .digest = kEditNames.at(static_cast<std::size_t>(source))}};
    }
    if (program_.processes == Program::Processes::kCommands || program_.has_launch_per_call()) {
        description.arguments.push_back("--part=" + part);
    }
    const std::array<std::string, 4> folders{"all", "part" + part, launch.time, time_of_round_};
    const std::string directory = "/out/" + folders.at(static_cast<std::size_t>(program_.folder));
    state::ChoiceRequest request{.description = description, .directory = directory, .mode = launch.mode};
    request.profile = state::profile_of_call(
        {.is_byte_interface = false, .opening = program_.opening_state(task, weights, launch.edit, job_.hosts.size())},
        request, {.directory = directory, .world_size = static_cast<int>(job_.hosts.size())});
    request.with_digests = std::identity();
    request.names_a_path = [](const std::string&) {
        return false;
    };
    return request;
}

bool TrainingHistory::run_call(const Task& task, const Weights& fresh) {
    Weights weights = checkpoints_.contains(task) ? checkpoints_[task] : fresh;
    const Weights without_snapshots = weights;
    job_.print(concat({"    call ", to_string(task.index), weights.step > 0 ? " with its checkpoint" : ""}));
    const state::ChoiceRequest request = request_for(task, weights);
    job_.warnings_before_call = job_.warnings.size();
    OpenCall call(job_, request);
    if (!call.choose()) {
        return false;
    }
    oracle_.on_choice({task, request, call.place(), nullptr, 0});
    const wire::SnapshotId chosen = call.resume(weights.step);
    const SnapshotContent snapshot = chosen ? job_.contents.at(chosen) : SnapshotContent();
    const state::Lifecycle::Start start = call.lifecycle().start({.is_last = snapshot.is_last});
    if (start.loads) {
        if (job_.launch.edit == Edit::kNewState && snapshot.edit != Edit::kNewState && !start.allows_new_state) {
            throw Refused{"the snapshot lacks named state"};
        }
        weights = snapshot.weights;
    }
    job_.print(concat({"      starts ", wire::training_name(call.place().second), " at step ", to_string(weights.step),
                       start.loads ? " of call " + to_string(snapshot.task.index) : ""}));
    oracle_.on_start({task, request, call.place(), start.loads ? &snapshot : nullptr, weights.step});
    job_.pass("after the resume");
    train(call, task, weights);
    job_.pass("before the result is saved");
    oracle_.on_result(task, weights, without_snapshots);
    call.close();
    results_[task.index] = weights;
    if (program_.calls[task.index].ending == Program::Ending::kCallback &&
        program_.processes != Program::Processes::kOne) {
        call.exit_after_leave();
    }
    return true;
}

void TrainingHistory::train(OpenCall& call, const Task& task, Weights& weights) {
    const Program::Call& plan = program_.calls[task.index];
    state::Lifecycle& lifecycle = call.lifecycle();
    while (!lifecycle.is_finished() && weights.step < plan.steps()) {
        weights.train(task);
        oracle_.on_step();
        if (program_.has_own_checkpoints && weights.step % 2 == 0) {
            checkpoints_[task] = weights;
        }
        job_.pass("after a step");
        const bool is_before_stop = steps_until_stop_ && (*steps_until_stop_)-- == 0;
        if (is_before_stop || dice_.one_in(2)) {
            if (is_before_stop) {
                cluster_.give_notice();
            }
            take_snapshot(call, {task, weights, job_.launch.edit});
            if (lifecycle.stops_after_snapshot(is_before_stop)) {
                throw Stopped{call.place(), weights.step};
            }
        }
    }
    if (plan.finishes()) {
        if (lifecycle.wants_last_snapshot()) {
            take_snapshot(call, {task, weights, job_.launch.edit, true});
            job_.pass("after the last snapshot");
        }
        oracle_.on_finish_begun(call.place());
        call.finish();
        oracle_.on_finish(call.place());
    } else if (plan.ending == Program::Ending::kCallback) {
        call.leave();
    }
}

void TrainingHistory::take_snapshot(OpenCall& call, const SnapshotContent& content) {
    oracle_.on_snapshot_begun();
    call.begin_snapshot();
    call.commit_snapshot(content);
    job_.print("      snapshot " + to_string(content.weights.step));
}

}  // namespace ddl::sim
