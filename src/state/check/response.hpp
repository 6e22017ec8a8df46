// Decides what follows from the check of a resume: the job goes on, resumes once more, or ends.
//
// These functions do no I/O. All ranks pass the same facts, and so respond alike. OpenTraining carries the response
// out. docs/reference/resumes.md states the rules for users.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "state/check/run_setup.hpp"

namespace ddl::state {

// How the repeated steps compare with those of an earlier resume from the same snapshot. Among the ranks, a greater
// value takes precedence.
enum class EarlierResume : std::uint8_t { kAgrees, kAbsent, kDisagrees };

struct ResumeFacts {
    bool do_steps_differ = false;
    // Whether the steps differ only in counters and in the lengths of lists, while the weights agree.
    bool is_difference_harmless = false;
    // Whether state is certainly lost, whatever the steps show.
    bool is_state_lost = false;
    EarlierResume earlier_resume = EarlierResume::kAbsent;
    SetupPart change = SetupPart::kNone;
    // Whether the user has passed --resume=latest or a step, and the snapshot is from an earlier launch.
    bool is_change_accepted = false;
    // Whether the accepting flag is --resume=STEP. A chain of jobs passes --resume=latest without anyone looking.
    bool is_step_named = false;
    // Whether the snapshot was taken before a planned stop, and whether the data's sample has changed since. Both count
    // only for an accepted change.
    bool was_stopped_as_planned = false;
    bool has_other_data = false;
    // Whether a restart would load the same snapshot.
    bool can_resume_again = true;
    bool is_inexact_allowed = false;
    bool is_strict = false;
};

enum class Reaction : std::uint8_t { kGoOn, kResumeAgain, kStop };

struct Response {
    Reaction reaction = Reaction::kGoOn;
    // The clause that ends the verdict. It is empty if nothing is wrong.
    std::string_view outcome{};
    // Whether the program gives other results in every run, so that its differing steps prove nothing.
    bool is_unrepeatable = false;
};

[[nodiscard]] Response respond_to_resume(const ResumeFacts& facts);

// The steps that one process has made between its resume and its call of finish().
struct LoopRun {
    std::uint64_t first_step = 0;
    std::uint64_t steps = 0;
    // How many steps of its epoch lay before `first_step`. A named loader does not repeat them.
    std::uint64_t steps_into_epoch = 0;
};
DDL_FIELDS(LoopRun, first_step, steps, steps_into_epoch)

// The facts about a resumed loop that has reached finish() without ever reading its step, or with a restarted counter.
// It may have run until convergence, or it may have counted from 0 again.
struct LoopFacts {
    LoopRun run{};
    // How many steps the process that took the loaded snapshot had made by then.
    std::uint64_t steps_before = 0;
    std::uint64_t newest_snapshot = 0;
    // The run that has ended first, if the job has been restarted to test the loop.
    std::optional<LoopRun> earlier_run{};
    // Whether a variable of the loop has gone back at the resume, and has only risen since.
    bool has_restarted_counter = false;
};

// A loop that counts from 0 makes as many steps or epochs from any snapshot, so a second resume from a later one
// exposes it.
[[nodiscard]] Reaction respond_to_loop_end(const LoopFacts& facts);

}  // namespace ddl::state
