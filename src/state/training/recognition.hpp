// Decides whether a call certainly opens the same training as an earlier call did. The decision rests on traits, such
// as the data and the settings, and never on the order of the calls.
//
// This code does no I/O, and serves both restarts and new launches. All traits must be equal, unless a known fact
// explains a difference. The initial weights can only raise a doubt and never remove one, because a program that seeds
// once and skips a call gives that call's weights to the next.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "state/format/record.hpp"

namespace ddl::state {

[[nodiscard]] constexpr TraitSet trait_set(auto... traits) {
    return ((TraitSet{1} << static_cast<unsigned>(traits)) | ...);
}
inline constexpr TraitSet kPlaceTraits = trait_set(Trait::kArguments, Trait::kDirectory);
inline constexpr TraitSet kInputTraits = trait_set(Trait::kData, Trait::kSettings, Trait::kShapes, Trait::kSeed);

// Whether the program can make a call more than once. Only Python's stack shows that.
enum class CallSite : std::uint8_t { kUnknown, kOnce, kInLoop };
// kAcceptedChange is a launch whose changes are accepted, by --resume or because the job was requeued after an edit.
enum class Occasion : std::uint8_t { kNewLaunch, kRequeue, kRestart, kAcceptedChange };

// Describes the program's call that is opening a training, for comparison with the trainings seen earlier.
struct OpeningCall {
    Profile profile{};  // The call's traits. The profile's `distinctions` are still empty.
    CallSite site = CallSite::kUnknown;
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
// Whether two trainings with this distinction differ at most in their initial weights, so that neither is recognised.
[[nodiscard]] bool are_lookalikes(TraitSet distinction);
// Whether a new training is a sibling of an `earlier` one that it could not continue. Otherwise it may be a repetition.
[[nodiscard]] bool is_sibling_of_earlier(const Profile& earlier, const Profile& now);

// Whether the traits show that the call is none of the training's siblings.
[[nodiscard]] bool is_told_from_siblings(const Profile& training, const OpeningCall& call);
// Returns why the call may not be that training, as a clause for the user. Returns "" if it certainly is.
[[nodiscard]] std::string doubt_about(const Profile& training, bool has_ended, const OpeningCall& call,
                                      Occasion occasion);

[[nodiscard]] Trait trait_named(std::string_view name);  // throws std::invalid_argument for an unknown name
// Returns a clause for a message, such as "the training now differs in its data and settings", or "" for no traits.
[[nodiscard]] std::string difference_text(TraitSet traits);

}  // namespace ddl::state
