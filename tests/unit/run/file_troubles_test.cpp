#include "run/output/file_troubles.hpp"

#include <gtest/gtest.h>

namespace ddl::run {
namespace {

using namespace std::chrono_literals;

constexpr Instant kStart{1000s};
constexpr char kLogs[] = "log files below /logs";

TEST(FileTroubles, SixteenFilesOnOneDiskAreOneLineAndOneMore) {
    FileTroubles troubles;
    EXPECT_EQ(troubles.begins(1, kLogs, "No space left on device", 0, kStart),
              "log files below /logs: No space left on device (0 bytes free); the job goes on, and gaps will be marked "
              "in the file");
    for (std::uint32_t file = 2; file <= 16; ++file) {
        EXPECT_FALSE(troubles.begins(file, kLogs, "No space left on device", 0, kStart + 1s));
    }
    for (std::uint32_t file = 1; file < 16; ++file) {
        EXPECT_FALSE(troubles.ends(file, 1000));
    }
    EXPECT_EQ(troubles.ends(16, 500), "log files below /logs: resumed; 15 KB are missing");
    EXPECT_FALSE(troubles.ends(16, 500)) << "it is in no trouble";
}

TEST(FileTroubles, EachKindAndEachSubjectIsTold) {
    FileTroubles troubles;
    EXPECT_TRUE(troubles.begins(1, kLogs, "No space left on device", 0, kStart));
    EXPECT_TRUE(troubles.begins(1, kLogs, "Input/output error", std::nullopt, kStart));
    EXPECT_EQ(troubles.begins(2, "--events /e", "Input/output error", std::nullopt, kStart),
              "--events /e: Input/output error; the job goes on, and gaps will be marked in the file");
    EXPECT_EQ(troubles.ends(1, 0), "log files below /logs: resumed; nothing is missing");
}

TEST(FileTroubles, ADiskThatComesAndGoesIsToldOfEveryTenMinutes) {
    FileTroubles troubles;
    EXPECT_TRUE(troubles.begins(1, kLogs, "full", 0, kStart));
    EXPECT_TRUE(troubles.ends(1, 10));
    EXPECT_FALSE(troubles.begins(1, kLogs, "full", 0, kStart + 5s));
    EXPECT_FALSE(troubles.ends(1, 10)) << "nobody heard that it had begun";
    EXPECT_TRUE(troubles.begins(1, kLogs, "full", 0, kStart + FileTroubles::kQuiet));
}

TEST(ReadableSize, HasTwoDigitsAtLeastWhereThereAreAny) {
    EXPECT_EQ(readable_size(0), "0 bytes");
    EXPECT_EQ(readable_size(999), "999 bytes");
    EXPECT_EQ(readable_size(1'250), "1.2 KB");
    EXPECT_EQ(readable_size(340'900), "340 KB");
    EXPECT_EQ(readable_size(1'000'000'000), "1 GB");
    EXPECT_EQ(readable_size(7'654'321'000'000'000), "7654 TB");
}

}  // namespace
}  // namespace ddl::run
