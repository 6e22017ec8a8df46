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

// A training that was sole so far must also be told from those that this round has opened.
std::vector<TraitSet> distinctions_for(Profile training, const OpeningCall& call) {
    if (training.distinctions.empty()) {
        for (const Profile& sibling : call.siblings) {
            add_distinction(training, differing_traits(training, sibling));
        }
    }
    return training.distinctions;
}

// The program may have skipped this training, so the inputs must be equal. Fresh state must be equal too if a sibling
// had the same, which shows that it is seeded, if this round has already trained, or if a sole training has equal
// tensors.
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
    if (training.world_size != call.profile.world_size) {  // a program may derive all other traits from that size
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

// Fresh state counts only where the inputs are equal: in a program that seeds once, it depends on the order of calls.
// Likewise, tensors count only where the values are equal.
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
