#include "state/checkpoints/leftovers.hpp"

#include <gmock/gmock.h>

namespace ddl::state {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

std::string shard_name(std::uint64_t step, std::uint64_t id = 7) {
    return file_name_of({1, 1, step}, {0, id});
}

TEST(Leftovers, AreUnfinishedFilesAndShardsAfterTheNewestCheckpoint) {
    const std::string list = file_name_of({1, 1, 2});
    EXPECT_THAT(find_leftovers({"notes.partial", list, list + ".best", list + ".5.partial", shard_name(2),
                                shard_name(2) + ".5.partial", shard_name(3)},
                               {}, {1, 1, 2}, 2),
                ElementsAre(list + ".5.partial", shard_name(2) + ".5.partial", shard_name(3)));
}

TEST(Leftovers, AreShardsThatTheirListDoesNotNameUnlessItIsDamaged) {
    const std::vector<std::string> names{shard_name(1, 7), shard_name(1, 8)};
    EXPECT_THAT(find_leftovers(names, {{{1, 1, 1}, {{shard_name(1, 8)}}}}, {1, 1, 1}, 2),
                ElementsAre(shard_name(1, 7)));
    EXPECT_THAT(find_leftovers(names, {{{1, 1, 1}, std::nullopt}}, {}, 2), IsEmpty());
}

TEST(Leftovers, OnADiskWithoutListsAreTheShardsBeyondThoseThatStay) {
    EXPECT_THAT(find_leftovers({shard_name(1), shard_name(2), shard_name(3)}, {}, {1, 1, 3}, 2),
                ElementsAre(shard_name(1)));
}

}  // namespace
}  // namespace ddl::state
