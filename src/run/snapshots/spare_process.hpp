// Runs the helper `ddl-spare`, from which the workers of other nodes read the snapshot parts that this spare node has
// in memory or on disk.
//
// SnapshotService owns this object. The helper starts when a round asks the spares for their parts
// (wire/spare_notes.hpp). It ends when the next round asks, or when this node gets workers of its own.
#pragma once

#include <functional>
#include <string>

#include "plan/launch_plan.hpp"
#include "run/children/helper_process.hpp"
#include "state/engine/spare_server.hpp"
#include "wire/job_note.hpp"

namespace ddl::run {

class SpareProcess {
public:
    using PutNote = std::function<void(const wire::JobNote&)>;

    SpareProcess(Children& children, const plan::LaunchPlan& plan, PutNote put_note);

    void begin_round(std::uint64_t generation);
    // Starts the helper to serve `parts` to the round that sent `call`. Does nothing if this node takes part in that
    // round, or has already answered it.
    void on_call(const wire::JobNote& call, state::SpareParts parts);

private:
    void answer(std::string_view text);

    const plan::LaunchPlan& plan_;
    PutNote put_note_;
    HelperProcess helper_;
    std::uint64_t generation_ = 0;  // The generation of the last round that this node took part in or answered.
};

}  // namespace ddl::run
