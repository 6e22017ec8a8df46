// What all ranks do together around a resume: they learn their training from rank 0, and later store its record.
//
// Owned by OpenTraining, and called from the training thread in the order of the declarations. The calls block, and
// throw as Snapshots::resume() does.
#pragma once

#include <optional>
#include <string>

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
    // Points the session at the training's directory and key. A world of one needs no store.
    TrainingStart(Lifecycle& lifecycle, SnapshotSession& session, const ProgramFacts& program,
                  const std::optional<ddlaunch::Store>& store, const WaitLimit& limit);

    [[nodiscard]] bool is_finished() const {  // the job is to end at once, without a resume
        return decision_.is_finished;
    }
    [[nodiscard]] TrainingLead* lead() {  // null except on rank 0
        return lead_ ? &*lead_ : nullptr;
    }
    [[nodiscard]] wire::SeriesId series() const {
        return decision_.series;
    }
    [[nodiscard]] bool is_on_probation() const {
        return decision_.is_on_probation;
    }
    [[nodiscard]] bool is_resume_explicit() const {
        return parse_resume_mode(decision_.resume_flag).is_explicit();
    }

    // Call it after the resume. A node with a directory of its own then copies the record at the next snapshot.
    void commit(const ResumeTask& task, std::optional<ddlaunch::Store> store);
    // On any rank: tells the user and the job's report how the resume has compared with the run before it.
    void report_check(wire::ResumeCheck check, LogLevel level, const UserMessage& verdict);
    void on_finish();

private:
    void agree(const std::optional<ddlaunch::Store>& store, const WaitLimit& limit);
    void join_series();
    void put_resume_note(const char* kind, std::size_t remedy_bytes = 0) const;

    SnapshotSession& session_;
    NodeStorage storage_;
    std::optional<TrainingLead> lead_;
    TrainingDecision decision_;
    wire::ResumeNote resume_;
    std::optional<RecordCopy> record_copy_;
};

}  // namespace ddl::state
