#include "state/training/comparison.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "state/training/arguments.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

LaunchComparison::LaunchComparison(const ChoiceRequest& request)
    : request_(request), now_(recorded_description(request.description)) {
}

bool LaunchComparison::is_named_by_key(const StoredTraining& one) const {
    return !now_.declared_name.empty() && (wire::training_name(one.record.history.key) == now_.declared_name ||
                                           digest_of_command(one.record.description) == request_.named_command);
}

bool LaunchComparison::is_of_earlier_attempt(const StoredTraining& one) const {
    const Description& earlier = one.record.description;
    return !now_.job.empty() && earlier.job == now_.job && is_own_task(one) && now_.requeues > earlier.requeues;
}

bool LaunchComparison::is_own_task(const StoredTraining& one) const {
    return one.record.description.array_task == now_.array_task;
}

bool LaunchComparison::has_same_identity(const StoredTraining& one) const {
    return is_same_text(one.record, one.record.description.identity, now_.identity);
}

// With an explicit --resume, as in a chain of jobs, the same batch script passes a new job id each time.
bool LaunchComparison::has_same_arguments(const StoredTraining& one) const {
    return are_same_arguments(one.record, now_, request_.mode.is_explicit() && !one.is_running);
}

// Only resumable() and the trainers have stored a digest of their model's shapes, and the trainers' records have
// remarks.
bool LaunchComparison::has_same_model(const StoredTraining& one) const {
    constexpr std::size_t kDigestLength = 16;
    const std::string& model = one.record.description.model;
    return model == now_.model ||
           (request_.continues_resumable && model.size() == kDigestLength && one.record.remarks.empty());
}

std::string LaunchComparison::difference_of_names(const StoredTraining& one) const {
    const Description& earlier = one.record.description;
    if (!has_same_identity(one)) {
        return earlier.identity.empty() ? "it had no identity"
                                        : concat({"its identity was \"", earlier.identity.substr(0, 200), "\""});
    }
    if (is_named_by_key(one)) {
        return "";
    }
    // Under --resume=latest, the tasks of an array form a chain, unless the index may choose what a task trains.
    const bool is_chain = request_.mode.kind == ResumeMode::Kind::kLatest && !request_.reads_array_index &&
                          !one.is_running && has_same_arguments(one) && changed_variables_of(one).empty() &&
                          (one.record.profile.has_siblings || is_resized(one) || differing_state(one) == 0);
    if (!is_own_task(one) && !is_chain) {
        return earlier.array_task.empty() ? "it belongs to no array" : "it is of array task " + earlier.array_task;
    }
    if (earlier.declared_name != now_.declared_name) {
        return earlier.declared_name.empty() ? "it was launched without --name" : "it has another --name";
    }
    if (now_.declared_name.empty() && now_.identity.empty() && !has_same_arguments(one)) {
        return argument_difference(earlier.arguments, now_.arguments);
    }
    const bool names_checkpoint = !now_.checkpoint.empty() && now_.checkpoint != earlier.checkpoint;
    return names_checkpoint && !is_of_earlier_attempt(one) ? "this launch names the checkpoint " + now_.checkpoint : "";
}

// Modules are matched by name, since the program may now import them from another path. A newly imported module does
// not count as a change, since a program may import some modules only when it resumes.
std::string LaunchComparison::difference_of_files(const StoredTraining& one) const {
    const Description& earlier = one.record.description;
    for (const SourceFile& file : earlier.files) {
        const auto same = std::ranges::find_if(now_.files, [&file](const SourceFile& other) {
            return file.module.empty() ? other.path == file.path : other.module == file.module;
        });
        if (!has_same_content(file, same != now_.files.end() ? *same : request_.with_digests(file))) {
            return file.path + " has changed";
        }
    }
    const auto added = std::ranges::find_if(now_.files, [&earlier](const SourceFile& file) {
        return file.module.empty() && std::ranges::count(earlier.files, file.path, &SourceFile::path) == 0 &&
               !is_output_of(earlier, file);
    });
    // Releases up to 0.7.0 have recorded only some kinds of text files.
    const bool lists_all_files = earlier.named_by == NamedBy::kCommand && !is_before_0_8(one.record.profile);
    return added != now_.files.end() && lists_all_files ? "it did not read " + added->path : "";
}

std::string LaunchComparison::difference_of_launches(const StoredTraining& one) const {
    if (one.record.history.launch == request_.launch && has_same_model(one)) {
        return "";
    }
    std::string text = difference_of_files(one);
    text = text.empty() ? change_text(changed_variables_of(one)) : text;
    text = text.empty() ? newly_named_path(one) : text;
    return text.empty() && !has_same_model(one) ? "its model had other parameters" : text;
}

// A program that loads a checkpoint itself does not report the path. If it is also given a path that the earlier launch
// lacked, the user may want that checkpoint in place of the snapshot.
std::string LaunchComparison::newly_named_path(const StoredTraining& one) const {
    if (!request_.has_loaded_checkpoint || !now_.checkpoint.empty() || has_same_arguments(one)) {
        return "";
    }
    const auto added = std::ranges::find_if(now_.arguments, [this, &one](const std::string& argument) {
        return !std::ranges::contains(one.record.description.arguments, argument) && request_.names_a_path(argument);
    });
    return added == now_.arguments.end() ? "" : "this launch has loaded a checkpoint, and newly names " + *added;
}

std::vector<std::string> LaunchComparison::changed_variables_of(const StoredTraining& one) const {
    return changed_variables(one.record, request_.digest_of_variable);
}

StateParts LaunchComparison::differing_state(const StoredTraining& one) const {
    return differing_parts(profile_of(one), request_.profile);
}

// An unseeded script builds its weights and its data from ddlaunch's seed, which each launch draws anew. Its data is
// compared once the workers have been restarted with the training's seed.
Profile LaunchComparison::profile_of(const StoredTraining& one) const {
    Profile profile = one.record.profile;
    const Origin& earlier = one.record.origin;
    if ((earlier.has_drawn || request_.origin.has_drawn) && earlier.seed != request_.origin.seed) {
        profile.opening.weights_seed = 0;
        profile.opening.data = request_.may_restart_for_seed ? 0 : profile.opening.data;
    }
    return profile;
}

bool LaunchComparison::is_resized(const StoredTraining& one) const {
    return one.record.profile.world_size != request_.profile.world_size;
}

bool LaunchComparison::is_edited(const StoredTraining& one) const {
    const bool has_other_settings = !is_resized(one) && (differing_state(one) & (kShapes | kOptimizer)) != 0;
    return !difference_of_files(one).empty() ||
           (!now_.identity.empty() && (has_other_settings || !has_same_model(one)));
}

bool LaunchComparison::has_visible_cause(const StoredTraining& one) const {
    return is_resized(one) || is_edited(one) || !changed_variables_of(one).empty() || !has_same_arguments(one);
}

bool LaunchComparison::has_only_other_variables(const StoredTraining& one) const {
    return !is_named_by_key(one) && !one.record.origin.has_drawn && !request_.origin.has_drawn && !is_resized(one) &&
           !changed_variables_of(one).empty() && difference_of_files(one).empty();
}

// An edit or another world size may explain any difference but another seed.
bool LaunchComparison::is_other_run_of_sweep(const StoredTraining& one) const {
    const StateParts parts = differing_state(one);
    const bool has_other_seed = (parts & kSeed) != 0 && !is_named_by_key(one) && !changed_variables_of(one).empty();
    return has_other_seed || (parts != 0 && has_only_other_variables(one));
}

bool LaunchComparison::may_be_other_run_of_sweep(const StoredTraining& one) const {
    const OpeningState& earlier = one.record.profile.opening;
    const OpeningState& now = request_.profile.opening;
    return now.weights_seed == 0 && (differ(earlier.weights, now.weights) || differ(earlier.numbers, now.numbers)) &&
           has_only_other_variables(one);
}

}  // namespace ddl::state
