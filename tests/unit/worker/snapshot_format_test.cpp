// The names and bytes of snapshots, which users store, and the time between two snapshots.
#include <gmock/gmock.h>

#include "wire/words.hpp"
#include "worker/snapshots/pacing.hpp"
#include "worker/snapshots/part_format.hpp"

namespace ddl::worker {
namespace {

using namespace std::chrono_literals;

constexpr wire::SnapshotId kStoredId{2, 5, 1000, 0xC, 8, 3, 0xA, 0xB};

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

TEST(StallAccount, SpreadsASlowSnapshotAndChargesItOnce) {
    StallAccount account;
    EXPECT_EQ(account.add(300ms), 300ms);
    EXPECT_EQ(account.add(40ms), 40ms) << "the first is paid for";
    std::chrono::nanoseconds paid = account.add(200ms);
    EXPECT_EQ(paid, 80ms);
    for (int turn = 0; turn < 99; ++turn) {
        paid += account.add(40ms);
    }
    EXPECT_EQ(std::chrono::round<std::chrono::milliseconds>(paid), 200ms + 99 * 40ms);
}

TEST(StallAccount, DoesNotChargeASuspension) {
    StallAccount account;
    account.add(40ms);
    EXPECT_LT(account.add(1h), 300ms);
    EXPECT_LT(account.add(40ms), 300ms);
}

TEST(SnapshotInterval, KeepsTheBudgetAndSparesTheStore) {
    const auto seconds = [](std::chrono::nanoseconds stall, double budget, int ranks, int failures) {
        return std::chrono::duration<double>(snapshot_interval(stall, budget, ranks, failures)).count();
    };
    EXPECT_NEAR(seconds(300ms, 0.03, 8, 0), 10, 0.001);
    EXPECT_NEAR(seconds(300ms, 0.1, 8, 0), 3, 0.001);
    EXPECT_NEAR(seconds(1us, 0.03, 8, 0), 1, 0.01);
    EXPECT_NEAR(seconds(1us, 0.03, 16'000, 0), 17, 0.01);
    EXPECT_NEAR(seconds(1us, 0.03, 8, 3), 8, 0.1);
    EXPECT_NEAR(seconds(1us, 0.03, 8, 1000), 300, 0.01);
}

TEST(SnapshotInterval, KeepsChecksBelowAThousandthOfTheTimeAfterTheFirstOnes) {
    EXPECT_EQ(interval_for_checks(0), 0s);
    EXPECT_GT(interval_for_checks(100), 1000 * 1400us);
}

}  // namespace
}  // namespace ddl::worker
