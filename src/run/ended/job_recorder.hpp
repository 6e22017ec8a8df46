// Keeps this launch's record in the user's state directory, through the helper process ddl-record.
//
// Owned by Driver. A node writes a record without a result as soon as it coordinates, so that an earlier launch with
// the same id cannot pass for this one. The agent itself never touches the directory, and says nothing if that fails.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "plan/launch_plan.hpp"
#include "run/children/children.hpp"
#include "run/ended/job_record.hpp"

namespace ddl::run {

class JobRecorder {
public:
    // Only the first call counts.
    void begin(Children& children, const plan::LaunchPlan& plan, const std::string& job_id);
    void note_reason(const wire::JobOver& over);
    void write(const std::string& result, bool is_final) const;  // does nothing before begin()
    // Blocks for at most 0.1 s, and not at all if the first write has already hung for that long.
    void finish();

private:
    std::optional<Instant> began_;
    JobRecord launch_;
    std::vector<std::string> secrets_;  // These values are hidden if an error quotes them.
    Helper helper_;
};

}  // namespace ddl::run
