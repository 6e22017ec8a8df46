// Measures how far apart the floating-point elements of two runs are. These functions do no I/O, and comparison.cpp
// draws the conclusions from their results.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "state/check/comparison.hpp"
#include "state/check/float_format.hpp"

namespace ddl::state {

// A sampled element that has changed since the snapshot, in either run.
struct ChangedElement {
    const Sample* tensor;
    double weight;      // How many of the tensor's elements this sampled element represents.
    double start;       // The element's value at the snapshot.
    double change;      // The earlier run's value minus `start`.
    double difference;  // the repeated run's value minus the earlier run's; infinite if only one of them is finite
    // The size of `difference` as a share of the change, from 0 to 1, after subtracting two units in the last place.
    double deviation;
    double variation;  // how much the earlier run's next step differed from this change; 0 if that is unknown
};

[[nodiscard]] std::vector<ChangedElement> changed_elements(const SamplePair& pair, const FloatFormat& format);

[[nodiscard]] double weight_of(std::span<const ChangedElement> elements);
// Returns the upper quartile of the elements' deviations, where each element counts with its weight.
[[nodiscard]] double upper_quartile(std::vector<ChangedElement> elements);
// Whether a tensor differs between the runs, but by no more than rounding errors that have not been amplified yet.
[[nodiscard]] bool has_trace_of_rounding(std::span<const ChangedElement> tensor);
// Returns the logarithm of how much larger the repeated run's changes of a tensor are than the earlier run's.
[[nodiscard]] double log_of_step_ratio(std::span<const ChangedElement> tensor);
// Whether the elements' differences nearly always have the same sign as `member`, or nearly always the opposite sign.
// Rounding errors have no such trend.
[[nodiscard]] bool differences_follow(std::span<const ChangedElement> elements, double ChangedElement::*member);
// Whether the elements' differences are nearly proportional to `member`, as when a tensor was reset or has stopped
// changing.
[[nodiscard]] bool differences_scale_with(std::span<const ChangedElement> elements, double ChangedElement::*member);

}  // namespace ddl::state
