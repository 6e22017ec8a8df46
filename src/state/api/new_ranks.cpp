#include "state/api/new_ranks.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "ddlaunch/collectives.hpp"
#include "state/format/checksum.hpp"

namespace ddl::state {
namespace {

// Loads the state that the old rank `first` saved for these random engines, provided that the old rank `last` saved the
// same state. Otherwise it returns false and changes nothing.
bool continue_streams(const StateListing& engines, PieceReader& reader, int first, int last) try {
    std::vector<Piece> wanted;
    std::vector<void*> targets;
    for (const ListedPiece& piece : engines.pieces) {
        const auto saved_by = [&reader, &piece](int rank) {
            std::string bytes(piece.bytes.size(), '\0');
            reader.load(rank, {&piece.stored, 1}, std::vector<void*>{bytes.data()});
            return bytes;
        };
        if (saved_by(first) != saved_by(last)) {
            return false;
        }
        wanted.push_back(piece.stored);
        targets.push_back(piece.memory.data);
    }
    reader.load(first, wanted, targets);
    for (const auto& action : engines.after_load) {
        action();
    }
    return true;
} catch (const Misfit&) {  // the snapshot lacks these engines, because the program added them later
    return false;
}

// Lists the pieces and random generators of an object that was declared with own(). The listing is empty if the object
// contains no random generator.
StateListing list_own_engines(const ddlaunch::NamedState& object, int rank) {
    const SnapshotContents on_new_rank{.is_new_rank = true};
    auto generators = list_state({&object, 1}, rank, &on_new_rank).generators_to_seed;
    StateListing listing = generators.empty() ? StateListing() : list_state({&object, 1}, rank);
    listing.generators_to_seed = std::move(generators);
    return listing;
}

std::uint64_t digest_of_engines(const StateListing& engines) {
    std::uint64_t digest = 0;
    for (const ListedPiece& piece : engines.pieces) {
        digest += checksum_of(concat({piece.stored.name, piece.bytes}));
    }
    return digest;
}

}  // namespace

std::string find_own_weights(std::span<const ListedPiece> pieces) {
    const Piece* largest = nullptr;
    std::uint64_t shared_bytes = 0;
    bool shares_floats = false;
    for (const ListedPiece& listed : pieces) {
        const Piece& piece = listed.stored;
        const bool has_floats =
            (piece.type.starts_with('F') || piece.type == "BF16") && whole_box(piece.global_shape).elements() > 1;
        if (piece.kind != PieceKind::kOwn) {
            shared_bytes += piece.bytes();
            shares_floats = shares_floats || has_floats;
        } else if (piece.name.ends_with(".param_groups.0.lr")) {
            return piece.name.substr(0, piece.name.rfind(".param_groups"));
        } else if (has_floats && (largest == nullptr || piece.bytes() > largest->bytes())) {
            largest = &piece;
        }
    }
    return largest != nullptr && !shares_floats && largest->bytes() > shared_bytes ? largest->name : "";
}

void seed_new_ranks(std::span<const ddlaunch::NamedState> state, const ddlaunch::World& world, PieceReader& reader,
                    int old_world_size, std::uint64_t step) {
    std::vector<StateListing> objects;
    std::vector<std::uint64_t> digests;
    for (const ddlaunch::NamedState& one : state) {
        if (StateListing engines = list_own_engines(one, world.rank); !engines.pieces.empty()) {
            digests.push_back(digest_of_engines(engines));
            objects.push_back(std::move(engines));
        }
    }
    const auto digests_by_rank = ddlaunch::all_gather(digests);
    for (std::size_t object = 0, index = 0; world.rank >= old_world_size && object < objects.size(); ++object) {
        std::vector<int> alike;
        for (int rank = 0; rank <= world.rank; ++rank) {
            if (std::ranges::count(digests_by_rank[static_cast<std::size_t>(rank)], digests[object]) > 0) {
                alike.push_back(rank);
            }
        }
        const auto first_new = std::ranges::lower_bound(alike, old_world_size);
        const bool is_continued =
            first_new != alike.begin() && continue_streams(objects[object], reader, alike.front(), first_new[-1]);
        for (const ListedGenerator& generator : objects[object].generators_to_seed) {
            const std::string stream =
                concat({std::to_string(*first_new), " ", std::to_string(step), " ", std::to_string(index++)});
            if (!is_continued) {
                generator.seed(checksum_of(stream));
            }
        }
    }
}

}  // namespace ddl::state
