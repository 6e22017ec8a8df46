// Tracks on rank 0 which training a call continues, and what the notes (kept by the agents) and the record (kept on
// disk) must say about that training.
//
// This class does no I/O. TrainingLead reports each fact, and then carries out what take_effects() returns. After a
// restart, a call finds its training in the launch's notes. Any other call chooses among the records in its directory
// (choice.hpp). No record changes before the launch has taken a snapshot or finished a training. Only a training of
// release 0.3.0, and one whose change --resume=latest has accepted, gets its record at the resume.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "state/engine/resume_plan.hpp"
#include "state/training/choice.hpp"

namespace ddl::state {

// What a launch remembers of one training that it has opened.
struct TrainingNote {
    wire::SeriesId series{};
    // The absolute path of the directory that the program named when it first opened the training.
    std::string directory{};
    std::uint64_t name = 0;        // a digest of the training's identity
    std::uint64_t model = 0;       // a digest of Description::model
    std::uint64_t generation = 0;  // The last round that has opened the training.
    std::uint64_t first_generation = 0;
    std::uint64_t named_command = 0;  // See ChoiceRequest.
    // Whether the training had already ended, or been left by the program, when that round opened it.
    bool was_over = false;
    bool is_inherited = false;     // Whether an earlier launch started the training.
    bool has_started = false;      // Whether a round of this launch has completed the training's resume.
    bool is_recorded = false;      // Whether this launch has written the training's record.
    bool is_record_stale = false;  // Whether the record on disk lacks something that this note has.
    // Whether the launch has given this training up, because a node has joined late with a further one, or because
    // the call has turned out to be another training.
    bool is_withdrawn = false;
    TrainingHistory history{};
    Profile profile{};
};
DDL_FIELDS(TrainingNote, series, directory, name, model, generation, first_generation, named_command, was_over,
           is_inherited, has_started, is_recorded, is_record_stale, is_withdrawn, history, profile)

class TrainingTracker {
public:
    struct Effects {
        std::vector<UserLine> lines{};
        // The notes that the caller must give to the agent. Each replaces the earlier note of the same training.
        std::vector<TrainingNote> notes{};
        // Whether the caller must write record() into the directory of note().
        bool writes_record = false;
        // The other trainings whose records the caller must read, pass through amended(), and write back.
        std::vector<TrainingNote> to_amend{};
        // The keys of the finished trainings whose records the caller must remove.
        std::vector<wire::TrainingKey> superseded{};
    };

    // `launch` holds the notes of all trainings that this launch has opened. The tracker fills in the members of
    // `request` that are derived from those notes.
    TrainingTracker(ChoiceRequest request, std::uint64_t generation, std::vector<TrainingNote> launch);

    // The next functions are called while a training is being opened. Their parameter `stored` lists the trainings in
    // the directory, except those whose record is_of_this_launch().
    [[nodiscard]] bool is_of_this_launch(wire::TrainingKey key, wire::LaunchId written_by) const;
    [[nodiscard]] bool has_opened(wire::TrainingKey key) const;  // in any directory
    [[nodiscard]] bool is_restart() const {
        return is_restart_;
    }
    // Continues the training after a restart. `earlier` is the training's record, of which only the remarks are set if
    // this node has none. `has_exited` says that the last round's workers exited by themselves, and were not killed.
    void continue_restarted(const TrainingRecord& earlier, const std::vector<StoredTraining>& stored, bool has_exited);
    // Merges the records from other nodes' disks into `stored`, for a call that is not a restart. If several nodes have
    // a copy of the same record, the most up-to-date copy is kept.
    void add_records_of_other_nodes(std::vector<StoredTraining>& stored, const std::vector<StoredTraining>& copies);
    // Returns the request to pass to choose_training(). The caller then claims the key from key_for(), and calls
    // accept().
    [[nodiscard]] const ChoiceRequest& request() const {
        return request_;
    }
    [[nodiscard]] wire::TrainingKey key_for(const TrainingChoice& choice, const std::vector<StoredTraining>& stored,
                                            wire::TrainingKey random) const;
    void accept(const TrainingChoice& choice, const std::vector<StoredTraining>& stored, wire::TrainingKey key);
    // Adds to `rules` the limits that the training's history and --resume put on the choice of a snapshot.
    void restrict(ResumeRules& rules) const;

    // The next functions report what happens after the training has been opened.
    void on_resumed(const ResumeTask& task);
    // Reports that the program writes this file, which therefore does not count as a settings file.
    void on_output(const std::string& path);
    // Reports a module that the program has imported after opening the training.
    void on_module(SourceFile module) {
        record_.description.files.push_back(std::move(module));
    }
    void set_remarks(std::string remarks) {
        record_.remarks = std::move(remarks);
    }
    // Reports an environment variable that the program has read after opening the training, but before its first step.
    void on_variable(const std::string& name);
    // Reports the optimiser's groups, for a framework that builds them after the choice. Returns false if they show
    // that the call is not the training which it has been given.
    [[nodiscard]] bool on_groups(std::uint64_t groups);
    void on_minutes(std::uint64_t minutes_since_resume);
    void on_snapshot();
    void on_finish();
    // Reports that the program has left the training unfinished and runs on, without an error or a planned stop.
    void on_leave();
    void on_close();

    [[nodiscard]] bool has_effects() const {
        return is_note_due_ || is_record_due();
    }
    // Returns what the caller must now print and write. `launch` holds the launch's present notes, which other calls
    // and processes may have changed since this tracker was created.
    [[nodiscard]] Effects take_effects(std::vector<TrainingNote> launch);
    [[nodiscard]] TrainingRecord amended(TrainingRecord record, const TrainingNote& note) const;

    [[nodiscard]] const TrainingRecord& record() const {
        return record_;
    }
    [[nodiscard]] const TrainingNote& note() const {
        return note_;
    }
    [[nodiscard]] bool is_new() const {
        return !is_restart_ && !note_.is_inherited;
    }
    [[nodiscard]] bool is_of_release_0_3() const {  // release 0.3.0 started the training, and wrote no record
        return is_of_release_0_3_;
    }
    [[nodiscard]] bool goes_back() const {  // the launch returns to the step that --resume names
        return goes_back_;
    }
    // Whether another training has run in the directory since this training last ran.
    [[nodiscard]] bool is_directory_used_by_others() const {
        return is_directory_used_by_others_;
    }

private:
    [[nodiscard]] const TrainingNote* find_restarted() const;
    [[nodiscard]] bool is_in_same_directory(const TrainingNote& other) const;
    void continue_record(const TrainingRecord& earlier, const Profile& profile);
    void look_at_other_users(const std::vector<StoredTraining>& stored);
    void warn_of_training_before_restart();
    bool introduce_to(TrainingNote& other);
    [[nodiscard]] bool is_record_due() const;

    ChoiceRequest request_;
    std::vector<TrainingNote> launch_;  // the launch's notes when this call opened
    // This training's note. take_effects() copies the history and the profile of `record_` into it.
    TrainingNote note_;
    TrainingRecord record_;
    TrainingRecord on_disk_;  // The record as this call has last read or written it.
    // The keys of the trainings that this launch has opened in this call's directory, and of those that it has
    // withdrawn.
    std::set<wire::TrainingKey> keys_in_directory_;
    std::set<wire::TrainingKey> withdrawn_keys_;
    std::vector<wire::TrainingKey> superseded_;
    std::vector<UserLine> lines_;
    std::uint64_t next_use_ = 1;  // The value of TrainingHistory::used_at that makes this training the latest.
    std::uint64_t minutes_at_resume_ = 0;
    // The digest that groups which are reported later must have, or 0 if any will do.
    std::uint64_t expected_groups_ = 0;
    bool is_restart_ = false;
    bool has_round_trained_ = false;  // Whether this round has opened a training that still had steps to make.
    bool goes_back_ = false;
    bool is_of_release_0_3_ = false;
    bool records_at_resume_ = false;
    bool is_directory_used_by_others_ = false;
    bool has_separate_disks_ = false;  // other nodes have offered records, so they do not see this directory
    bool is_introduced_ = false;       // Whether the launch's other trainings have been compared with this one.
    bool has_progress_ = false;        // this call has taken a snapshot or finished its training
    bool has_resumed_ = false;
    bool is_note_due_ = false;
};

}  // namespace ddl::state
