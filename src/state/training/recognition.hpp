// Whether a call is the same training as an earlier one, judged by their traits and never by the order of calls.
//
// Pure. Restarts and new launches use the same rules. A training remembers in which traits each sibling differed from
// it, and a call must agree with it in at least one trait of each such set. So a trait that changes with every start
// does no harm while another one tells the trainings apart, and a training with an equal sibling matches no call.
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

// A call that opens a training.
struct OpeningCall {
    Profile profile{};  // it has no distinctions yet
    bool has_identity = false;
    bool has_loaded_checkpoint = false;  // the program has loaded one of its own, or will, so its state is not fresh
    bool has_outlived_round = false;     // under run_elastic; its state may not be fresh either
    std::vector<Profile> siblings{};     // those that this round has opened
    bool follows_steps = false;          // one of them had steps left to make
};

[[nodiscard]] TraitSet differing_traits(const Profile& one, const Profile& other);
bool add_distinction(Profile& profile, TraitSet distinction);             // false: it was known
[[nodiscard]] bool is_known_only_by_fresh_state(const Profile& profile);  // nothing else tells it from some sibling

// Whether something shows that the call is that training and none of its siblings. That is enough if the user asks.
[[nodiscard]] bool is_singled_out(const Profile& training, const OpeningCall& call);
// Whether the call also has all traits that must be equal for it to continue the training unasked.
[[nodiscard]] bool is_recognised(const Profile& training, bool has_ended, const OpeningCall& call);

[[nodiscard]] Trait trait_named(std::string_view name);  // throws std::invalid_argument for an unknown name
[[nodiscard]] std::string traits_text(TraitSet traits);  // such as "data, settings"

}  // namespace ddl::state
