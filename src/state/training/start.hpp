// What all ranks do together around a resume: they learn their training from rank 0, and later store its record.
//
// Owned by Snapshots, and called from the training thread in the order of the declarations. The calls block, and throw
// as Snapshots::resume() does.
#pragma once

#include <optional>
#include <string>

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"
#include "state/training/lead.hpp"

namespace ddl::state {

class TrainingStart {
public:
    // Points the session at the training's directory and key. A world of one needs no store.
    TrainingStart(SnapshotSession& session, const ProgramFacts& program, const std::optional<ddlaunch::Store>& store,
                  const WaitLimit& limit);

    [[nodiscard]] bool is_finished() const {  // the job is to end at once, without a resume
        return decision_.is_finished;
    }
    [[nodiscard]] TrainingLead* lead() {  // null except on rank 0
        return lead_ ? &*lead_ : nullptr;
    }
    [[nodiscard]] wire::SeriesId series() const {
        return decision_.series;
    }
    // Adds what the record and --resume say about the choice of a snapshot.
    void restrict(ResumeRules& rules) const;

    // After the resume. Nodes that have a directory of their own get a copy of the record.
    void commit(const ResumeTask& task, std::optional<ddlaunch::Store> store);
    // On any rank: tells the user and the job's report how the resume has compared with the run before it.
    void report_check(wire::ResumeCheck check, const std::string& line);

private:
    void agree(const ProgramFacts& program, const std::optional<ddlaunch::Store>& store, const WaitLimit& limit);
    void join_series();
    void put_resume_note(const char* kind) const;

    SnapshotSession& session_;
    std::optional<TrainingLead> lead_;
    TrainingDecision decision_;
    wire::ResumeNote resume_;
};

}  // namespace ddl::state
