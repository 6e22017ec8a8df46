#include "state/check/snapshot_notes.hpp"

#include <algorithm>
#include <utility>

#include "ddlaunch/collectives.hpp"
#include "state/check/notes.hpp"

namespace ddl::state {

void SnapshotNotes::share_setup() {
    if (const ddlaunch::World& world = engine_.session().world; world.local_world_size < world.world_size) {
        std::string encoded = wire::encode_fields(setup_);
        ddlaunch::broadcast(encoded, 0);
        setup_ = wire::decode_fields<RunSetup>(encoded).value_or(RunSetup());
    }
}

// The process is examined only after its first steps, which load further libraries and choose the GPU.
const RunSetup& SnapshotNotes::setup() {
    if (!std::exchange(has_setup_of_process_, true)) {
        const RunSetup own = setup_of_process();
        setup_.insert(setup_.end(), own.begin(), own.end());
    }
    return setup_;
}

void SnapshotNotes::read(const wire::SnapshotId& found) {
    found_id_ = found;
    found_ = engine_.observed();
    found_steps_ = {.interval = kMinInterval};
    for (const StepsNote& note : notes_in<StepsNote>(kStepsMagic, found_)) {
        found_steps_ = {std::max(found_steps_.interval, note.interval), note.steps_made, note.has_own_position};
    }
}

RunSetup SnapshotNotes::found_setup() const {
    std::vector<RunSetup> setups = notes_in<RunSetup>(kSetupMagic, found_);
    return setups.empty() ? RunSetup() : std::move(setups.front());
}

void SnapshotNotes::on_loaded() {
    snapshot_step_ = first_step_ = found_id_.step;
    steps_ = found_steps_;
    may_lack_found_ = true;
}

std::string SnapshotNotes::on_snapshot(std::uint64_t step) {
    const std::uint64_t gap = step - std::min(snapshot_step_.value_or(step), step);
    // After a resume, the program may have a checkpoint of a step that this process has not reached again.
    const std::uint64_t rest = steps_.interval - std::min(gap, steps_.interval);
    steps_.interval = std::max({gap, rest, kMinInterval});
    steps_.steps_made = step - std::min(first_step_.value_or(step), step);
    snapshot_step_ = step;
    may_lack_found_ = false;
    return note_of(kSetupMagic, setup()) + note_of(kStepsMagic, steps_) +
           (worker::is_stop_near() ? frame_note(kStopMagic, "") : "");
}

void SnapshotNotes::on_step(std::uint64_t step) {
    if (!first_step_) {
        first_step_ = step - std::min<std::uint64_t>(step, 1);
    }
    // The bound is raised well before the training reaches it, because a note sent just before a fault may be lost.
    const std::uint64_t distance = step - std::min(snapshot_step_.value_or(step), step);
    if (distance > 0 && 10 * distance >= 7 * steps_.interval) {
        steps_.interval = 5 * distance / 2;
        add(note_of(kStepsMagic, steps_));
    }
}

// The notes that were found may have come from the disk or from another node. They are handed to the agent first,
// because the notes in an agent's memory replace those on disk, and keep a resume from asking other nodes.
void SnapshotNotes::add(const std::string& note) {
    const SnapshotSession& session = engine_.session();
    const wire::PartName part{found_id_, static_cast<std::uint64_t>(session.world.rank)};
    const bool lacks_found = std::exchange(may_lack_found_, false) && session.agent.observed(part).empty();
    engine_.observe(lacks_found ? found_ + note : note);
}

}  // namespace ddl::state
