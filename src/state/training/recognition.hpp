// Decides whether a call opens the same training as an earlier call did. The decision rests on traits, such as the
// data, the settings and the initial weights, and never on the order of the calls.
//
// This code does no I/O, and serves both restarts and new launches. A training remembers in which traits each sibling
// (another training of the same program) differed from it. A call must agree with the training in at least one trait of
// each such set. So a trait that changes with every start does no harm as long as another trait tells the trainings
// apart. A training that equals a sibling in all traits matches no call.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "state/format/record.hpp"

namespace ddl::state {

[[nodiscard]] constexpr TraitSet trait_set(auto... traits) {
    return ((TraitSet{1} << static_cast<unsigned>(traits)) | ...);
}
inline constexpr TraitSet kFreshStateTraits = trait_set(Trait::kTensors, Trait::kValues);
inline constexpr TraitSet kPlaceTraits = trait_set(Trait::kArguments, Trait::kDirectory);
inline constexpr TraitSet kInputTraits = trait_set(Trait::kData, Trait::kSettings, Trait::kShapes);

// Describes the program's call that is opening a training, for comparison with the trainings seen earlier.
struct OpeningCall {
    Profile profile{};  // The call's traits. The profile's `distinctions` are still empty.
    bool has_identity = false;
    // Whether the program has loaded or will load a checkpoint of its own, so that its state is not the initial one.
    bool has_loaded_checkpoint = false;
    // Whether the process has survived an earlier round under run_elastic, so that its state may already be trained.
    bool has_outlived_round = false;
    // The profiles of the other trainings with the same identity that this round has opened.
    std::vector<Profile> siblings{};
    // Whether one of `siblings` still had steps to run when it was opened.
    bool follows_steps = false;
};

[[nodiscard]] TraitSet differing_traits(const Profile& one, const Profile& other);
// Records that a sibling differs from `profile` in the given traits. Returns false if that set was already recorded.
bool add_distinction(Profile& profile, TraitSet distinction);
// Whether some sibling differs from this training in nothing but its initial state.
[[nodiscard]] bool is_known_only_by_fresh_state(const Profile& profile);

// Whether the traits show that the call is `training` and not one of its siblings. This is enough to continue the
// training if the user asks for that with --resume.
[[nodiscard]] bool is_singled_out(const Profile& training, const OpeningCall& call);
// Whether the call may continue `training` without an explicit --resume. This needs is_singled_out(), and further
// traits must be equal, depending on whether the training has ended or has siblings.
[[nodiscard]] bool is_recognised(const Profile& training, bool has_ended, const OpeningCall& call);

[[nodiscard]] Trait trait_named(std::string_view name);  // throws std::invalid_argument for an unknown name
// Returns the names of the traits for a message, such as "data and settings".
[[nodiscard]] std::string traits_text(TraitSet traits);

}  // namespace ddl::state
