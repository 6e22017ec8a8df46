// Chooses which training a job continues, and from which of that training's saved states it resumes. Checkpoints and
// snapshots both use these rules.
//
// This code does no I/O. Its callers, ../checkpoints/load_choice.cpp and ../engine/resume_plan.cpp, collect the
// candidates from the nodes and explain the result to the user.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "base/concat.hpp"
#include "base/result.hpp"
#include "state/format/checkpoint_format.hpp"

namespace ddl::state {

// A complete checkpoint or snapshot that the job has found, with the id of its training.
struct FoundState {
    std::uint64_t training = 0;
    std::string name;  // describes this state in error messages
};

// Chooses the training for a job that has saved nothing yet. Returns the training to which the `found` states belong,
// or `new_training` if there are none. It fails if they belong to different trainings, since the user might want
// either.
[[nodiscard]] inline Result<std::uint64_t> take_up_training(std::span<const FoundState> found,
                                                            std::uint64_t new_training) {
    for (const FoundState& state : found) {
        if (state.training != found.front().training) {
            return fail(concat({found.front().name, " and ", state.name,
                                " belong to different training runs: move one away, or use another directory"}));
        }
    }
    return found.empty() ? new_training : found.front().training;
}

// Returns the index of the most recently written candidate, or of the first in a tie. Candidates that have reached
// `preferred_step` win over all others. An empty stamp marks an unusable candidate; if all are, the result is nullopt.
[[nodiscard]] inline std::optional<std::size_t> choose_newest(std::span<const Stamp> candidates,
                                                              std::uint64_t preferred_step = 0) {
    const auto rating = [candidates, preferred_step](std::size_t index) {
        return std::pair(candidates[index].step >= preferred_step, candidates[index]);
    };
    std::optional<std::size_t> best;
    for (std::size_t index = 0; index < candidates.size(); ++index) {
        if (candidates[index].run > 0 && (!best || rating(index) > rating(*best))) {
            best = index;
        }
    }
    return best;
}

}  // namespace ddl::state
