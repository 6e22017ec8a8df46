// The pieces that a program's named state consists of at one moment, each with its memory.
//
// Made anew for each snapshot and for a load. It calls the program's functions, but never touches that memory. Throws
// std::invalid_argument, with the name, for state that is described wrongly.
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

struct ListedPiece {
    ddlaunch::detail::StatePiece memory;  // as the program has listed it
    Piece stored;                         // as a part's table has it
    std::string_view bytes;               // these may lie on a device
};

struct ListedSetting {
    std::string name;
    std::string consequence;
    double value;
    const double* loaded;  // the memory of its piece
};

struct ListedGenerator {
    std::string name;
    std::function<void(std::uint64_t)> seed;
};

// What the snapshot that is being loaded holds for this rank.
struct SnapshotContents {
    std::map<std::string, Extents> shapes{};
    bool is_new_rank = false;
    std::set<std::string> resized_since{};  // vectors that take its length although it has no mark for them
};

struct StateListing {
    std::vector<ListedPiece> pieces;
    std::vector<ListedSetting> settings;
    std::vector<std::function<void()>> after_load;
    // These pieces are loaded after those actions, which may move them. Each function returns its piece's memory.
    std::map<std::string, std::function<void*()>> late_targets;
    // A new rank's own state is in these two, and in none of the above.
    std::vector<ListedGenerator> generators_to_seed;
    std::vector<std::string> kept_fresh;
};

// `loading` is null for a snapshot that is being taken.
[[nodiscard]] StateListing list_state(std::span<const ddlaunch::NamedState> state, int rank,
                                      const SnapshotContents* loading = nullptr);

[[nodiscard]] std::uint64_t bytes_of_type_name(std::string_view type);  // 0 for an unknown name
[[noreturn]] void refuse_named_state(std::string_view name, std::string_view predicate);
[[nodiscard]] std::string quoted_state_names(const std::vector<std::string>& names);  // only the first few

}  // namespace ddl::state
