#include "state/check/comparison.hpp"

#include <algorithm>
#include <cmath>
#include <iterator>
#include <map>
#include <utility>
#include <vector>

#include "base/concat.hpp"
#include "base/special_floats.hpp"
#include "base/text.hpp"
#include "state/check/deviation.hpp"

namespace ddl::state {
namespace {

// A deviation up to this limit counts as rounding. Summing in another order in bfloat16 stays below it.
constexpr double kSlightDeviation = 0.05;
// A deviation above this limit counts as gross. Training on another batch, or losing the momentum, exceeds it.
constexpr double kGrossDeviation = 0.25;
// The rounding limit for observed values, such as the loss. Their deviation is relative to the value itself.
constexpr double kObservedDeviation = 1e-3;
// Differences below this are negligible. It is the size of gradients near a minimum, which are only rounding errors.
constexpr double kNoiseAtMinimum = 1e-6;
constexpr double kShareOfLargeObject = 0.15;
constexpr double kShareOfLargeTensor = 0.05;
constexpr std::ptrdiff_t kGrossPerSlight = 4;
// A tensor that deviates by more than this is well beyond the small errors that rounding causes at first.
constexpr double kAmplifiedDeviation = 0.03;
// Noise changes the size of the updates by less than this factor, and lost optimiser state changes it by more.
constexpr double kStepRatioOfNoise = 1.3;
constexpr std::size_t kMinElementsOfStepSize = 24;

using Elements = std::vector<ChangedElement>;

bool is_gross(const ChangedElement& element) {
    return element.deviation > kGrossDeviation;
}

bool is_slight(const ChangedElement& element) {
    return element.difference != 0 && element.deviation <= kSlightDeviation;
}

bool is_equal(const ChangedElement& element) {
    return element.difference == 0;
}

bool is_negligible(const ChangedElement& element) {
    return std::abs(element.difference) < kNoiseAtMinimum;
}

bool is_scalar(const ChangedElement& element) {
    return element.tensor->tensor_bytes == FloatFormat::of(element.tensor->label.type)->bytes();
}

std::string about_tensor(const Sample& tensor, std::string_view predicate) {
    return concat({"`", tensor.label.name, "` ", predicate});
}

// Whether the element at `index` is nearly equal in both runs when its raw bytes are read as the float type `type`.
// Integers are ruled out, because as floats they have an implausible magnitude. Two 16-bit floats that are read as one
// 32-bit float give roughly the value of the second, so they are covered too.
bool are_close_as(std::string_view type, const SamplePair& pair, std::size_t index) {
    const FloatFormat format = *FloatFormat::of(type);
    const auto bytes_of = [&format, index](const Sample* sample) {
        return sample->bytes.substr(index * format.bytes(), format.bytes());
    };
    const double earlier = format.element(pair.earlier->bytes, index);
    const double repeated = format.element(pair.repeated->bytes, index);
    const bool is_plausible = std::abs(earlier) > 1e-30 && std::abs(earlier) < 1e30;
    return bytes_of(pair.earlier) == bytes_of(pair.repeated) ||
           (is_plausible && std::abs(repeated - earlier) <= kSlightDeviation * std::abs(earlier));
}

// Whether a tensor of raw bytes or small unsigned integers seems to hold floats that differ only by rounding. Structs
// and C buffers are passed as raw bytes, and some programs keep 16-bit floats in integers.
bool may_be_rounded_floats(const SamplePair& pair) {
    if (!starts_with_any(pair.repeated->label.type, {"BYTES", "U8", "U16"})) {
        return false;
    }
    int close_minus_distant = 0;
    for (std::size_t word = 0; word < std::min(pair.earlier->bytes.size(), pair.repeated->bytes.size()) / 8; ++word) {
        if (pair.earlier->bytes.compare(8 * word, 8, pair.repeated->bytes, 8 * word, 8) != 0) {
            const bool are_halves_close =
                are_close_as("F32", pair, 2 * word) && are_close_as("F32", pair, 2 * word + 1);
            close_minus_distant += are_halves_close || are_close_as("F64", pair, word) ? 1 : -1;
        }
    }
    return close_minus_distant > 0;
}

bool spreads_from_rounding(const std::vector<Elements>& tensors) {
    return std::ranges::count_if(tensors, has_trace_of_rounding) >= 2 &&
           std::ranges::any_of(tensors, [](const Elements& one) { return upper_quartile(one) > kAmplifiedDeviation; });
}

bool has_steps_of_another_size(const std::vector<Elements>& tensors) {
    std::size_t elements = 0;
    double sum_of_logs = 0;
    for (const Elements& tensor : tensors) {
        elements += tensor.size();
        sum_of_logs += log_of_step_ratio(tensor);
    }
    return elements >= kMinElementsOfStepSize &&
           std::abs(sum_of_logs) > std::log(kStepRatioOfNoise) * static_cast<double>(tensors.size());
}

// Holds the sampled floating-point elements that have changed since the snapshot, and judges how they deviate. The
// elements are kept in one list for the whole state, and also grouped by named object and by tensor.
class FloatState {
public:
    explicit FloatState(std::span<const SamplePair> tensors) {
        std::map<std::string_view, std::size_t> indexes;
        for (const SamplePair& pair : tensors) {
            const std::optional<FloatFormat> format = FloatFormat::of(pair.repeated->label.type);
            if (!format || pair.earlier->tensor_bytes != pair.repeated->tensor_bytes) {
                continue;
            }
            const std::size_t index = indexes.try_emplace(pair.repeated->label.object, indexes.size()).first->second;
            objects_.resize(indexes.size());
            tensors_of_objects_.resize(indexes.size());
            if (Elements tensor = changed_elements(pair, *format); !tensor.empty()) {
                objects_[index].insert(objects_[index].end(), tensor.begin(), tensor.end());
                all_.insert(all_.end(), tensor.begin(), tensor.end());
                tensors_of_objects_[index].push_back(tensor);
                tensors_.push_back(std::move(tensor));
            }
        }
    }

    // Whether enough elements deviate slightly for rounding to be at work. Rounding moves many elements a little, so it
    // cannot explain large deviations if slight ones are rare.
    [[nodiscard]] bool shows_rounding() const {
        return kGrossPerSlight * std::ranges::count_if(all_, is_slight) > std::ranges::count_if(all_, is_gross);
    }

    [[nodiscard]] bool has_rounding_errors() const {
        return std::ranges::any_of(tensors_, has_trace_of_rounding);
    }

    // Whether the network seems to have amplified rounding errors. The sign is an object in which some tensors differ
    // only by rounding while others are far apart. Training on another batch would have moved all of its tensors, and
    // lost optimiser state would have changed the size of some object's updates.
    [[nodiscard]] bool amplifies_rounding() const {
        return std::ranges::any_of(tensors_of_objects_, spreads_from_rounding) &&
               std::ranges::none_of(tensors_of_objects_, has_steps_of_another_size);
    }

    // Judges the floating-point state of the two runs. If `is_noisy` is true, rounding errors may have grown to any
    // size, so only a systematic trend, a NaN or an infinity counts as a real difference.
    [[nodiscard]] Comparison compare(bool is_noisy) const {
        const auto is_infinite = [](const ChangedElement& element) {
            return is_infinity(element.difference);
        };
        if (const auto found = std::ranges::find_if(all_, is_infinite); found != all_.end()) {
            return {Agreement::kDifferent, about_tensor(*found->tensor, "has NaN or infinity in only one of the runs")};
        }
        Comparison result;
        const bool is_gross_real = is_gross_deviation_real();
        for (const Elements& object : objects_) {
            Comparison compared = compare_object(object, is_gross_real);
            if (is_noisy && compared.cause.empty()) {
                compared.agreement = std::min(compared.agreement, Agreement::kNoise);
            }
            keep_worse(result, std::move(compared));
        }
        if (!is_noisy) {
            keep_worse(result, compare_single_tensors());
        }
        if (result.agreement == Agreement::kDifferent && may_be_harmless()) {
            result.agreement = Agreement::kUnclear;
        }
        return result;
    }

private:
    [[nodiscard]] Comparison compare_single_tensors() const {
        Comparison result;
        const double total_weight = weight_of(all_);
        for (const Elements& tensor : tensors_) {
            if (stands_out(tensor, total_weight)) {
                keep_worse(result, {Agreement::kUnclear, about_tensor(*tensor[0].tensor, "changed differently")});
            }
        }
        if (const auto first = std::ranges::find_if(all_, is_gross); first != all_.end() && !shows_rounding()) {
            keep_worse(result, {Agreement::kDifferent, about_tensor(*first->tensor, "changed differently")});
        }
        return result;
    }

    // Whether the large deviations are a real difference and not noise. Noise can dominate a small object, such as a
    // bias before a normalisation layer, so the deviating objects must be a large share of the state. Noise can also
    // exceed the change of a momentum that has become steady. That case is recognised because the noise is small
    // compared with the momentum's value, and the other objects show rounding errors.
    [[nodiscard]] bool is_gross_deviation_real() const {
        // `gross`, `rounded` and `equal` count the changed elements of the objects that deviate grossly, slightly and
        // not at all.
        double gross = 0;
        double rounded = 0;
        double equal = 0;
        bool is_rest_equal = true;
        for (const Elements& object : objects_) {
            if (const double deviation = upper_quartile(object); deviation > kGrossDeviation) {
                gross += weight_of(object);
            } else if (std::ranges::all_of(object, is_equal)) {
                equal += weight_of(object);
            } else {
                rounded += deviation <= kSlightDeviation ? weight_of(object) : 0;
                is_rest_equal = false;
            }
        }
        Elements far_from_value;
        std::ranges::copy_if(all_, std::back_inserter(far_from_value), [](const ChangedElement& element) {
            return is_gross(element) && std::abs(element.difference) > kSlightDeviation * std::abs(element.start);
        });
        const double large = kShareOfLargeObject * weight_of(all_);
        const bool may_have_settled = rounded > large && equal < large && weight_of(far_from_value) < large;
        return is_rest_equal || (gross > large && !may_have_settled);
    }

    // Whether a single tensor deviates grossly in a way that noise does not explain: the tensor is large, or its
    // differences are proportional to its values or changes. The upper quartile of its whole object would hide this.
    [[nodiscard]] static bool stands_out(const Elements& tensor, double total_weight) {
        if (upper_quartile(tensor) <= kGrossDeviation || std::ranges::all_of(tensor, is_negligible)) {
            return false;
        }
        return weight_of(tensor) > kShareOfLargeTensor * total_weight ||
               differences_scale_with(tensor, &ChangedElement::start) ||
               differences_scale_with(tensor, &ChangedElement::change);
    }

    [[nodiscard]] static Comparison compare_object(const Elements& object, bool is_gross_real) {
        const double deviation = upper_quartile(object);
        std::string_view cause;
        if (differences_follow(object, &ChangedElement::change)) {
            cause = "its steps have another size, as when a scheduler, an optimiser or a counter is not saved";
        } else if (differences_follow(object, &ChangedElement::start)) {
            cause = "the difference grows with the values, as with another weight decay";
        }
        const bool has_trend = !cause.empty();
        if (deviation <= (has_trend ? kFloat32Deviation : kSlightDeviation)) {
            return {Agreement::kRounding, {}, deviation};
        }
        const bool is_clear = has_trend ? deviation > kSlightDeviation : deviation > kGrossDeviation && is_gross_real;
        const auto first = std::ranges::find_if(
            object, [deviation](const ChangedElement& element) { return element.deviation >= deviation; });
        const std::string predicate =
            deviation < 1 ? "got an update that is off by " + percent_text(deviation) : "changed differently";
        return {is_clear ? Agreement::kDifferent : Agreement::kUnclear, about_tensor(*first->tensor, predicate),
                deviation, cause};
    }

    // Whether all deviations beyond rounding are either negligibly small or in scalars. Scalars are excused if the
    // state also has larger tensors, because a scalar may hold the elapsed time, which differs in every run.
    [[nodiscard]] bool may_be_harmless() const {
        const bool has_tensors = !std::ranges::all_of(all_, is_scalar);
        return std::ranges::all_of(all_, [has_tensors](const ChangedElement& element) {
            return element.deviation <= kSlightDeviation || is_negligible(element) ||
                   (has_tensors && is_scalar(element));
        });
    }

    Elements all_;
    std::vector<Elements> objects_;
    std::vector<Elements> tensors_;
    std::vector<std::vector<Elements>> tensors_of_objects_;
};

}  // namespace

void keep_worse(Comparison& kept, Comparison other) {
    const double deviation = std::max(kept.deviation, other.deviation);
    const bool has_rounding_errors = kept.has_rounding_errors || other.has_rounding_errors;
    if (other.agreement > kept.agreement) {
        kept = std::move(other);
    }
    kept.has_rounding_errors = has_rounding_errors;
    kept.deviation = deviation;
}

bool have_same_prefix(std::string_view one, std::string_view other) {
    return one.starts_with(other) || other.starts_with(one);
}

bool have_same_bits(const SamplePair& pair) {
    return pair.earlier->tensor_bytes == pair.repeated->tensor_bytes &&
           have_same_prefix(pair.earlier->bytes, pair.repeated->bytes);
}

std::string percent_text(double deviation) {
    const double percent = std::max(100 * deviation, 0.001);
    const double unit = std::pow(10, std::floor(std::log10(percent)));
    return decimal(std::round(percent / unit) * unit) + " %";
}

Comparison compare_state(std::span<const SamplePair> tensors, bool follows_rounding_errors) {
    if (std::ranges::all_of(tensors, have_same_bits)) {
        return {};
    }
    const FloatState floats(tensors);
    const bool is_noisy = follows_rounding_errors || floats.amplifies_rounding();
    Comparison result = floats.compare(is_noisy);
    result.has_rounding_errors = floats.has_rounding_errors();
    // Integers and sizes may differ merely because floats were rounded differently, as with a count of right answers,
    // an 8-bit optimiser moment or the length of a list. So where there is rounding, such a difference is only unclear.
    const Agreement of_integers = is_noisy || floats.shows_rounding() ? Agreement::kUnclear : Agreement::kDifferent;
    for (const SamplePair& pair : tensors) {
        if (pair.earlier->tensor_bytes != pair.repeated->tensor_bytes) {
            keep_worse(result, {of_integers, about_tensor(*pair.repeated, "has another size than before")});
        } else if (!FloatFormat::of(pair.repeated->label.type) && !have_same_bits(pair)) {
            keep_worse(result, {may_be_rounded_floats(pair) ? Agreement::kUnclear : of_integers,
                                about_tensor(*pair.repeated, "changed differently")});
        }
    }
    return result;
}

Comparison compare_observed(const SamplePair& value) {
    const TensorLabel& label = value.repeated->label;
    if (have_same_bits(value)) {
        return {};
    }
    if (label.type == kTextType) {
        return {Agreement::kDifferent,
                concat({label.name, " is ", value.repeated->bytes, " and was ", value.earlier->bytes})};
    }
    Comparison result{Agreement::kDifferent, label.name + " is not what it was"};
    if (value.earlier->tensor_bytes != value.repeated->tensor_bytes) {
        return result;
    }
    if (const std::optional<FloatFormat> format = FloatFormat::of(label.type)) {
        std::vector<ChangedElement> elements = changed_elements(value, *format);
        // If no element shows rounding, judge only the elements that differ. Otherwise a few changed labels in a batch
        // would be hidden by the many equal ones.
        if (std::ranges::none_of(elements, is_slight)) {
            std::erase_if(elements, is_equal);
        }
        result.deviation = upper_quartile(std::move(elements));
        if (result.deviation <= kGrossDeviation) {
            result.agreement = result.deviation <= kObservedDeviation ? Agreement::kRounding : Agreement::kUnclear;
        }
    } else if (may_be_rounded_floats(value)) {
        result.agreement = Agreement::kUnclear;
    }
    return result;
}

}  // namespace ddl::state
