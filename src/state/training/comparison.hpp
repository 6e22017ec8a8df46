// Compares a stored training with a call of a new launch: first by its name, and then by the files, the variables and
// the opening state that were observed.
//
// This code does no I/O. It only states differences, and choice.hpp decides what follows from them.
#pragma once

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "state/training/recognition.hpp"
#include "state/training/variables.hpp"

namespace ddl::state {

// The value of --resume.
struct ResumeMode {
    enum class Kind : std::uint8_t { kAuto, kNever, kLatest, kStep };

    Kind kind = Kind::kAuto;
    std::uint64_t step = 0;

    [[nodiscard]] bool is_explicit() const {
        return kind == Kind::kLatest || kind == Kind::kStep;
    }
};

struct StoredTraining {
    TrainingRecord record{};
    bool is_finished = false;
    std::set<std::uint64_t> steps{};  // the steps of the snapshots that have a part in the directory
    bool was_aborted = false;         // Whether Ctrl-C or the program's own error has ended its last launch.
    // Whether another job is running the training. That is slow to find out, so the caller first leaves it false, and
    // chooses again if the subject of the choice turns out to be running.
    bool is_running = false;

    [[nodiscard]] std::uint64_t furthest_step() const {
        return steps.empty() ? 0 : *steps.rbegin();
    }
    // Whether the training has saved work that a launch could pass over. The snapshots may be on absent nodes.
    [[nodiscard]] bool has_state() const {
        return !is_finished && (!steps.empty() || record.history.must_have_snapshots());
    }
    // A training that the program has left unfinished is over only if the program went on to another training.
    [[nodiscard]] bool is_over() const {
        return record.history.has_ended || (record.profile.was_left && record.history.has_successor);
    }
};

struct ChoiceRequest {
    Description description{};
    std::string directory{};  // the directory as messages name it
    ResumeMode mode{};
    wire::LaunchId launch{};
    Profile profile{};
    // The environment variables and the seed that would be recorded for a new training.
    Origin origin{};
    // Whether the program has loaded or will load a checkpoint of its own, so that its state is not the initial one.
    bool has_loaded_checkpoint = false;
    // Whether the program uses the low-level class Snapshots. That class shows no opening state, and the program may
    // open the same training more than once in a round.
    bool is_byte_interface = false;
    // Whether the call can load the snapshots that Python's resumable() has stored up to release 0.6.0. Their records
    // describe the model in another way, so only the load shows whether it is the same.
    bool continues_resumable = false;
    bool reads_array_index = false;
    // Whether the workers may be restarted to give the script the random seed of a stored training.
    bool may_restart_for_seed = false;
    // Whether `ddlaunch restart` has begun this round with edited files.
    bool takes_edits = false;
    // Returns the present digests of a file that a stored record lists but `description` does not.
    std::function<SourceFile(SourceFile file)> with_digests{};
    std::function<bool(const std::string& argument)> names_a_path{};
    VariableLookup digest_of_variable{};

    // TrainingTracker derives the remaining members from the trainings that this launch has opened already.
    bool is_first_of_launch = true;
    bool may_refuse = true;  // This is false once the launch has trained, since it is then past its first steps.
    // The latest use of a training that this launch has opened in the directory. Older ones have been given up.
    std::uint64_t latest_use = 0;
    // Whether this round has opened another training of the same command. If so, --resume=latest does not end the job
    // when it finds a training that an earlier launch has finished.
    bool has_program_begun = false;
    bool has_begun_anew = false;  // Whether this round has started a new training.
    // If --name has a training's key, this is digest_of_command() for that training, or 0 while it is not found. The
    // name stands for the other trainings of that command too.
    std::uint64_t named_command = 0;
};

// Each function that returns a text returns a clause for the user, or "" if nothing differs.
class LaunchComparison {
public:
    explicit LaunchComparison(const ChoiceRequest& request);

    // Whether --name has this training's key, or the key of another training of the same command.
    [[nodiscard]] bool is_named_by_key(const StoredTraining& one) const;
    // Whether the same scheduler job has run the training before a requeue.
    [[nodiscard]] bool is_of_earlier_attempt(const StoredTraining& one) const;
    [[nodiscard]] bool is_own_task(const StoredTraining& one) const;
    [[nodiscard]] bool has_same_identity(const StoredTraining& one) const;
    [[nodiscard]] bool has_same_arguments(const StoredTraining& one) const;
    [[nodiscard]] bool has_same_model(const StoredTraining& one) const;

    [[nodiscard]] std::string difference_of_names(const StoredTraining& one) const;
    // Compares the files, the variables and the model.
    [[nodiscard]] std::string difference_of_launches(const StoredTraining& one) const;
    [[nodiscard]] std::vector<std::string> changed_variables_of(const StoredTraining& one) const;
    [[nodiscard]] StateParts differing_state(const StoredTraining& one) const;

    // Returns the training's profile without what cannot be compared with this call's.
    [[nodiscard]] Profile profile_of(const StoredTraining& one) const;
    [[nodiscard]] bool is_resized(const StoredTraining& one) const;
    // With an identity no files are recorded, so only other shapes or another optimiser can show an edit.
    [[nodiscard]] bool is_edited(const StoredTraining& one) const;
    // Whether the files, the variables, the arguments or the world size have changed, which may explain another state.
    [[nodiscard]] bool has_visible_cause(const StoredTraining& one) const;
    // Whether a changed variable has visibly changed how a seeded training begins.
    [[nodiscard]] bool is_other_run_of_sweep(const StoredTraining& one) const;
    // Whether both a variable and the initial weights differ, in a program that does not show whether it is seeded.
    [[nodiscard]] bool may_be_other_run_of_sweep(const StoredTraining& one) const;

private:
    [[nodiscard]] std::string difference_of_files(const StoredTraining& one) const;
    [[nodiscard]] bool has_only_other_variables(const StoredTraining& one) const;
    [[nodiscard]] std::string newly_named_path(const StoredTraining& one) const;

    const ChoiceRequest& request_;
    const Description now_;
};

}  // namespace ddl::state
