// Tells the job's agents which world size a training's snapshots need, and whether the round still needs the parts of
// other nodes (wire/size_note.hpp).
//
// SnapshotSession owns the object. All ranks call the methods, but only rank 0 sends the notes. The class needs no
// lock: the copier's thread calls set_cause() and on_committed() only between on_loaded() and on_finished(), and the
// training thread makes no calls in that time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "ddlaunch/worker.hpp"
#include "state/engine/resume_plan.hpp"
#include "wire/size_note.hpp"

namespace ddl::state {

class SizeNotes {
public:
    explicit SizeNotes(const ddlaunch::World& world) : world_(world) {
    }

    // Sets the training that the notes are about, and the rules of its resume. Call it before the resume.
    void open(wire::SeriesId series, const ResumeRules& rules);
    // Requests the size that the snapshot needs. The coordinator restarts the round if the job's flags allow that size.
    void ask_for(const NeededSize& size);
    // Sets the reason why the next snapshots load only at this world size. A program may learn that only while it
    // trains.
    void set_cause(const std::string& cause) {
        rules_.fixed_size_cause = cause;
    }
    // Call it also if the round begins without a snapshot.
    void on_resumed(const ResumeTask& task);
    void on_loaded();
    void on_committed(const wire::SnapshotId& id);
    void on_finished();

private:
    void put_size_of(const wire::SnapshotId& id, bool needs_other_nodes);
    void put(wire::SizeNote note);

    const ddlaunch::World& world_;
    std::string key_;
    ResumeRules rules_;
    std::optional<wire::SizeNote> last_;
    bool has_resumed_at_other_size_ = false;
    bool has_lost_steps_ = false;
};

}  // namespace ddl::state
