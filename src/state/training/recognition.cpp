#include "state/training/recognition.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <vector>

#include "base/text.hpp"

namespace ddl::state {
namespace {

bool is_same_command(const Profile& one, const Profile& other) {
    return one.command_digest == other.command_digest && !differ(one.variables_digest, other.variables_digest);
}

// Whether the call certainly repeats a training that is over. If that is not certain, the call may be the program's
// next training, and must not get this one's state.
bool is_certain_repetition(const Profile& earlier, const OpeningCall& call) {
    if (call.has_identity) {
        return earlier.folder_digest == call.profile.folder_digest;
    }
    const OpeningState& now = call.profile.opening;
    // Rank 0 may hold other shards at another world size.
    const bool are_comparable = now.weights != 0 && earlier.world_size == call.profile.world_size;
    const bool has_equal_start =
        (!are_comparable || now.weights == earlier.opening.weights) && !differ(now.numbers, earlier.opening.numbers);
    // Unseeded weights differ at each start. But a program that had not closed its training has not gone on from it.
    return is_same_place(earlier, call.profile) && (has_equal_start || (now.weights_seed == 0 && !earlier.was_closed));
}

// Keeps only the trainings that pass the test, unless none does.
void prefer(std::vector<const EarlierTraining*>& trainings, const std::function<bool(const EarlierTraining*)>& test) {
    if (std::ranges::any_of(trainings, test)) {
        std::erase_if(trainings, std::not_fn(test));
    }
}

}  // namespace

StateParts differing_parts(const Profile& one, const Profile& other) {
    const OpeningState& first = one.opening;
    const OpeningState& second = other.opening;
    // A program that has loaded its own checkpoint no longer has the weights and the rates that it has built.
    const bool is_built_alike = !differ(first.writes, second.writes);
    const bool is_repeatable =
        is_built_alike && first.weights_seed != 0 && second.weights_seed != 0 && one.world_size == other.world_size;
    const bool has_other_groups = is_built_alike && differ(first.groups, second.groups);
    return (differ(first.shapes, second.shapes) ? kShapes : 0U) |
           (differ(first.optimizer, second.optimizer) || has_other_groups ? kOptimizer : 0U) |
           (differ(first.data, second.data) ? kData : 0U) |
           (differ(first.weights_seed, second.weights_seed) ? kSeed : 0U) |
           (is_repeatable && differ(first.weights, second.weights) ? kWeights : 0U);
}

std::string difference_text(StateParts parts) {
    constexpr std::array kNames{std::pair(kShapes, "tensor shapes"), std::pair(kOptimizer, "optimiser's settings"),
                                std::pair(kData, "data"), std::pair(kSeed, "seed"),
                                std::pair(kWeights, "initial weights")};
    std::vector<std::string> names;
    for (const auto& [part, name] : kNames) {
        if ((parts & part) != 0) {
            names.emplace_back(name);
        }
    }
    return names.empty() ? "" : "the training now differs in its " + join(names, " and ");
}

bool is_same_place(const Profile& one, const Profile& other) {
    return one.folder_digest == other.folder_digest && is_same_command(one, other);
}

Profile continued_profile(const Profile& earlier, Profile call) {
    OpeningState& now = call.opening;
    if (now.weights == 0 || differ(now.writes, earlier.opening.writes)) {
        now.groups = earlier.opening.groups;
        now.weights_seed = earlier.opening.weights_seed;
        now.weights = earlier.opening.weights;
        now.numbers = earlier.opening.numbers;
        now.writes = earlier.opening.writes;
    }
    call.has_siblings = earlier.has_siblings;
    call.was_left = earlier.was_left;
    call.was_closed = earlier.was_closed;
    return call;
}

std::optional<std::size_t> find_reopened(std::span<const EarlierTraining> trainings, const OpeningCall& call) {
    const Profile& now = call.profile;
    std::vector<const EarlierTraining*> fitting;
    for (const EarlierTraining& one : trainings) {
        // The weights are ignored here. If they removed a training, another with unknown weights could be the only
        // match.
        if ((differing_parts(one.profile, now) & ~kWeights) == 0) {
            fitting.push_back(&one);
        }
    }
    if (fitting.empty()) {
        return std::nullopt;
    }
    prefer(fitting, [&now](auto* one) { return one->profile.folder_digest == now.folder_digest; });
    prefer(fitting, [&now](auto* one) { return is_same_command(one->profile, now); });
    prefer(fitting, [&now](auto* one) { return !differ(one->profile.opening.numbers, now.opening.numbers); });
    if (now.opening.weights_seed != 0) {
        prefer(fitting, [&now](auto* one) { return one->profile.opening.weights == now.opening.weights; });
    }
    // If an earlier restart could not choose among these trainings, it has started a new one. So prefer the trainings
    // of the round or launch that was active last, unless one of those is over.
    const std::uint64_t latest = (*std::ranges::max_element(fitting, {}, &EarlierTraining::used_at))->opened_by;
    if (std::ranges::none_of(fitting, [latest](auto* one) { return one->opened_by == latest && one->is_over; })) {
        prefer(fitting, [latest](auto* one) { return one->opened_by == latest; });
    }
    const EarlierTraining& found = *fitting.front();
    if (fitting.size() > 1 || differing_parts(found.profile, now) != 0 ||
        (found.is_over && !call.is_repeated && !is_certain_repetition(found.profile, call))) {
        return std::nullopt;
    }
    return static_cast<std::size_t>(&found - trainings.data());
}

}  // namespace ddl::state
