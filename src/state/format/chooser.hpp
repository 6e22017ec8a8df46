// Which training a job takes up, and which of its states it goes on from: for checkpoints, kept states and snapshots.
//
// Pure. load_choice.cpp and ../engine/resume_plan.cpp turn what the nodes have into candidates, and explain the
// result in their own terms.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "base/concat.hpp"
#include "base/result.hpp"
#include "state/format/checkpoint_format.hpp"

namespace ddl::state {

// A whole state that the job has found.
struct FoundState {
    std::uint64_t training = 0;
    std::string name;  // for the error
};

// For a job that has no state of its own yet. Returns the training of the found states, or `new_training` if there are
// none. States of two trainings are an error, since either might be the wanted one.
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

// Returns the index of the most recently written candidate, and of equal ones the first. An empty stamp stands for one
// that cannot be used. Candidates with at least `preferred_step` come before all others.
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
