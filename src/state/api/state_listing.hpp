// Lists the tensors ("pieces") of which a program's named state currently consists, with their addresses.
//
// A new listing is made for each snapshot and each load. Listing calls the program's callbacks, but does not itself
// read or write the tensors. It throws std::invalid_argument, with the state's name, if the program describes state
// wrongly.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "ddlaunch/named_state.hpp"
#include "state/format/piece.hpp"

namespace ddl::state {

inline constexpr std::string_view kResizedPrefix = ".resized.";
inline constexpr std::string_view kLastSnapshotMark = ".finished";
inline constexpr std::string_view kReplicasApartMark = ".apart";

struct ListedPiece {
    ddlaunch::detail::StatePiece memory;  // the piece as the program has described it
    Piece stored;                         // the piece's entry in the snapshot's table
    std::string_view bytes;               // the piece's memory, which may be on a CUDA device
};

struct ListedSetting {
    std::string name;
    std::string consequence;
    double value;
    const double* loaded;  // points to where a load puts the snapshot's value of this setting
};

struct ListedGenerator {
    std::string name;
    std::function<void(std::uint64_t)> seed;
};

// Describes what the snapshot that is being loaded contains for this rank.
struct SnapshotContents {
    std::map<std::string, Extents> shapes{};
    bool is_new_rank = false;
    // The vectors that the program has resized since the snapshot. The load restores their saved length, although the
    // snapshot does not mark them as resized.
    std::set<std::string> resized_since{};
};

struct StateListing {
    std::vector<ListedPiece> pieces;
    std::vector<ListedSetting> settings;
    std::vector<std::function<void()>> after_load;
    // Maps the name of each piece that is loaded last to a function that returns the piece's address. These pieces are
    // loaded after the `after_load` actions, because those actions may reallocate them.
    std::map<std::string, std::function<void*()>> late_targets;
    // On a rank that was added after the snapshot, own() state is not loaded and appears only in these two lists:
    // random generators are reseeded, and all other objects keep their initial values.
    std::vector<ListedGenerator> generators_to_seed;
    std::vector<std::string> kept_fresh;
};

// Lists all pieces of `state`. For a load, `loading` describes the snapshot. Otherwise it is null.
[[nodiscard]] StateListing list_state(std::span<const ddlaunch::NamedState> state, int rank,
                                      const SnapshotContents* loading = nullptr);

// Returns the element size of a safetensors dtype such as "F32", or 0 if the name is unknown.
[[nodiscard]] std::uint64_t bytes_of_type_name(std::string_view type);
[[noreturn]] void refuse_named_state(std::string_view name, std::string_view predicate);
// Formats names for a message. It quotes the first five, and adds "and N more" for the rest.
[[nodiscard]] std::string quoted_state_names(const std::vector<std::string>& names);

}  // namespace ddl::state
