// Looks before each round whether the program's files have been edited since the launch, and arranges that the workers
// run the launched text of its Python modules (wire/launched_files.hpp).
//
// Driver owns this object. It reads the script or executable that the agent starts, and at a restart the modules of a
// training. Rank 0's library checks all other files (state/check/launched_files.hpp).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"
#include "run/snapshots/note_relay.hpp"
#include "wire/launched_files.hpp"

namespace ddl::run {

class LaunchedProgram {
public:
    // The variables that make a round's workers run the launched text. There are none if no module has been edited.
    using Variables = std::vector<plan::Variable>;

    LaunchedProgram(const plan::LaunchPlan& plan, NoteRelay& notes, NoteRelay::Say say);

    // An error means that the round would run another program than the launched one, so that the job must end.
    [[nodiscard]] Result<Variables> begin_round(std::uint64_t generation);

private:
    [[nodiscard]] Result<void> check_script(std::uint64_t generation, const wire::LaunchedFiles& launched);
    [[nodiscard]] Variables offer_launched_texts(const wire::LaunchedFiles& launched);

    const plan::LaunchPlan& plan_;
    NoteRelay& notes_;
    NoteRelay::Say say_;
    wire::RoundStart start_;
};

}  // namespace ddl::run
