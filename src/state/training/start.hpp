// The steps that all ranks take together before and after a resume. First they learn from rank 0 which training they
// run, and later they store that training's record.
//
// OpenTraining owns a TrainingStart, and calls its methods from the training thread in the order in which they are
// declared. The calls block, and throw the same exceptions as Snapshots::resume().
#pragma once

#include <optional>
#include <string>

#include "state/check/launched_files.hpp"
#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"
#include "state/training/launch_facts.hpp"
#include "state/training/lead.hpp"
#include "state/training/node_storage.hpp"
#include "state/training/record_copy.hpp"
#include "wire/job_note.hpp"

namespace ddl::state {

class TrainingStart {
public:
    // Agrees with the other ranks on the training, and sets the session's directory and key to those of that training.
    // `store` may be nullopt if the world has only one rank.
    TrainingStart(SnapshotSession& session, const ProgramFacts& program, const std::optional<ddlaunch::Store>& store,
                  const WaitLimit& limit);
    ~TrainingStart();

    // Whether --resume=latest has found the training finished, so that the job must end at once without a resume.
    [[nodiscard]] bool is_finished() const {
        return decision_.is_finished;
    }
    // Returns the object that chooses and records the training. It is null on every rank but rank 0.
    [[nodiscard]] TrainingLead* lead() {
        return lead_ ? &*lead_ : nullptr;
    }
    // Only rank 0 may call this.
    [[nodiscard]] LaunchedFiles& launched() {
        return *launched_;
    }
    [[nodiscard]] wire::SeriesId series() const {
        return decision_.series;
    }
    [[nodiscard]] bool is_resume_explicit() const {
        return parse_resume_mode(decision_.resume_flag).is_explicit();
    }

    // Records the outcome of the resume, and sends rank 0's record to the other nodes. All ranks call it after the
    // resume. A node with a directory of its own then writes a copy of the record at the next snapshot.
    void commit(const ResumeTask& task, std::optional<ddlaunch::Store> store);
    // Reports the verdict of the resume check to the user and to the job's final report. Any rank may call it.
    void report_check(wire::ResumeCheck check, LogLevel level, const UserMessage& verdict);
    // Reports the groups of an optimiser that was built after the choice. If they show that the call is another
    // training, it ends the round or the job.
    void on_groups(std::uint64_t groups);
    // Reports the files that a C or C++ program has newly written. A restart must not take them for edited ones.
    void report_new_outputs();
    // Call it when a snapshot begins. It may end the round or the job, if a node has joined late with the records of a
    // training that this launch should not have passed over.
    void on_snapshot_begun(std::uint64_t step);
    void on_finish();

private:
    void agree(const ProgramFacts& program, const std::optional<ddlaunch::Store>& store, const WaitLimit& limit);
    void join_series();
    void report_outputs();
    void review_late_nodes(std::uint64_t step);
    void put_resume_note(const char* kind) const;

    SnapshotSession& session_;
    NodeStorage storage_;
    const ProcessSeed seed_;
    std::optional<LaunchedFiles> launched_;
    std::optional<TrainingLead> lead_;
    TrainingDecision decision_;
    wire::ResumeNote resume_;
    std::optional<RecordCopy> record_copy_;
    // The remaining members are used only on rank 0.
    std::vector<StoredTraining> late_records_;
    std::optional<std::size_t> asked_spares_;  // This is set if this round has asked the spares for their records.
    worker::Deadline::Clock::time_point resumed_at_;
    std::size_t written_files_ = 0;
    bool has_begun_snapshot_ = false;
};

}  // namespace ddl::state
