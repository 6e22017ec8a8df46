// Draws one rank's conclusion from the samples of the steps that it repeated after a resume, and words it for the user.
//
// These functions do no I/O. A Finding has two parts: what the repeated steps showed, and the doubts that remain even
// if the steps agree. ResumeCheck gathers the evidence, and combines the findings of all ranks.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "state/check/sample.hpp"

namespace ddl::state {

struct ResumeEvidence {
    std::vector<Sample> earlier{};   // The samples of the run that took the snapshot.
    std::vector<Sample> repeated{};  // The samples of this run, in the order in which they were taken.
    // The reasons why the resume may be wrong even if the samples of both runs agree.
    std::vector<std::string> doubts{};
    std::string obstacle{};         // why no step was compared, if the caller knows
    std::string suggested_cause{};  // the caller's guess, which is shown if the steps differ and nothing else says why
    // The words that locate a difference in a message, such as " on rank 3". They are empty if there is only one rank.
    std::string place{};
};

struct Finding {
    // The possible outcomes of the repeated steps. A greater value takes precedence when the ranks' findings are
    // merged.
    enum class Kind : std::uint8_t { kNoEvidence, kExact, kRounding, kNoise, kUndecided, kDifferent };

    Kind kind = Kind::kNoEvidence;  // What the repeated steps showed.
    std::string steps{};            // A clause that describes `kind` to the user.
    std::string cause{};            // For kDifferent, the likely cause of the difference.
    // Describes the state that is known or suspected not to have been restored. The text may come from another rank.
    std::string doubts{};
    // For kDifferent, whether only counters and the lengths of lists differ, while the weights agree.
    bool is_harmless = false;
    // Whether a tensor that is named as replicated has got another rank's value, and no step shows that to be harmless.
    bool has_lost_replica = false;
};

[[nodiscard]] Finding judge_resume(const ResumeEvidence& evidence);
// Whether two resumes from the same snapshot have computed the same weights, up to rounding.
[[nodiscard]] bool do_resumes_agree(std::vector<Sample> first, std::vector<Sample> second);

// Returns the text that completes the sentence "the resume from step N ...", such as "was exact: ...".
[[nodiscard]] std::string predicate_of(const Finding& finding);
// Returns advice on how to make the next check conclusive, or "" if there is none. The advice depends only on `kind`,
// so the ranks need not send it to each other.
[[nodiscard]] std::string remedy_of(Finding::Kind kind);

}  // namespace ddl::state
