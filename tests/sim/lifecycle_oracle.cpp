#include "sim/lifecycle_oracle.hpp"

#include <algorithm>

namespace ddl::sim {
namespace {

using Mode = state::ResumeMode::Kind;

void require(bool is_kept, const char* otherwise) {
    if (!is_kept) {
        throw BrokenPromise(otherwise);
    }
}

bool has_same_settings(const state::OpeningState& one, const state::OpeningState& other) {
    return one.shapes == other.shapes && one.optimizer == other.optimizer;
}

// A program that has written to its weights may have loaded its own checkpoint, so its seed does not repeat them.
bool has_same_opening_state(const state::OpeningState& one, const state::OpeningState& other, bool is_resized) {
    const bool are_weights_repeatable = one.weights_seed != 0 && one.writes == other.writes && !is_resized;
    return has_same_settings(one, other) && one.data == other.data && one.weights_seed == other.weights_seed &&
           (!are_weights_repeatable || one.weights == other.weights);
}

}  // namespace

std::string LifecycleOracle::name_of_last_training() const {
    return trainings_.contains(last_opened_) ? wire::training_name(last_opened_.second) : "";
}

void LifecycleOracle::on_remedy_followed() {
    ++counts_.remedies;
    launch_with_remedy_ = wire::LaunchId{job_.launch.id + 1};
}

bool LifecycleOracle::has_warned(std::string_view words) const {
    return std::ranges::any_of(job_.warnings, [words](const auto& line) { return line.find(words) != line.npos; });
}

bool LifecycleOracle::has_call_warned_of(const std::string& directory) const {
    return std::any_of(job_.warnings.begin() + static_cast<std::ptrdiff_t>(job_.warnings_before_call),
                       job_.warnings.end(),
                       [&directory](const auto& line) { return line.find(directory) != line.npos; });
}

std::string LifecycleOracle::all_records() const {
    std::string text;
    for (const auto& [host, disk] : job_.disks) {
        for (const auto& [place, files] : disk) {
            text += files.record + files.finished_record;
        }
    }
    return text;
}

bool LifecycleOracle::is_any_record_absent() const {
    const auto is_on_present_node = [this](const Place& place, const Files& wanted) {
        return std::ranges::any_of(job_.present, [this, &place, &wanted](std::size_t host) {
            const Files& files = job_.disk_of(host)[place];
            return files.record == wanted.record && files.finished_record == wanted.finished_record;
        });
    };
    for (const auto& [host, disk] : job_.disks) {
        for (const auto& [place, files] : disk) {
            if (files.has_record() && !is_on_present_node(place, files)) {
                return true;
            }
        }
    }
    return false;
}

bool LifecycleOracle::is_any_training_unseen() const {
    return std::ranges::any_of(trainings_before_, [this](const auto& training) {
        return std::ranges::none_of(job_.present, [this, &training](std::size_t host) {
            return job_.disk_of(host)[training.first].has_record();
        });
    });
}

bool LifecycleOracle::has_record_without_snapshot() const {
    return std::ranges::any_of(job_.disks, [this](const auto& disk) {
        return std::ranges::any_of(disk.second, [this](const auto& entry) {
            return !entry.second.record.empty() && parts_on_all_disks(entry.first).empty();
        });
    });
}

void LifecycleOracle::on_launch() {
    ++counts_.launches;
    std::erase_if(trainings_, [this](const auto& training) {
        return std::ranges::all_of(job_.disks,
                                   [&training](auto& disk) { return !disk.second[training.first].has_record(); });
    });
    trainings_before_ = trainings_;
    records_before_ = all_records();
    opened_in_launch_.clear();
    has_progress_ = has_trained_ = false;
    was_edited_ |= job_.launch.edit != Edit::kNone;
    has_launch_changed_ |= was_edited_ || job_.launch.mode.kind == Mode::kNever || !job_.launch.key_as_name.empty() ||
                           program_.run_name != Program::RunName::kNone || program_.has_time_in_folder();
}

void LifecycleOracle::on_round() {
    ++counts_.rounds;
    opened_.clear();
    has_missed_record_ |= is_any_record_absent();
    has_missed_training_ |= is_any_training_unseen();
}

void LifecycleOracle::on_launch_end() {
    const bool has_changed_records = all_records() != records_before_;
    // A change that --resume=latest has accepted is recorded at once.
    require(has_progress_ || !has_changed_records || job_.launch.mode.kind == Mode::kLatest,
            "a launch without a snapshot has changed a record");
    if (!has_changed_records) {
        trainings_ = trainings_before_;
    }
    check_disks();
}

void LifecycleOracle::check_disks() {
    for (const auto& [host, disk] : job_.disks) {
        for (const auto& [place, files] : disk) {
            if (!files.finished_record.empty()) {
                finished_.try_emplace(place, Success{job_.launch.id}).first->second.witnesses.insert(host);
            }
        }
    }
    for (const auto& [place, training] : trainings_) {
        const std::uint64_t step = furthest_whole_step(parts_on_all_disks(place));
        require(step >= std::exchange(steps_on_disk_[place], step) || finished_.contains(place),
                "the furthest snapshot of an unfinished training is deleted");
    }
}

void LifecycleOracle::on_stopped(const Stopped& stop) {
    ++counts_.planned_stops;
    const Parts parts = job_.present.empty() ? parts_on_all_disks(stop.place) : parts_on(job_.present, stop.place);
    require(furthest_whole_step(parts) >= stop.step, "a planned stop loses its last step");
}

void LifecycleOracle::on_second_run() {
    ++counts_.second_runs;
    must_chain_end_ = false;
    for (auto& [place, training] : trainings_) {
        training.is_given_up = true;
    }
    std::erase_if(trainings_, [this](const auto& training) { return finished_.contains(training.first); });
}

void LifecycleOracle::on_refusal(const Refused& refusal, bool are_nodes_missing) {
    ++counts_.refusals;
    const Launch& launch = job_.launch;
    const auto is_about = [&refusal](std::string_view words) {
        return refusal.error.find(words) != std::string::npos;
    };
    const auto differs = [this, &launch, &is_about](const auto& entry) {
        const auto& [place, training] = entry;
        const bool is_edited = training.edits != std::set{launch.edit};
        const bool is_rescaled = program_.scales_settings && training.sizes != std::set{job_.hosts.size()};
        const bool is_renamed = launch.mode.kind == Mode::kLatest &&
                                (program_.run_name != Program::RunName::kNone || program_.has_launch_per_call() ||
                                 program_.processes == Program::Processes::kCommands);
        return (is_about(place.first) || is_about("lacks named state")) &&
               (is_edited || is_rescaled || is_renamed || program_.has_unsteady_weights() ||
                (training.has_begun_to_finish && is_about("made its last step")) ||
                program_.shape == Program::Shape::kSearch);
    };
    const bool may_differ = excuse_ || std::ranges::any_of(trainings_, differs) ||
                            !std::ranges::all_of(program_.calls, &Program::Call::finishes);
    // Two launches on separate disks have each given the key to their first training.
    const bool has_two_starts = has_missed_training_ && program_.calls.size() > 1 && is_about("move one away");
    const bool lacks_parts = (job_.has_lost_parts || job_.has_disk_per_node) && is_about("complete");
    require(has_two_starts || lacks_parts || (are_nodes_missing && job_.has_disk_per_node) ||
                launch.mode.kind == Mode::kStep || may_differ || has_missed_record_,
            "a launch is refused without need");
    // The last steps of a training that the program had left are repeated, and do not count.
    require(!has_trained_ || !is_about("has an unfinished training") ||
                !std::ranges::all_of(program_.calls, &Program::Call::finishes),
            "a launch is refused after it has trained");
    require(launch.mode.kind != Mode::kLatest || !is_about("pass --resume=latest to continue it"),
            "--resume=latest is told to pass itself");
    // A search draws other settings at each launch, and a script may derive them from the number of nodes.
    require(launch.id != launch_with_remedy_ || !is_about("has an unfinished training") || has_missed_record_ ||
                program_.shape == Program::Shape::kSearch || program_.scales_settings || excuse_,
            "the remedy of a refusal is refused");
}

LifecycleOracle::Observation LifecycleOracle::observation_of(const Start& start) const {
    return {start.request.directory, start.request.description, start.request.profile.opening, job_.hosts.size()};
}

void LifecycleOracle::on_choice(const Start& start) {
    if (trainings_.contains(start.place) && job_.launch.mode.kind == Mode::kLatest) {
        trainings_[start.place].edits.insert(job_.launch.edit);  // The record may get the edit before the first step.
        trainings_[start.place].sizes.insert(job_.hosts.size());
    }
    if (trainings_.contains(start.place)) {
        chosen_by_[start.place].push_back(observation_of(start));
    }
    if (const auto finished = finished_.find(start.place); finished != finished_.end() && job_.has_disk_per_node) {
        const auto is_present = std::bind_front(&TrainingJob::is_present, &job_);
        finished->second.was_unseen |= std::ranges::none_of(finished->second.witnesses, is_present);
        has_missed_end_ |= finished->second.was_unseen;
    }
}

void LifecycleOracle::on_start(const Start& start) {
    require(!opened_.contains(start.place), "two calls of one round share a training");
    check_equal_calls(start);
    check_finished_is_not_loaded(start);
    if (start.loaded != nullptr && trainings_.contains(start.place)) {
        check_loaded(start);
    }
    if (has_call_warned_of(start.place.first)) {
        announced_starts_.insert(start.place);
    }
    if (!excuse_) {
        check_nothing_is_passed_over(start);
    }
    for (auto& [place, other] : trainings_) {
        other.is_given_up |= job_.launch.mode.kind == Mode::kNever && other.launch.job != job_.launch.job &&
                             (!program_.has_launch_per_call() || other.task.index == start.task.index);
    }
    Training& training = trainings_[start.place];
    training.is_given_up |= training.launch.id != 0 && training.task != start.task;
    training.start_step = start.step;
    training.task = start.task;
    training.launch = job_.launch;
    training.calls.push_back(observation_of(start));
    training.edits.insert(job_.launch.edit);
    training.sizes.insert(job_.hosts.size());
    opened_.insert(start.place);
    opened_in_launch_.insert(start.place);
    last_opened_ = start.place;
}

void LifecycleOracle::check_equal_calls(const Start& start) {
    const bool has_equal = !program_.has_identity && std::ranges::any_of(opened_, [this, &start](const Place& place) {
        const Observation& other = trainings_.at(place).calls.back();
        return other.opening == start.request.profile.opening && other.directory == start.request.directory &&
               other.description.arguments == start.request.description.arguments;
    });
    require(!has_equal || has_warned("they look alike") || job_.launch.id > 1, "equal trainings get no warning");
    if (job_.launch.id == 1 && job_.generation == 1) {
        require(start.loaded == nullptr, "a snapshot is loaded before any fault");
        require(job_.warnings.empty() || !is_told_apart(start.task) || has_warned("they look alike"),
                "a warning comes before any fault");
    }
}

// ---- a call gets only its own state

void LifecycleOracle::check_finished_is_not_loaded(const Start& start) {
    const auto finished = finished_.find(start.place);
    if (excuse_ || start.loaded == nullptr || finished == finished_.end() ||
        start.loaded->launch > finished->second.launch) {
        return;
    }
    require(finished->second.was_unseen, "a call loads the parts of a finished training");
    counts_.unseen_ends += std::exchange(is_counted_, true) ? 0U : 1U;
}

void LifecycleOracle::check_loaded(const Start& start) {
    const Training& training = trainings_.at(start.place);
    const Edit edit = job_.launch.edit;
    const bool is_unchanged = training.edits.contains(edit) || start.loaded->edit == edit;
    const bool is_hidden_by_identity =
        program_.has_identity && std::ranges::any_of(training.calls, [&](auto& call) {
            return call.world_size != job_.hosts.size() ||
                   has_same_opening_state(call.opening, start.request.profile.opening, false);
        });
    require(is_unchanged || is_hidden_by_identity || job_.launch.mode.is_explicit() || is_requeue_of(training),
            "a changed program continues unasked");
    if (start.loaded->task == start.task || training.task == start.task) {
        return;
    }
    std::set<Excuse> excuses;
    // The last call that has chosen the training is this one.
    std::vector<Observation> calls = chosen_by_[start.place];
    calls.pop_back();
    calls.append_range(training.calls);
    for (const Observation& earlier : calls) {
        if (const std::optional<Excuse> excuse = excuse_for(start, earlier)) {
            excuses.insert(*excuse);
        }
    }
    require(!excuses.empty() && !program_.has_identity, "a call gets another training's state");
    excuse_ = excuse_.value_or(*excuses.begin());
}

// `earlier` is a call that has opened the same training.
std::optional<Excuse> LifecycleOracle::excuse_for(const Start& start, const Observation& earlier) const {
    const Training& training = trainings_.at(start.place);
    const Launch& launch = job_.launch;
    const state::OpeningState& opening = start.request.profile.opening;
    const bool is_resized = earlier.world_size != job_.hosts.size();
    const bool is_equal = has_same_opening_state(earlier.opening, opening, is_resized);
    if (is_equal && earlier.directory == start.request.directory && has_name_of(start, training)) {
        return earlier.opening == opening ? Excuse::kAllEqual : Excuse::kUnrepeatableWeights;
    }
    if (opened_in_launch_.contains(start.place)) {
        const bool is_only = opened_in_launch_.size() == 1 && !training.has_finished;
        if (is_only && (is_resized || has_same_settings(earlier.opening, opening))) {
            return Excuse::kOnlyTraining;
        }
        return is_equal ? std::optional(Excuse::kRestart) : std::nullopt;
    }
    if (is_resized && opened_in_launch_.empty() && earlier.opening.data == opening.data &&
        has_name_of(start, training)) {
        return Excuse::kOnlyTraining;
    }
    // Without step ids, a launch looks like an earlier one of its batch script that no longer trains, or whose
    // record is the only one in reach.
    const bool is_other_launch = training.launch.part != launch.part &&
                                 (program_.has_step_ids || (!program_.skips_finished_calls && !has_missed_training_ &&
                                                            program_.calls[training.task.index].finishes()));
    if (is_requeue_of(training) && !is_other_launch && (is_equal || has_name_of(start, training))) {
        return Excuse::kRequeue;
    }
    const bool is_asked =
        (launch.mode.is_explicit() && has_name_of(start, training)) || (is_equal && !launch.key_as_name.empty());
    return is_asked ? std::optional(Excuse::kResumeFlag) : std::nullopt;
}

bool LifecycleOracle::has_name_of(const Start& start, const Training& training) const {
    const state::Description& now = start.request.description;
    const state::Description& earlier = training.calls.back().description;
    const std::string& name = training.calls.front().description.declared_name;
    const bool ignores_job = program_.run_name == Program::RunName::kJob && job_.launch.mode.is_explicit() &&
                             (program_.has_one_command() || training.task.index == start.task.index);
    const bool is_named_by_key = std::ranges::any_of(trainings_, [&](const auto& other) {
        return wire::training_name(other.first.second) == now.declared_name &&
               (&other.second == &training || other.second.calls.back().description.arguments == earlier.arguments);
    });
    return is_named_by_key || (name == now.declared_name && (!name.empty() || program_.has_identity || ignores_job ||
                                                             earlier.arguments == now.arguments));
}

// Whatever follows from an excused state, such as later stages, is excused too.
void LifecycleOracle::on_result(const Task& task, const Weights& result, Weights without_snapshots) {
    ++counts_.results;
    while (without_snapshots.step < program_.calls[task.index].steps()) {
        without_snapshots.train(task);
    }
    if (result.digest != without_snapshots.digest && !std::exchange(is_counted_, true)) {
        require(excuse_.has_value(), "a result is wrong");
        ++counts_.excused.at(static_cast<std::size_t>(*excuse_));
    }
}

// ---- good state is not passed over

Parts LifecycleOracle::parts_on_all_disks(const Place& place) const {
    Parts parts;
    for (const auto& [host, disk] : job_.disks) {
        if (const auto files = disk.find(place); files != disk.end()) {
            parts.merge(Parts(files->second.parts));
        }
    }
    return parts;
}

Parts LifecycleOracle::parts_on(const Hosts& hosts, const Place& place) const {
    Parts parts;
    for (const std::size_t host : hosts) {
        parts.merge(Parts(job_.disk_of(host)[place].parts));
        parts.merge(Parts(job_.agents.at(host).held[place]));
    }
    return parts;
}

bool LifecycleOracle::is_whole(const wire::SnapshotId& id, const Parts& parts) const {
    const auto count = static_cast<std::uint64_t>(std::ranges::count(parts, id, &wire::PartName::snapshot));
    return count == (job_.is_sharded ? id.world_size : 1);
}

std::uint64_t LifecycleOracle::furthest_whole_step(const Parts& parts) const {
    std::uint64_t step = 0;
    for (const wire::PartName& part : parts) {
        step = is_whole(part.snapshot, parts) ? std::max(step, part.snapshot.step) : step;
    }
    return step;
}

LifecycleOracle::Reach LifecycleOracle::reach_of(const Place& place) const {
    Reach reach{furthest_whole_step(parts_on(job_.present, place))};
    const Parts written = parts_on_all_disks(place);
    for (const std::size_t host : job_.hosts) {
        for (const auto& [id, index] : job_.disk_of(host)[place].parts) {
            // The ranks cannot know that a training's first snapshot has ever been whole.
            const bool is_first = std::ranges::none_of(job_.contents, [&id = id](const auto& other) {
                return other.first.lineage == id.lineage && other.first < id;
            });
            if (id.world_size > job_.hosts.size() && !is_first && is_whole(id, written)) {
                reach.partial = std::max(reach.partial, id.step);
            }
        }
    }
    return reach;
}

bool LifecycleOracle::is_requeue_of(const Training& training) const {
    return training.launch.job == job_.launch.job;
}

bool LifecycleOracle::is_told_apart(const Task& task) const {
    for (std::size_t index = 0; index < program_.calls.size(); ++index) {
        if (index != task.index && !program_.differ_steadily(task, {index})) {
            return false;
        }
    }
    return true;
}

// A training that is over counts only if the call has its initial weights, since it may be the next one otherwise.
bool LifecycleOracle::may_have_other_input(const Start& start, const Training& training) const {
    const Observation& last = training.calls.back();
    const bool is_over = training.has_begun_to_finish || !program_.calls[training.task.index].finishes();
    return is_over &&
           (last.directory != start.request.directory ||
            last.description.arguments != start.request.description.arguments || last.world_size != job_.hosts.size() ||
            (!program_.has_identity &&
             (last.opening != start.request.profile.opening || training.calls.front().opening != last.opening)));
}

// A requeue looks for the folder of an earlier time only while the job has used no second one.
bool LifecycleOracle::is_folder_ambiguous(const Place& place) const {
    return program_.has_time_in_folder() && std::ranges::any_of(trainings_, [this, &place](const auto& other) {
               return is_requeue_of(other.second) && other.first.first != place.first;
           });
}

// The launch has lost a finished training's state and started it again, so the two starts are lookalike siblings.
bool LifecycleOracle::was_repeated(const Training& training) const {
    return std::ranges::any_of(trainings_, [&training](const auto& entry) {
        const Training& other = entry.second;
        return &other != &training && other.task == training.task && other.launch.id == training.launch.id &&
               other.has_finished;
    });
}

// A restart asks no spare if its launch has had no state of the training. In the product, TrainingStart then hears of
// the spare's records at the next snapshot.
bool LifecycleOracle::is_on_late_spare(const Place& place, const Training& training) const {
    const auto is_of_this_launch = [this, &place](const auto& snapshot) {
        return snapshot.first.key == place.second && snapshot.second.launch == job_.launch.id;
    };
    return training.launch.id == job_.launch.id && training.start_step == 0 &&
           std::ranges::none_of(job_.contents, is_of_this_launch) &&
           furthest_whole_step(parts_on(job_.hosts, place)) == 0;
}

// Whether the manual promises that the call continues this training.
bool LifecycleOracle::is_owed(const Start& start, const Place& place, const Training& training) const {
    const Launch& launch = job_.launch;
    const Observation& last = training.calls.back();
    const bool is_sole = program_.calls.size() == 1 || program_.has_identity || program_.has_launch_per_call();
    if (training.task != start.task || training.is_given_up || !is_told_apart(start.task) ||
        may_have_other_input(start, training) || (!is_sole && was_repeated(training))) {
        return false;
    }
    const bool is_rescaled = program_.scales_settings && training.sizes != std::set{job_.hosts.size()};
    const bool is_edited = training.edits != std::set{launch.edit};
    const bool may_be_over = training.has_begun_to_finish || !program_.calls[start.task.index].finishes();
    if ((is_rescaled || is_edited) && (!is_sole || may_be_over)) {
        return false;
    }
    if (program_.has_unsteady_weights() && last.opening.weights != start.request.profile.opening.weights) {
        return false;
    }
    if (training.launch.id == launch.id) {
        return true;
    }
    if (!is_sole && last.description.arguments != start.request.description.arguments &&
        program_.folder != Program::Folder::kOwn && program_.processes == Program::Processes::kCommands) {
        return false;  // The arguments no longer tell the commands apart.
    }
    // A key stands for its own training, and for the other trainings of the command that has last opened it.
    const bool is_named_with_it = !is_sole && program_.has_one_command() && training.launch.key_as_name.empty() &&
                                  launch.key_as_name != wire::training_name(start.place.second);
    if (!launch.key_as_name.empty() && launch.key_as_name != wire::training_name(place.second) && !is_named_with_it) {
        return false;
    }
    if (has_missed_end_ || (has_missed_training_ && has_launch_changed_) ||
        (has_missed_record_ && !finished_.empty())) {
        return false;  // another command gives another key, and the record that links them has been absent
    }
    if (place.first == start.request.directory && has_name_of(start, training)) {
        return launch.mode.kind != Mode::kNever || is_requeue_of(training);
    }
    const bool is_step_known = program_.has_step_ids || !program_.has_launch_per_call() || program_.has_declared_name;
    return is_requeue_of(training) && is_step_known && !is_folder_ambiguous(place) && !is_rescaled &&
           has_same_opening_state(last.opening, start.request.profile.opening, false);
}

void LifecycleOracle::check_nothing_is_passed_over(const Start& start) {
    const bool is_own_start = trainings_.contains(start.place) && is_requeue_of(trainings_[start.place]);
    for (const auto& [place, training] : trainings_) {
        if (!is_owed(start, place, training)) {
            const bool is_passed_over = training.task == start.task && !training.is_given_up && start.step == 0 &&
                                        place.first == start.place.first && !finished_.contains(place) &&
                                        !has_missed_record_ && reach_of(place).whole > 0;
            // Only a launch's first call speaks of the trainings that have another name.
            const bool was_told =
                !has_name_of(start, training) && (!opened_in_launch_.empty() || has_warned("not using the snapshot"));
            require(!is_passed_over || was_told || announced_starts_.contains(start.place),
                    "a snapshot is passed over in silence");
            counts_.explained_starts += is_passed_over ? 1 : 0;
            continue;
        }
        // Only rank 0 looks for the folder of an earlier time, and only on its own disk.
        if (place.first != start.place.first && !job_.disk_of(job_.hosts.front())[place].has_record()) {
            ++counts_.unseen_folders;
            has_missed_training_ = true;
            continue;
        }
        const Reach reach = reach_of(place);
        const bool continues_another_start = place != start.place && (start.step > 0 || is_own_start) &&
                                             (has_launch_changed_ || program_.calls.size() > 1);
        // A finished training that had to be repeated without a node's parts goes on from its newest snapshot.
        const bool is_repeated = training.has_begun_to_finish && job_.has_disk_per_node && start.step > 0;
        require(
            start.step >= reach.whole || is_repeated || continues_another_start || is_on_late_spare(place, training),
            "a reachable snapshot is passed over");
        require(start.step > 0 || reach.partial == 0 || job_.generation > 1,
                "a launch starts anew although late nodes have its snapshot");
        require(start.step > 0 || reach.partial == 0 || !job_.warnings.empty(), "state is lost without a warning");
        counts_.owed_resumes += place == start.place && start.loaded != nullptr ? 1 : 0;
    }
}

void LifecycleOracle::on_finish_begun(const Place& place) {
    has_progress_ |= !trainings_[place].has_finished || job_.has_disk_per_node;  // a node may have missed the end
    trainings_[place].has_begun_to_finish = true;
}

void LifecycleOracle::on_snapshot_begun() {
    has_progress_ = true;
}

void LifecycleOracle::on_finish(const Place& place) {
    trainings_[place].has_finished = true;
}

void LifecycleOracle::on_program_end(bool has_all_results) {
    require(has_all_results, "the program does not get all its results");
    const bool has_steady_name = program_.has_identity || program_.has_declared_name ||
                                 program_.run_name == Program::RunName::kNone ||
                                 program_.run_name == Program::RunName::kJob;
    must_chain_end_ =
        !excuse_ && std::ranges::all_of(program_.calls, &Program::Call::finishes) && !program_.has_time_in_folder() &&
        has_steady_name && job_.launch.key_as_name.empty() &&
        (program_.shape != Program::Shape::kSearch ||
         (!program_.has_identity && program_.has_one_command() && program_.folder == Program::Folder::kShared));
    // No record knows the version of a last launch without snapshots, so an earlier start may fit it better.
    must_chain_end_ &= all_records() != records_before_ || !was_edited_;
    // A launch that was killed during its first snapshot looks like the start of a second run.
    must_chain_end_ &= !has_record_without_snapshot();
    counts_.ended_chains += must_chain_end_ ? 1 : 0;
}

void LifecycleOracle::on_step() {
    has_trained_ = true;
    require(!must_chain_end_, "a finished chain trains again");
}

}  // namespace ddl::sim
