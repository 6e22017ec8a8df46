#include "state/engine/size_notes.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/concat.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {

void SizeNotes::open(wire::SeriesId series, const ResumeRules& rules) {
    key_ = concat({wire::kSizeNotePrefix, std::to_string(series)});
    rules_ = rules;
}

// The request is skipped if a note already requires another world size, because the job would then alternate between
// the two sizes.
void SizeNotes::ask_for(const NeededSize& size) {
    const auto needs_another_size = [&size](const wire::JobNote& note) {
        const wire::SizeNote kept = wire::decode_fields<wire::SizeNote>(note.text).value_or(wire::SizeNote());
        return kept.world_size != 0 && kept.world_size != size.world_size && kept.least_nodes == 0;
    };
    if (std::ranges::none_of(worker::notes_with_prefix(wire::kSizeNotePrefix), needs_another_size)) {
        const std::string cause = size.least_nodes > 0 ? "parts of its snapshot are on none of the present nodes"
                                                       : cause_of_fixed_size(rules_);
        // The coordinator counts agents. Where each rank has one, as in Slurm tasks, the ranks give their number.
        const int nodes = size.nodes > 0 && world_.nodes == world_.world_size ? size.world_size : size.nodes;
        const int least_nodes = size.least_nodes > 0 ? std::max(size.least_nodes, world_.nodes + 1) : 0;
        put({false, size.world_size, nodes, cause, false, least_nodes, true});
    }
}

void SizeNotes::on_resumed(const ResumeTask& task) {
    const wire::SnapshotId& id = task.chosen;
    has_lost_steps_ = task.misses_parts;
    has_resumed_at_other_size_ = std::cmp_not_equal(id.world_size, world_.world_size);
    // Named pieces are read while the program loads. Other parts have been fetched by now.
    put_size_of(id, id.has(wire::SnapshotId::kHasOwnParts) && id.has(wire::SnapshotId::kHasPieces));
}

// At another world size no rank keeps the parts that it has read, so they are needed until the first commit.
void SizeNotes::on_loaded() {
    if (last_ && !has_resumed_at_other_size_) {
        wire::SizeNote note = *last_;
        note.needs_other_nodes = false;
        put(note);
    }
}

void SizeNotes::on_committed(const wire::SnapshotId& id) {
    put_size_of(id, false);
}

void SizeNotes::put_size_of(const wire::SnapshotId& id, bool needs_other_nodes) {
    wire::SizeNote note;
    if (!loads_at_any_size(id, rules_)) {
        note = {false, world_.world_size, world_.nodes, cause_of_fixed_size(rules_), rules_.has_own_checkpoint};
    }
    note.needs_other_nodes = needs_other_nodes;
    put(note);
}

// Finishing a training normally lifts its size requirement. The requirement stays if the training had already finished
// before this resume, because the program will load the same snapshot again after each restart.
void SizeNotes::on_finished() {
    wire::SizeNote note = rules_.has_ended ? last_.value_or(wire::SizeNote()) : wire::SizeNote();
    note.is_finished = true;
    note.needs_other_nodes = false;
    put(note);
}

void SizeNotes::put(wire::SizeNote note) {
    note.has_lost_steps = has_lost_steps_;
    if (world_.rank == 0 && std::exchange(last_, note) != note) {
        worker::put_note(world_.generation, key_, wire::encode_fields(note));
    }
}

}  // namespace ddl::state
