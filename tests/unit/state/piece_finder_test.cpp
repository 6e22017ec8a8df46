// Which tables a rank reads to find its boxes, and what it says when they are not there.
#include "state/pieces/piece_finder.hpp"

#include <gmock/gmock.h>

#include <algorithm>
#include <random>

namespace ddl::state {
namespace {

using testing::HasSubstr;
using PiecesOfRank = std::function<std::vector<Piece>(std::uint64_t rank)>;

Piece whole_shard(const std::string& name, const Extents& shape) {
    return {name, "F32", 4, PieceKind::kShard, shape, whole_box(shape), row_major(shape.size())};
}

// Cuts as torch.chunk does: the last chunks may be short or empty.
Piece chunk_of(Piece piece, std::size_t axis, std::uint64_t index, std::uint64_t count) {
    const std::uint64_t extent = piece.box.shape[axis];
    const std::uint64_t size = (extent + count - 1) / count;
    const std::uint64_t first = std::min(index * size, extent);
    piece.box.offsets[axis] += first;
    piece.box.shape[axis] = std::min(size, extent - first);
    return piece;
}

struct CountingFinder {
    CountingFinder(std::uint64_t world_size, std::uint64_t start, const PiecesOfRank& pieces_of)
        : finder(world_size, start, [this, world_size, pieces_of](std::uint64_t part) {
              TableSections table;
              if (part < world_size) {
                  ++tables_read;
                  EXPECT_TRUE(table.set(0, pieces_of(part)));
              }
              return *PieceTable::decode(*table.encode(UINT64_MAX), UINT64_MAX);
          }) {
    }

    std::size_t tables_read = 0;
    PieceFinder finder;
};

TEST(PieceFinder, AHalfTypeLoadsWhatAnOlderProgramStoredAsBytes) {
    const auto fits = [](const char* stored, const char* wanted) {
        Piece piece{"weights", stored, 2, PieceKind::kShard, {3}, whole_box({3}), row_major(1)};
        CountingFinder counting(1, 0, [piece](std::uint64_t) { return std::vector{piece}; });
        piece.type = wanted;
        return counting.finder.find(piece, 0).has_value();
    };
    EXPECT_TRUE(fits("BYTES2", "BF16"));
    EXPECT_FALSE(fits("F16", "BF16"));
    EXPECT_FALSE(fits("BYTES2", "I16"));
}

// The dimensions of a mesh, the outermost first.
struct Mesh {
    std::uint64_t stages = 1;
    std::uint64_t replicas = 1;
    std::uint64_t shards = 1;
    std::uint64_t tensor_ranks = 1;

    [[nodiscard]] std::uint64_t size() const {
        return stages * replicas * shards * tensor_ranks;
    }

    // Tensor parallelism cuts the rows of some tensors and the columns of others. FSDP then cuts the rows again.
    std::vector<Piece> operator()(std::uint64_t rank) const {
        const std::vector<Extents> shapes{{50257, 4096}, {4096, 11008}, {11008, 4096}, {1010, 64}, {8, 4096}};
        const std::uint64_t layers = stages == 1 ? 1 : 40 / stages;
        const std::uint64_t first_layer = rank / (size() / stages) * layers;
        std::vector<Piece> pieces;
        for (std::uint64_t layer = first_layer; layer < first_layer + layers; ++layer) {
            for (std::size_t index = 0; index < shapes.size(); ++index) {
                const Piece whole = whole_shard(extents_text({layer, index}), shapes[index]);
                const Piece of_tensor_rank = chunk_of(whole, index % 2, rank % tensor_ranks, tensor_ranks);
                pieces.push_back(chunk_of(of_tensor_rank, 0, rank / tensor_ranks % shards, shards));
            }
        }
        return pieces;
    }
};

// The layout of Megatron. A weight's first axis counts the layers. Each place in the model has an optimiser's buffer of
// its own name, which the data-parallel ranks cut. A rank's slice has a box for each parameter in it.
struct StackedLayers {
    std::uint64_t stages = 1;
    std::uint64_t replicas = 1;
    std::uint64_t tensor_ranks = 1;

    [[nodiscard]] std::uint64_t size() const {
        return stages * replicas * tensor_ranks;
    }

    std::vector<Piece> operator()(std::uint64_t rank) const {
        const std::uint64_t stage = rank / (size() / stages);
        const std::uint64_t tensor_rank = rank % tensor_ranks;
        const Piece weights = chunk_of(whole_shard("weights", {4 * stages, 4096, 64}), 0, stage, stages);
        const Piece buffer = whole_shard(extents_text({stage, tensor_rank}), {1'000'000'007});
        std::vector<Piece> pieces;
        for (std::uint64_t index = 0; index < 4; ++index) {
            pieces.push_back(chunk_of(chunk_of(weights, 1, tensor_rank, tensor_ranks), 0, index, 4));
            pieces.push_back(chunk_of(chunk_of(buffer, 0, rank / tensor_ranks % replicas, replicas), 0, index, 4));
        }
        return pieces;
    }
};

// Tries every 37th rank from the last one down, which meets each place along the inner dimensions.
template <class Layout = Mesh>
std::size_t most_tables_read(const Layout& before, const Layout& after) {
    std::size_t most = 0;
    for (std::uint64_t rank = (after.size() - 1) % 37; rank < after.size(); rank += 37) {
        CountingFinder counting(before.size(), proportional_rank(rank, after.size(), before.size()), before);
        for (const Piece& wanted : after(rank)) {
            std::uint64_t elements = 0;
            for (const PieceSource& source : counting.finder.find(wanted, 0).value_or(std::vector<PieceSource>())) {
                elements += source.region.elements();
            }
            EXPECT_EQ(elements, wanted.box.elements()) << rank << " " << wanted.name;
        }
        most = std::max(most, counting.tables_read);
    }
    return most;
}

TEST(PieceFinder, ReadsOnlyItsOwnTableOnTheSameMesh) {
    EXPECT_EQ(most_tables_read({4, 4, 16, 4}, {4, 4, 16, 4}), 1U);
}

TEST(PieceFinder, ReadsFewTablesOfUnevenChunks) {
    EXPECT_LE(most_tables_read({.shards = 1024}, {.shards = 1000}), 12U);
    EXPECT_LE(most_tables_read({.shards = 1000}, {.shards = 1024}), 12U);
}

TEST(PieceFinder, ReadsFewTablesOfReplicatedShards) {
    EXPECT_LE(most_tables_read({.replicas = 128, .shards = 8}, {.replicas = 125, .shards = 8}), 6U);
    EXPECT_LE(most_tables_read({.replicas = 8, .shards = 128}, {.replicas = 8, .shards = 125}), 6U);
}

TEST(PieceFinder, ReadsFewTablesOnMeshesOfTwoDimensions) {
    EXPECT_LE(most_tables_read({.shards = 128, .tensor_ranks = 8}, {.shards = 125, .tensor_ranks = 8}), 24U);
    EXPECT_LE(most_tables_read({.shards = 128, .tensor_ranks = 8}, {.shards = 250, .tensor_ranks = 4}), 32U);
}

TEST(PieceFinder, ReadsFewTablesOfPipelineStages) {
    EXPECT_LE(most_tables_read({.stages = 8, .shards = 128}, {.stages = 8, .shards = 125}), 6U);
    EXPECT_LE(most_tables_read({.stages = 8, .shards = 128}, {.stages = 10, .shards = 100}), 32U);
}

TEST(PieceFinder, ReadsFewTablesThatHaveSeveralShardsOfATensor) {
    EXPECT_EQ(most_tables_read<StackedLayers>({4, 32, 8}, {4, 32, 8}), 1U);
    EXPECT_LE(most_tables_read<StackedLayers>({4, 32, 8}, {4, 31, 8}), 64U);
    EXPECT_LE(most_tables_read<StackedLayers>({4, 31, 8}, {4, 32, 8}), 64U);
    EXPECT_LE(most_tables_read<StackedLayers>({1, 512, 8}, {1, 500, 8}), 64U);
    EXPECT_LE(most_tables_read<StackedLayers>({1, 1024, 1}, {1, 512, 1}), 8U);
}

TEST(PieceFinder, OnlyShardsOfOneTensorShareAName) {
    const Piece first = chunk_of(whole_shard("w", {8}), 0, 0, 2);
    const auto is_accepted_beside_it = [&first](const Piece& second) {
        return TableSections().set(0, std::vector{first, second}).has_value();
    };
    Piece own = first;
    own.kind = PieceKind::kOwn;
    EXPECT_TRUE(is_accepted_beside_it(chunk_of(whole_shard("w", {8}), 0, 1, 2)));
    EXPECT_FALSE(is_accepted_beside_it(whole_shard("w", {9})));
    EXPECT_FALSE(is_accepted_beside_it(own));
}

TEST(PieceFinder, FindsShardsThatFollowNoPattern) {
    for (unsigned seed = 0; seed < 100; ++seed) {
        const std::uint64_t size = 1 + seed;
        Extents places = row_major(size);
        std::ranges::shuffle(places, std::mt19937(seed));
        const Piece whole = whole_shard("w", {50, 3});
        const std::uint64_t holders = std::min<std::uint64_t>(size, 1 + seed % 20);
        CountingFinder counting(size, seed / 2, [&](std::uint64_t rank) {
            return places[rank] < holders ? std::vector{chunk_of(whole, 0, places[rank], holders)}
                                          : std::vector<Piece>();
        });
        EXPECT_TRUE(counting.finder.find(whole, 0)) << seed;
        EXPECT_LE(counting.tables_read, size) << seed;
    }
}

TEST(PieceFinder, NamesWhatDoesNotFit) {
    Piece own = whole_shard("seed", {1});
    own.kind = PieceKind::kOwn;
    CountingFinder counting(2, 0, [&own](std::uint64_t /*rank*/) {
        return std::vector{chunk_of(whole_shard("w", {8}), 0, 0, 2), own};
    });
    const auto error_of = [&counting](const Piece& wanted, std::uint64_t owner = 0) {
        const auto found = counting.finder.find(wanted, owner);
        return found ? "" : found.error().message;
    };
    EXPECT_THAT(error_of(whole_shard("w", {8})), HasSubstr("at [4]")) << "two equal halves are no whole";
    EXPECT_EQ(error_of(whole_shard("w", {9})), "w is F32 [8] in the snapshot, but F32 [9] in the program");
    Piece integers = whole_shard("w", {8});
    integers.type = "I32";
    EXPECT_THAT(error_of(integers), HasSubstr("I32"));
    EXPECT_THAT(error_of(whole_shard("other", {8})), HasSubstr("other is not"));
    EXPECT_THAT(error_of(whole_shard("seed", {1})), HasSubstr("own"));
    EXPECT_EQ(error_of(own, 1), "");
    EXPECT_THAT(error_of(own, 2), HasSubstr("rank 2"));
}

}  // namespace
}  // namespace ddl::state
