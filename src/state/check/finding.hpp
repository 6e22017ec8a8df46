// What one rank concludes from the samples of its repeated steps, and the line that says so.
//
// Pure. ResumeCheck gathers the evidence, and takes the ranks' worst finding as the verdict.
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
    std::string obstacle{};  // why no step was compared, if the caller knows
    std::string place{};     // " on rank 3", or empty in a world of one
};

struct Finding {
    enum class Kind : std::uint8_t { kNoEvidence, kExact, kRounding, kUndecided, kDifferent };  // worse ones last

    Kind kind = Kind::kNoEvidence;
    std::string predicate{};       // follows "the resume from step N "
    bool deviates_widely = false;  // the runs lie further apart than float32's rounding explains
};

[[nodiscard]] Finding judge_resume(const ResumeEvidence& evidence);

}  // namespace ddl::state
