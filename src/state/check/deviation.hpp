// Measures how far two runs' floating-point elements lie apart. Pure. comparison.cpp draws the conclusions.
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
    double weight;      // the number of the tensor's elements that it stands for
    double start;       // its value at the snapshot
    double change;      // what the earlier run has added to that
    double difference;  // the repeated run's value minus the earlier run's; infinite if only one of them is finite
    double deviation;   // the difference beyond the last digit, as a share of the change
    double variation;   // how much the earlier run's next step differed from this change; 0 if that is unknown
};

[[nodiscard]] std::vector<ChangedElement> changed_elements(const SamplePair& pair, const FloatFormat& format);

[[nodiscard]] double weight_of(std::span<const ChangedElement> elements);
// Returns the deviation that a quarter of the elements reach, by weight.
[[nodiscard]] double upper_quartile(std::vector<ChangedElement> elements);
// Whether a tensor has other bits, but its elements lie as close together as rounding leaves them at first.
[[nodiscard]] bool has_trace_of_rounding(std::span<const ChangedElement> tensor);
// Returns the logarithm of how much larger the repeated run's changes of a tensor are than the earlier run's.
[[nodiscard]] double log_of_step_ratio(std::span<const ChangedElement> tensor);
// Whether the differences have the sign of that member nearly always, or nearly never. Rounding has no such trend.
[[nodiscard]] bool differences_follow(std::span<const ChangedElement> elements, double ChangedElement::*member);
// Whether the differences are nearly one multiple of that member, as when a tensor was reset or has stopped changing.
[[nodiscard]] bool differences_scale_with(std::span<const ChangedElement> elements, double ChangedElement::*member);

}  // namespace ddl::state
