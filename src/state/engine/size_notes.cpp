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
        put({false, size.world_size, size.nodes, cause, false, size.least_nodes});
    }
}

void SizeNotes::on_newest(const wire::SnapshotId& id) {
    put(loads_at_any_size(id, rules_) ? wire::SizeNote()
                                      : wire::SizeNote{false, world_.world_size, world_.nodes,
                                                       cause_of_fixed_size(rules_), rules_.has_own_checkpoint});
}

// Finishing a training normally lifts its size requirement. The requirement stays if the training had already finished
// before this resume, because the program will load the same snapshot again after each restart.
void SizeNotes::on_finished() {
    wire::SizeNote note = rules_.has_ended ? last_.value_or(wire::SizeNote()) : wire::SizeNote();
    note.is_finished = true;
    put(note);
}

void SizeNotes::put(const wire::SizeNote& note) {
    if (world_.rank == 0 && std::exchange(last_, note) != note) {
        worker::put_note(world_.generation, key_, wire::encode_fields(note));
    }
}

}  // namespace ddl::state
