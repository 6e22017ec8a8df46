// The process `ddl-spare`, through which a round reads the parts that this node has in memory or on disk.
//
// Owned by SnapshotService. It starts when a round calls the spares (wire/spare_notes.hpp), and ends at the next
// round's call, or when this node gets workers.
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
    // Does nothing if this node is in the round that calls, or has answered it.
    void on_call(const wire::JobNote& call, state::SpareParts parts);

private:
    void answer(std::string_view text);

    const plan::LaunchPlan& plan_;
    PutNote put_note_;
    HelperProcess helper_;
    std::uint64_t generation_ = 0;  // of the last round that this node was in, or has answered
};

}  // namespace ddl::run
