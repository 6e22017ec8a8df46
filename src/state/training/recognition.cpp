#include "state/training/recognition.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <numeric>
#include <stdexcept>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::state {
namespace {

constexpr TraitSet kWeights = trait_set(Trait::kTensors);
constexpr TraitSet kFreshState = trait_set(Trait::kTensors, Trait::kValues, Trait::kSeed);

// Returns the traits that may differ although the call is this training. A training that is over needs more evidence
// than an interrupted one, because the program may skip it after a restart, and go on with the next.
TraitSet excused_traits(const Profile& training, bool has_ended, const OpeningCall& call, Occasion occasion) {
    const bool is_over = has_ended || training.was_left;
    const bool is_restart = occasion == Occasion::kRestart;
    const bool is_accepted = occasion == Occasion::kAcceptedChange;
    const bool is_sole = training.distinctions.empty() && call.siblings.empty();
    const TraitSet differing = differing_traits(training, call.profile);
    const bool is_same_site = (differing & trait_set(Trait::kSite)) == 0;
    // Whether this is the same call, whatever it passes. A later stage depends on the results of the earlier ones. An
    // edit may move a call, but one with other data may also be the next after a `break` without finish().
    const bool has_moved = is_sole && (differing & trait_set(Trait::kData)) == 0;
    const bool is_same_call =
        call.site == CallSite::kOnce && (is_over ? is_same_site && !call.follows_steps : is_same_site || has_moved);
    const bool is_known_call = is_same_call || call.has_identity;
    const bool is_resized = training.world_size != call.profile.world_size;
    const bool may_be_only_training = is_sole && call.site != CallSite::kInLoop;
    // A script may adapt its settings and data to the world size. A new launch must be told to accept other data, and
    // other settings too if the call may be a further trial.
    const TraitSet fixed = trait_set(Trait::kData) | (is_known_call ? 0 : trait_set(Trait::kSettings));
    const TraitSet changeable = occasion == Occasion::kNewLaunch ? ~fixed : ~TraitSet{0};

    if ((is_same_call || (call.has_identity && !is_over)) && (is_restart || is_accepted || is_resized)) {
        return changeable;
    }
    if (!is_over && (is_accepted || (is_resized && call.site != CallSite::kInLoop))) {
        // An input in which the program's trainings differ may as well be that of a further one.
        const TraitSet distinct =
            std::accumulate(training.distinctions.begin(), training.distinctions.end(), TraitSet{0}, std::bit_or());
        return changeable & ~(distinct & kInputTraits);
    }
    TraitSet excused = is_over ? 0 : trait_set(Trait::kTensors, Trait::kSite);
    if (is_known_call) {
        excused |= trait_set(Trait::kTensors, Trait::kValues, Trait::kSite, Trait::kArguments);
        excused |= is_resized || is_accepted ? kInputTraits & changeable : 0;
    }
    if (call.has_loaded_checkpoint || call.has_outlived_round) {
        excused |= kFreshState | trait_set(Trait::kArguments);
    }
    // A C++ program's site is made of its state's round numbers and of the variables that it has read so far, and a
    // round changes both.
    if (call.has_outlived_round && call.site == CallSite::kUnknown) {
        excused |= trait_set(Trait::kSite);
    }
    // A wrapper may pass another port, tag or folder in each round.
    if (may_be_only_training && !is_over) {
        excused |= is_restart ? kPlaceTraits : trait_set(Trait::kValues);
    }
    // A program may derive its seed from the time or from the number of its restarts.
    if (is_sole && !is_over && occasion != Occasion::kNewLaunch) {
        excused |= trait_set(Trait::kSeed);
    }
    // The program was still busy with this training when it failed, for example with saving the model.
    if (may_be_only_training && has_ended && call.site == CallSite::kUnknown && !training.was_closed) {
        excused |= kWeights;
    }
    return excused | (is_accepted ? trait_set(Trait::kSite) : 0);
}

}  // namespace

TraitSet differing_traits(const Profile& one, const Profile& other) {
    TraitSet differing = 0;
    for (std::size_t trait = 0; trait < std::min({one.traits.size(), other.traits.size(), kTraitCount}); ++trait) {
        differing |= one.traits[trait] != other.traits[trait] ? trait_set(trait) : 0;
    }
    return differing;
}

bool add_distinction(Profile& profile, TraitSet distinction) {
    const bool is_new = std::ranges::count(profile.distinctions, distinction) == 0;
    if (is_new) {
        profile.distinctions.push_back(distinction);
    }
    return is_new;
}

bool are_lookalikes(TraitSet distinction) {
    return (distinction & ~kWeights) == 0;
}

bool is_sibling_of_earlier(const Profile& earlier, const Profile& now) {
    return (differing_traits(earlier, now) & (kInputTraits | kPlaceTraits)) != 0 ||
           std::ranges::any_of(earlier.distinctions, are_lookalikes);
}

// For each sibling, the call must agree with the training in a trait in which that sibling differs. Inputs count first,
// because a checkpoint or a skipped call can change the other traits.
bool is_told_from_siblings(const Profile& training, const OpeningCall& call) {
    const auto tells = [equal = ~differing_traits(training, call.profile)](TraitSet distinction) {
        const TraitSet steady = distinction & (kInputTraits | kPlaceTraits);
        return ((steady != 0 ? steady : distinction & ~kWeights) & equal) != 0;
    };
    const auto is_told_from = [&training, &tells](const Profile& sibling) {
        return tells(differing_traits(training, sibling));
    };
    // Records of release 0.4.0 have no traits. The number of their call stands for them.
    return training.traits.empty() ||
           (training.distinctions.empty() ? std::ranges::all_of(call.siblings, is_told_from)
                                          : std::ranges::all_of(training.distinctions, tells));
}

std::string doubt_about(const Profile& training, bool has_ended, const OpeningCall& call, Occasion occasion) {
    const TraitSet differing = differing_traits(training, call.profile);
    if (const TraitSet unexplained = differing & ~excused_traits(training, has_ended, call, occasion)) {
        return difference_text(unexplained);
    }
    return is_told_from_siblings(training, call) ? "" : "ddlaunch cannot tell it from the program's other trainings";
}

Trait trait_named(std::string_view name) {
    constexpr std::array<std::string_view, kTraitCount> kNames{"tensors",  "values", "arguments", "directory", "data",
                                                               "settings", "shapes", "seed",      "site"};
    const auto* const found = std::ranges::find(kNames, name);
    if (found == kNames.end()) {
        throw std::invalid_argument(concat({"snapshots: unknown trait ", name}));
    }
    return static_cast<Trait>(found - kNames.begin());
}

std::string difference_text(TraitSet traits) {
    constexpr std::array<std::string_view, kTraitCount> kShownNames{"initial weights", "initial values", "arguments",
                                                                    "folder",          "data",           "settings",
                                                                    "tensor shapes",   "seed",           "call"};
    std::vector<std::string> names;
    for (std::size_t trait = 0; trait < kTraitCount; ++trait) {
        if ((traits & trait_set(trait)) != 0) {
            names.emplace_back(kShownNames[trait]);
        }
    }
    return names.empty() ? "" : "the training now differs in its " + join(names, " and ");
}

}  // namespace ddl::state
