// Writes this launch's record to the user's state directory, through the helper process ddl-record.
//
// Driver owns this object. As soon as a node becomes the coordinator, it writes a record without a result, so that the
// record of an earlier launch with the same job id is not mistaken for this launch. The agent itself never touches the
// directory, and failed writes are not reported.
#pragma once

#include <optional>
#include <string>

#include "plan/launch_plan.hpp"
#include "run/children/children.hpp"
#include "run/ended/job_record.hpp"

namespace ddl::run {

class JobRecorder {
public:
    // Starts the helper and writes the first record. Further calls do nothing.
    void begin(Children& children, const plan::LaunchPlan& plan, const std::string& job_id);
    // Writes the record again if the stall has changed, because a hung job is often killed before it has a result.
    void note_stall(const std::optional<core::Stall>& stall);
    // Writes the record again with the text of each kind of finding.
    void note_findings(const std::vector<wire::Finding>& findings);
    void note_reason(const wire::JobOver& over);
    // Updates the record from `result`, the text of the result file. Does nothing before begin().
    void write(const std::string& result, bool is_final) const;
    // Waits at most 0.1 s for the helper to exit. Does not wait if the first write has already hung for that long.
    void finish();

private:
    std::optional<Instant> began_;
    JobRecord launch_;
    std::optional<core::Stall> stall_;
    Helper helper_;
};

}  // namespace ddl::run
