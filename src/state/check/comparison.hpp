// Compares the samples of two runs at one moment, and tells rounding from a real difference.
//
// These functions do no I/O. README.md gives the reasons for the rules. Where the rules cannot decide, the result is
// Agreement::kUnclear.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "state/check/sample.hpp"

namespace ddl::state {

// A deviation is the distance between the two runs' values, divided by how much the steps have changed the value.
// Summing in another order in float32 causes deviations below this limit.
inline constexpr double kFloat32Deviation = 1e-4;

// How well two runs agree, from best to worst. kNoise is a large deviation that arose because a deep network amplified
// rounding errors.
enum class Agreement : std::uint8_t { kSameBits, kRounding, kNoise, kUnclear, kDifferent };

// The samples of the same tensor from the earlier run and from the run that repeats its steps.
struct SamplePair {
    const Sample* earlier;
    const Sample* repeated;
    std::string_view start{};  // the earlier run's sample at the snapshot; empty if the tensor did not exist yet
    std::string_view next{};   // the earlier run's sample one step later; empty if there is none
};

struct Comparison {
    Agreement agreement = Agreement::kSameBits;
    // For kNoise and worse, a clause for the user that names the tensor and says how it deviates.
    std::string clause{};
    double deviation = 0;
    std::string_view cause{};  // a likely cause, if the values suggest one
    // Whether some tensors differ only by rounding, which shows that the compute kernels are not deterministic.
    bool has_rounding_errors = false;
};

// Merges `other` into `kept`, which ends up with the worse agreement, that agreement's texts, and the greater
// deviation.
void keep_worse(Comparison& kept, Comparison other);

[[nodiscard]] bool have_same_prefix(std::string_view one, std::string_view other);
[[nodiscard]] bool have_same_bits(const SamplePair& pair);
// Formats a deviation as a percentage with one significant digit, such as "2 %".
[[nodiscard]] std::string percent_text(double deviation);

// Compares the sampled state of both runs after a step. Pass true for `follows_rounding_errors` if the previous step
// has left rounding errors in the state, since this step may have amplified them.
[[nodiscard]] Comparison compare_state(std::span<const SamplePair> tensors, bool follows_rounding_errors);
[[nodiscard]] Comparison compare_observed(const SamplePair& value);

}  // namespace ddl::state
