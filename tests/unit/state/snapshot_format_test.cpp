// The names and bytes of snapshots, which users store.
#include <gmock/gmock.h>

#include "state/format/part_format.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

constexpr wire::SnapshotId kStoredId{2, 5, 1000, 0xC, 8, 3, wire::TrainingKey{0xA}, wire::LineageId{0xB}};

TEST(SnapshotNames, AreThoseOfFormat1) {
    const std::string stem = "run2-gen5-step1000-of8-3-a-b-c";
    EXPECT_EQ(wire::parse_part_name(stem + ".rank7"), (wire::PartName{kStoredId, 7}));
    EXPECT_EQ(wire::parse_part_name(stem + ".replicated"), (wire::PartName{kStoredId, 8}));
    for (const char* ending : {"", ".rank8", ".rank9", ".rank07", ".rank7.partial", ".rank7 (copy)", ".files1"}) {
        EXPECT_FALSE(wire::parse_part_name(stem + ending)) << ending;
        EXPECT_EQ(wire::snapshot_in_name(stem + ending), kStoredId) << ending;
    }
    for (const char* other :
         {"run2-gen5-step1000.ckpt", "run0-gen1-step1-of1-1-a-b-c", "run1-gen1-step1-of0-1-a-b-c"}) {
        EXPECT_FALSE(wire::snapshot_in_name(other)) << other;
    }
}

TEST(SnapshotParts, AreThoseOfFormat1) {
    const std::string data = "state" + wire::encode_words({2, 0}) + "a/" + wire::encode_words({3, 4}) + "a/bfile" +
                             wire::encode_words({5, 1234, 0xC, 7, 1});
    const PartContents contents = decode_part({kStoredId, 7}, data).value_or(PartContents());
    EXPECT_EQ(contents.bytes, "state");
    EXPECT_EQ(contents.taken_at, 1234U);
    ASSERT_EQ(contents.files.size(), 2U);
    EXPECT_EQ(contents.files[1].path, "a/b");
    EXPECT_EQ(contents.files[1].bytes, "file");
    EXPECT_FALSE(decode_part({kStoredId, 6}, data)) << "a renamed file is another rank's";
}

TEST(SnapshotParts, KeepTheirFilesInTheFolder) {
    for (const char* path : {"/etc/x", "../x", "a/../../x", ""}) {
        EXPECT_FALSE(decode_part({}, encode_file_head(path, 0) + encode_trailer({}, 0, 0))) << path;
    }
    EXPECT_TRUE(decode_part({}, encode_file_head("a..b", 0) + encode_trailer({}, 0, 0)));
}

}  // namespace
}  // namespace ddl::state
