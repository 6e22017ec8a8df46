// Compares the samples of two runs at one moment, and tells rounding from a real difference.
//
// Pure. README.md gives the reasons for the rules. Where they cannot decide, the answer is kUnclear.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "state/check/sample.hpp"

namespace ddl::state {

// A deviation is the distance between the two runs' values, as a share of what the steps have changed them by.
inline constexpr double kFloat32Deviation = 1e-4;  // reordered sums in float32 stay below this

// Worse ones come last. kNoise is a wide deviation that a deep network has made out of rounding errors.
enum class Agreement : std::uint8_t { kSameBits, kRounding, kNoise, kUnclear, kDifferent };

// One tensor in both runs.
struct SamplePair {
    const Sample* earlier;
    const Sample* repeated;
    std::string_view start{};  // the earlier run's sample at the snapshot; empty if the tensor did not exist yet
    std::string_view next{};   // the earlier run's sample one step later; empty if there is none
};

struct Comparison {
    Agreement agreement = Agreement::kSameBits;
    std::string clause{};  // from kNoise on, it names the tensor and how that deviates
    double deviation = 0;
    std::string_view cause{};          // a likely cause, if the values suggest one
    bool has_rounding_errors = false;  // some tensors differ by rounding alone, so the kernels do not repeat their bits
};

// Keeps the worse agreement with its texts, and the greater deviation.
void keep_worse(Comparison& kept, Comparison other);

[[nodiscard]] bool have_same_prefix(std::string_view one, std::string_view other);
[[nodiscard]] bool have_same_bits(const SamplePair& pair);
[[nodiscard]] std::string percent_text(double deviation);  // "2 %"

// `follows_rounding_errors`: the step before has left rounding errors in the state, which this step may have amplified.
[[nodiscard]] Comparison compare_state(std::span<const SamplePair> tensors, bool follows_rounding_errors);
[[nodiscard]] Comparison compare_observed(const SamplePair& value);

}  // namespace ddl::state
