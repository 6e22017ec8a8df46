#include "state/training/recognition.hpp"

#include <algorithm>
#include <array>
#include <stdexcept>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::state {
namespace {

constexpr std::array<std::string_view, kTraitCount> kTraitNames{"tensors", "values",   "arguments", "directory",
                                                                "data",    "settings", "shapes"};

// Returns, for each sibling of the stored training, the set of traits in which the two differ. If the training knows of
// no siblings yet, the trainings that this round has already opened are taken as its siblings.
std::vector<TraitSet> distinctions_for(Profile training, const OpeningCall& call) {
    if (training.distinctions.empty()) {
        for (const Profile& sibling : call.siblings) {
            add_distinction(training, differing_traits(training, sibling));
        }
    }
    return training.distinctions;
}

// Returns the traits that a call must share with a training that has ended or was left. The program may skip such a
// training after a restart, so the inputs (data, settings and shapes) must always be equal. The initial state must be
// equal too in three cases: a sibling had the same initial state, which shows that the program seeds it; this round has
// already run steps; or the training has no siblings and its initial tensors equal the call's.
TraitSet traits_required_when_over(const std::vector<TraitSet>& distinctions, TraitSet differing,
                                   const OpeningCall& call) {
    const bool is_sole_and_seeded = distinctions.empty() && (differing & trait_set(Trait::kTensors)) == 0;
    TraitSet fresh_state = call.follows_steps || is_sole_and_seeded ? kFreshStateTraits : 0;
    for (const TraitSet distinction : distinctions) {
        fresh_state |= kFreshStateTraits & ~distinction;
    }
    return kInputTraits | (call.has_loaded_checkpoint || call.has_outlived_round ? 0 : fresh_state);
}

TraitSet required_traits(const Profile& training, bool has_ended, const OpeningCall& call) {
    if (call.has_identity) {
        return has_ended ? trait_set(Trait::kDirectory) : 0;
    }
    const TraitSet place = has_ended ? kPlaceTraits : 0;
    // At another world size, compare at most the arguments and the directory. All other traits may depend on that size.
    if (training.world_size != call.profile.world_size) {
        return place;
    }
    const std::vector<TraitSet> distinctions = distinctions_for(training, call);
    if (has_ended || training.was_left) {
        return place | traits_required_when_over(distinctions, differing_traits(training, call.profile), call);
    }
    return distinctions.empty() ? 0 : trait_set(Trait::kSettings, Trait::kShapes);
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

bool is_known_only_by_fresh_state(const Profile& profile) {
    return std::ranges::any_of(profile.distinctions, [](TraitSet one) { return (one & ~kFreshStateTraits) == 0; });
}

// For each sibling, the call must agree with the training in some trait in which that sibling differs. The initial
// state is used only for a sibling with equal inputs, because in a program that seeds once, the initial state depends
// on the order of the calls. Within the initial state, kTensors is used only if the sibling's kValues are equal.
bool is_singled_out(const Profile& training, const OpeningCall& call) {
    const TraitSet equal = ~differing_traits(training, call.profile);
    return std::ranges::all_of(distinctions_for(training, call), [equal](TraitSet distinction) {
        TraitSet telling = (distinction & kInputTraits) != 0 ? distinction & ~kFreshStateTraits : distinction;
        telling &= ~((distinction & trait_set(Trait::kValues)) != 0 ? trait_set(Trait::kTensors) : 0);
        return (telling & equal) != 0;
    });
}

bool is_recognised(const Profile& training, bool has_ended, const OpeningCall& call) {
    return is_singled_out(training, call) &&
           (differing_traits(training, call.profile) & required_traits(training, has_ended, call)) == 0;
}

Trait trait_named(std::string_view name) {
    const auto* const found = std::ranges::find(kTraitNames, name);
    if (found == kTraitNames.end()) {
        throw std::invalid_argument(concat({"snapshots: unknown trait ", name}));
    }
    return static_cast<Trait>(found - kTraitNames.begin());
}

std::string traits_text(TraitSet traits) {
    constexpr std::array<std::string_view, kTraitCount> kShownNames{
        "initial weights", "initial values", "arguments", "folder", "data", "settings", "tensor shapes"};
    std::vector<std::string> names;
    for (std::size_t trait = 0; trait < kTraitCount; ++trait) {
        if ((traits & trait_set(trait)) != 0) {
            names.emplace_back(kShownNames[trait]);
        }
    }
    return join(names, " and ");
}

}  // namespace ddl::state
