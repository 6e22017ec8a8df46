#include "state/check/deviation.hpp"

#include <algorithm>
#include <cmath>
#include <functional>

#include "base/special_floats.hpp"

namespace ddl::state {
namespace {

// A difference of this many units in the last place is ignored. Each of the two repeated steps may round by one unit.
constexpr double kUlpsOfRounding = 2;
// Differences count as a trend if there are at least 24 and over 90 % of them have the same direction. Random signs
// meet these limits in at most 1 of 25,000 cases.
constexpr int kMinElementsOfTrend = 24;
constexpr double kShareOfTrend = 0.9;
constexpr double kCosineOfParallel = 0.97;
// A tensor differs only by rounding if the distance between the runs is below one of these two shares. The first is a
// share of the tensor's change: another batch moves even the early statistics of a batch norm by about 1 % of their
// change. The second is a share of how much the change varies between steps, of which another batch causes a large
// part.
constexpr double kTraceInChange = 0.003;
constexpr double kTraceInVariation = 0.015;
constexpr std::size_t kMinElementsOfTrace = 8;
constexpr double kMaxStepRatio = 10;

double mean_change(std::span<const ChangedElement> elements) {
    double sum = 0;
    for (const ChangedElement& element : elements) {
        sum += std::abs(element.change);
    }
    return elements.empty() ? 0 : sum / static_cast<double>(elements.size());
}

}  // namespace

std::vector<ChangedElement> changed_elements(const SamplePair& pair, const FloatFormat& format) {
    std::size_t bytes = std::min(pair.earlier->bytes.size(), pair.repeated->bytes.size());
    bytes = pair.start.empty() ? bytes : std::min(bytes, pair.start.size());
    std::vector<ChangedElement> elements;
    for (std::size_t index = 0; index < bytes / format.bytes(); ++index) {
        const double weight = std::max(1.0, double(pair.repeated->tensor_bytes) / double(bytes));
        const double stored = format.element(pair.start, index);
        const double start = is_finite(stored) ? stored : 0;
        const double earlier = format.element(pair.earlier->bytes, index);
        const double repeated = format.element(pair.repeated->bytes, index);
        if (is_finite(earlier) != is_finite(repeated)) {
            elements.push_back({pair.repeated, weight, start, 0, HUGE_VAL, 0, 0});
        } else if (is_finite(earlier) && (earlier != start || repeated != start)) {
            const double next = index < pair.next.size() / format.bytes() ? format.element(pair.next, index) : HUGE_VAL;
            const double variation = is_finite(next) ? std::abs((next - earlier) - (earlier - start)) : 0;
            elements.push_back({pair.repeated, weight, start, earlier - start, repeated - earlier, 0, variation});
        }
    }
    // Measure each difference against at least the tensor's mean change. An element whose gradient terms nearly cancel
    // hardly changes, but has as much noise as the other elements.
    const double mean = mean_change(elements);
    for (ChangedElement& element : elements) {
        const double size = std::max(std::abs(element.start), std::abs(element.start + element.change));
        const double excess = std::abs(element.difference) - kUlpsOfRounding * format.ulp(size);
        const double measure = std::max({mean, std::abs(element.change), excess});
        element.deviation = excess > 0 ? std::fmin(1.0, excess / measure) : 0;
    }
    return elements;
}

double weight_of(std::span<const ChangedElement> elements) {
    double sum = 0;
    for (const ChangedElement& element : elements) {
        sum += element.weight;
    }
    return sum;
}

double upper_quartile(std::vector<ChangedElement> elements) {
    std::ranges::sort(elements, std::greater(), &ChangedElement::deviation);
    double left = weight_of(elements) / 4;
    for (const ChangedElement& element : elements) {
        left -= element.weight;
        if (left <= 0) {
            return element.deviation;
        }
    }
    return 0;
}

// This uses the raw differences, without the allowance for the last digit that `deviation` has. With that allowance,
// any tensor that has hardly changed would pass the test.
bool has_trace_of_rounding(std::span<const ChangedElement> tensor) {
    double distance = 0;
    double change = 0;
    double variation = 0;
    for (const ChangedElement& element : tensor) {
        distance += std::abs(element.difference);
        change += std::abs(element.change);
        variation += element.variation;
    }
    return tensor.size() >= kMinElementsOfTrace && distance > 0 &&
           distance <= std::max(kTraceInChange * change, kTraceInVariation * variation);
}

double log_of_step_ratio(std::span<const ChangedElement> tensor) {
    double earlier = 0;
    double repeated = 0;
    for (const ChangedElement& element : tensor) {
        earlier += std::abs(element.change);
        repeated += std::abs(element.change + element.difference);
    }
    const double ratio = repeated < kMaxStepRatio * earlier ? repeated / earlier : kMaxStepRatio;
    return std::log(std::max(ratio, 1 / kMaxStepRatio));
}

bool differences_follow(std::span<const ChangedElement> elements, double ChangedElement::*member) {
    int count = 0;
    int positive = 0;
    int following = 0;
    for (const ChangedElement& element : elements) {
        if (element.deviation > kFloat32Deviation && element.*member != 0) {
            ++count;
            positive += element.*member > 0 ? 1 : 0;
            following += (element.*member > 0) == (element.difference > 0) ? 1 : 0;
        }
    }
    const auto is_one_sided = [count](int part) {
        return std::max(part, count - part) > kShareOfTrend * count;
    };
    // The member must have both signs. Otherwise one rounding error in a sum that all elements share would look like a
    // trend.
    return count >= kMinElementsOfTrend && is_one_sided(following) && !is_one_sided(positive);
}

bool differences_scale_with(std::span<const ChangedElement> elements, double ChangedElement::*member) {
    double product = 0;
    double difference_norm = 0;
    double member_norm = 0;
    for (const ChangedElement& element : elements) {
        product += element.difference * element.*member;
        difference_norm = std::hypot(difference_norm, element.difference);
        member_norm = std::hypot(member_norm, element.*member);
    }
    return std::abs(product) > kCosineOfParallel * difference_norm * member_norm;
}

}  // namespace ddl::state
