// Rank 0's part of the Lifecycle: which training a call continues, and what notes and records say about it.
//
// Pure. TrainingLead reports each fact, and then carries out take_effects(). A restart finds its training in the notes
// that its launch has left with the agents. Any other call chooses among the records in its directory (choice.hpp).
// No record changes before the launch has taken a snapshot or finished a training, except that one of 0.3.0 gets its
// record at the resume.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "state/engine/resume_plan.hpp"
#include "state/training/choice.hpp"

namespace ddl::state {

// What a launch remembers of one training that it has opened.
struct TrainingNote {
    wire::SeriesId series{};
    std::string directory{};       // absolute, as it was first named
    std::uint64_t name = 0;        // a digest of the identity; siblings have the same
    std::uint64_t model = 0;       // a digest of Description::model
    std::uint64_t generation = 0;  // the last round that has opened it
    bool was_over = false;         // when that round opened it, it had ended or been left
    bool is_inherited = false;     // an earlier launch has started it
    bool is_key_unique = false;    // as in ResumeRules
    bool has_started = false;      // a round of this launch has got through its resume
    bool is_recorded = false;      // a call of this launch has written its record
    bool is_record_stale = false;  // the record lacks something that this note has
    TrainingHistory history{};
    Profile profile{};
};
DDL_FIELDS(TrainingNote, series, directory, name, model, generation, was_over, is_inherited, is_key_unique, has_started,
           is_recorded, is_record_stale, history, profile)

class TrainingTracker {
public:
    struct Effects {
        std::vector<UserLine> lines{};
        std::vector<TrainingNote> notes{};            // to put; each replaces the note of its series
        bool writes_record = false;                   // record() goes into the directory of note()
        std::vector<TrainingNote> to_amend{};         // the records of these trainings are replaced by amended()
        std::vector<wire::TrainingKey> superseded{};  // these finished records are removed
    };

    // `launch` has the notes of this launch. The tracker fills in those members of `request` that follow from them.
    TrainingTracker(ChoiceRequest request, std::uint64_t generation, std::vector<TrainingNote> launch);

    // The opening. `stored` has the trainings in the directory, except those for which is_of_this_launch() holds.
    [[nodiscard]] bool is_of_this_launch(wire::TrainingKey key) const;
    [[nodiscard]] bool is_restart() const {
        return is_restart_;
    }
    void on_exit_after_leave();  // before the next call: the last round's workers were not killed, but have exited
    // For a restart. `earlier` is the training's record, or has only its remarks if this node has none.
    void continue_restarted(const TrainingRecord& earlier, const std::vector<StoredTraining>& stored);
    // Otherwise, records may be on other nodes' own disks. Several nodes may have a copy of one record.
    void add_records_of_other_nodes(std::vector<StoredTraining>& stored, const std::vector<StoredTraining>& copies);
    // The caller then passes request() to choose_training(), claims the key, and accepts the choice.
    [[nodiscard]] const ChoiceRequest& request() const {
        return request_;
    }
    [[nodiscard]] wire::TrainingKey key_for(const TrainingChoice& choice, const std::vector<StoredTraining>& stored,
                                            wire::TrainingKey random) const;
    void accept(const TrainingChoice& choice, const std::vector<StoredTraining>& stored, wire::TrainingKey key);
    void restrict(ResumeRules& rules) const;  // adds what the history and --resume say about the choice of a snapshot

    // Later facts. `now` is in milliseconds of the Unix time. The Lifecycle passes on the last five.
    void on_resumed(const ResumeTask& task, std::uint64_t now);
    void on_output(const std::string& path);  // the program writes this file, so it is none of its settings
    void on_module(SourceFile module);        // the program imports it only now
    void set_remarks(std::string remarks);
    void on_variable(const std::string& name);  // the program has read it after the choice, but before its first step
    [[nodiscard]] bool on_late_state(std::uint64_t digest);  // false: the training's first start had another
    void on_probation_passed();
    void on_snapshot();
    void on_finish();
    void on_leave();

    [[nodiscard]] bool has_effects() const {
        return has_effects_;
    }
    // `launch` has the present notes, which other calls and processes may have changed.
    [[nodiscard]] Effects take_effects(std::vector<TrainingNote> launch);
    [[nodiscard]] TrainingRecord amended(TrainingRecord record, const TrainingNote& note) const;

    [[nodiscard]] const TrainingRecord& record() const {
        return record_;
    }
    [[nodiscard]] const TrainingNote& note() const {
        return note_;
    }
    [[nodiscard]] const std::optional<Probation>& probation() const {
        return probation_;
    }
    // A failed probation leaves this record of a training without snapshots, which the same command then takes up.
    [[nodiscard]] TrainingRecord record_after_probation(wire::TrainingKey random, std::uint64_t now) const;
    [[nodiscard]] bool is_new() const {
        return !is_restart_ && !note_.is_inherited;
    }
    [[nodiscard]] bool is_of_release_0_3() const {  // release 0.3.0 started the training, and wrote no record
        return is_of_release_0_3_;
    }
    [[nodiscard]] bool goes_back() const {  // the launch returns to the step that --resume names
        return goes_back_;
    }
    [[nodiscard]] bool is_directory_used_by_others() const {  // another training has run there since this one
        return is_directory_used_by_others_;
    }

private:
    [[nodiscard]] const TrainingNote* find_restarted() const;
    [[nodiscard]] bool is_in_same_directory(const TrainingNote& other) const;
    void continue_description(const TrainingRecord& earlier);
    void continue_origin(const TrainingRecord& earlier);
    void continue_profile(const Profile& earlier);
    void look_for_other_users(const std::vector<StoredTraining>& stored);
    void warn_of_passed_sibling();
    bool introduce_to(TrainingNote& other);
    void on_record_changed();
    void warn_of_guess(UserMessage guess, std::string_view prevention);

    ChoiceRequest request_;
    std::vector<TrainingNote> launch_;  // the launch's notes when this call opened
    TrainingNote note_;                 // gets the history and the profile of `record_` when it is put
    TrainingRecord record_;
    std::set<wire::TrainingKey> keys_in_directory_;  // of this launch's trainings
    std::vector<wire::TrainingKey> superseded_;
    std::vector<UserLine> lines_;
    std::optional<Probation> probation_;
    bool is_restart_ = false;
    bool goes_back_ = false;
    bool is_of_release_0_3_ = false;
    bool is_directory_used_by_others_ = false;
    bool has_separate_disks_ = false;  // other nodes have offered records, so they do not see this directory
    bool is_introduced_ = false;       // the other trainings have been compared with this one
    bool has_progress_ = false;        // this call has taken a snapshot or finished its training
    bool has_resumed_ = false;
    bool is_record_due_ = true;
    bool has_effects_ = false;
};

}  // namespace ddl::state
