#include "state/checkpoints/load_choice.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/concat.hpp"
#include "state/format/chooser.hpp"

namespace ddl::state {
namespace {

using wire::CheckpointMark;
using wire::Durability;

bool has_file(const Holdings& one) {
    return one.on_disk.run > 0;
}

// Returns whether the node has a checkpoint file of the job's training. Files in a directory without a label count as
// the job's, unless their run number is higher than any that the job has seen or written.
bool has_file_of(const Holdings& one, const CheckpointMark& job) {
    return has_file(one) && (one.training == job.training || (one.training == 0 && one.on_disk.run <= job.run));
}

std::string file_text(std::span<const Holdings> holdings, std::size_t rank) {
    return concat({file_name_of(holdings[rank].on_disk), " at rank ", std::to_string(rank)});
}

void add_warning(LoadChoice& choice, const std::string& text) {
    choice.warning += choice.warning.empty() ? text : concat({"; ", text});
}

// Chooses the newest checkpoint of the job's training. A checkpoint that has reached the job's last step wins over one
// that has not, whatever their stamps: two jobs that could not see each other's disks have numbered their runs
// independently.
LoadChoice newest_of(std::span<const Holdings> holdings, const CheckpointMark& job) {
    LoadChoice choice;
    std::vector<Stamp> candidates;
    for (const Holdings& one : holdings) {
        candidates.push_back(has_file_of(one, job) ? one.on_disk : Stamp());
        // The new run number must exceed that of every file.
        choice.mark.run = std::max(choice.mark.run, candidates.back().run + 1);
    }
    if (const std::optional<std::size_t> rank = choose_newest(candidates, job.step)) {
        choice.newest = candidates[*rank];
        choice.reader = *rank;
    }
    choice.mark.training = job.training;
    return choice;
}

// Chooses for a job that has no state yet. The job adopts the training whose checkpoints it finds, or else starts the
// training `new_training`.
LoadChoice choose_at_first(std::span<const Holdings> holdings, std::uint64_t new_training) {
    std::vector<FoundState> labelled;
    for (std::size_t rank = 0; rank < holdings.size(); ++rank) {
        if (has_file(holdings[rank]) && holdings[rank].training != 0) {
            labelled.push_back({holdings[rank].training, file_text(holdings, rank)});
        }
    }
    const Result<std::uint64_t> training = take_up_training(labelled, new_training);
    if (!training) {
        return {.newest = {}, .error = training.error().message};
    }
    return newest_of(holdings, {.training = *training, .run = UINT64_MAX});
}

// Returns whether the job has progress to lose. It has none if it started over and has not saved a step since.
bool has_progress(const CheckpointMark& job) {
    return job.durability == Durability::kDisk;
}

void explain_loss(LoadChoice& choice, const CheckpointMark& job, const LoadRules& rules) {
    const std::string lost = concat({"this job has reached step ", std::to_string(job.step), ", but "});
    if (choice.newest.run > 0) {
        add_warning(choice, concat({lost, "the newest state on its present nodes is step ",
                                    std::to_string(choice.newest.step), ": going back to it"}));
    } else if (has_progress(job) && !rules.may_start_over) {
        choice.error = concat({lost,
                               "none of its present nodes has a checkpoint: bring back the node that has them, use a "
                               "shared directory, or call allow_starting_over()"});
    } else if (has_progress(job)) {
        add_warning(choice, concat({lost, "none of its present nodes has a checkpoint: starting over"}));
    }
}

// Warns about checkpoint files that the load ignores: a file of another training, and a file with a higher step than
// the chosen checkpoint. Only the first file of each kind is mentioned.
void name_other_files(LoadChoice& choice, std::span<const Holdings> holdings, const CheckpointMark& job) {
    bool has_named_foreign = false;
    bool has_named_further = false;
    for (std::size_t rank = 0; rank < holdings.size(); ++rank) {
        const bool is_own = has_file_of(holdings[rank], job);
        if (has_file(holdings[rank]) && !is_own && !std::exchange(has_named_foreign, true)) {
            add_warning(choice, concat({file_text(holdings, rank), " belongs to another training run and is ignored"}));
        }
        if (is_own && holdings[rank].on_disk.step > choice.newest.step && !std::exchange(has_named_further, true)) {
            add_warning(choice, concat({file_text(holdings, rank),
                                        " has a higher step, but is ignored: the checkpoint of step ",
                                        std::to_string(choice.newest.step), " was written more recently"}));
        }
    }
}

}  // namespace

LoadChoice choose_state(std::span<const Holdings> holdings, const LoadRules& rules) {
    CheckpointMark job;
    for (const Holdings& one : holdings) {
        job = one.mark.is_later_than(job) ? one.mark : job;
    }
    LoadChoice choice = newest_of(holdings, job);
    const bool has_found_none = choice.newest.run == 0;
    const std::uint64_t last_run = job.run;
    // The job saved a checkpoint in this round, and now there is none. No node leaves during a round, so the program
    // itself must have removed or replaced the files.
    const bool is_emptied = has_found_none && has_progress(job) && job.generation == rules.generation;
    if (job.durability == Durability::kNoState || is_emptied) {
        choice = choose_at_first(holdings, job.training != 0 ? job.training : rules.new_training);
        if (job.training != 0 && job.generation != rules.generation && choice.mark.training != job.training) {
            add_warning(choice, concat({"this job has saved nothing yet, and resumes from ",
                                        file_text(holdings, choice.reader)}));
        }
        job = {.training = choice.mark.training, .run = UINT64_MAX};
    } else if ((has_found_none || choice.newest.step < job.step) && !rules.has_found_damage) {
        explain_loss(choice, job, rules);
    }
    choice.mark.run = std::max(choice.mark.run, last_run);
    name_other_files(choice, holdings, job);
    choice.mark.generation = rules.generation;
    choice.mark.sequence = rules.sequence;
    choice.mark.step = choice.newest.step;
    if (choice.newest.run > 0) {
        choice.mark.durability = Durability::kDisk;
    } else {
        // A job that starts over keeps its training id. It no longer claims to have a checkpoint on disk, so that the
        // next load does not fail for lack of one.
        choice.mark.durability = std::min(job.durability, Durability::kStartedOver);
    }
    return choice;
}

}  // namespace ddl::state
