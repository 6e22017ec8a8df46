// What one rank concludes from the samples of its repeated steps, and the line that says so.
//
// Pure. A finding has two facts: what the steps showed, and what keeps agreeing steps from proving the resume.
// ResumeCheck gathers the evidence, and takes each fact from the rank where it is worst.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "state/check/sample.hpp"

namespace ddl::state {

// A reason why agreeing samples would not prove the resume.
struct Doubt {
    std::string clause;
    int settling_steps = 0;  // this many agreeing steps remove the doubt; 0: state is known to be lost
};

struct ResumeEvidence {
    std::vector<Sample> earlier{};   // from the run that took the snapshot
    std::vector<Sample> repeated{};  // from this run, in the order of their moments
    std::vector<Doubt> doubts{};
    std::string obstacle{};         // why no step was compared, if the caller knows
    std::string suggested_cause{};  // the caller's guess, which is shown if the steps differ and nothing else says why
    std::string place{};            // " on rank 3", or empty in a world of one
};

struct Finding {
    enum class Kind : std::uint8_t { kNoEvidence, kExact, kRounding, kNoise, kUndecided, kDifferent };  // worst last

    Kind kind = Kind::kNoEvidence;  // what the repeated steps showed
    std::string steps{};            // the same in words
    std::string cause{};            // for kDifferent, what the values point to
    std::string doubts{};           // what is known or feared not to have come back; it may be another rank's
};

// What the repeated steps of all ranks say about a change since the snapshot, such as another value of a variable.
enum class StepAgreement : std::uint8_t {
    kNone,         // they differ, or some rank had nothing to compare
    kApproximate,  // they agree, but the kernels' noise or unsaved state could hide a small effect
    kExact,
};

[[nodiscard]] Finding judge_resume(const ResumeEvidence& evidence);

// Returns what follows "the resume from step N ".
[[nodiscard]] std::string predicate_of(const Finding& finding);
// Returns what makes the next check conclusive, or nothing. Each rank can work it out from the kind that all agree on.
[[nodiscard]] std::string remedy_of(Finding::Kind kind);

}  // namespace ddl::state
