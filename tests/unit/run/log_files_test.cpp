#include "run/output/log_files.hpp"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>
#include <set>

#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

plan::RankPlace place_of(const std::string& job_id, std::uint64_t generation = 1, int local_rank = 0) {
    plan::RankPlace place;
    place.job_id = job_id;
    place.generation = generation;
    place.local_rank = local_rank;
    return place;
}

TEST(LogFiles, LayoutIsPredictable) {
    const LogFiles files("/logs", "n1");
    EXPECT_EQ(files.node_directory(place_of("train", 3, 12)), "/logs/train/generation_3/0-n1");
    EXPECT_EQ(files.rank_directory(place_of("train", 3, 12)), "/logs/train/generation_3/0-n1/12");
}

TEST(LogFiles, AnUnusableDirectoryIsFoundBeforeItIsNeeded) {
    testing::ScratchDirectory directory;
    EXPECT_TRUE(check_log_directory(directory / "new/deeper"));
    EXPECT_TRUE(std::filesystem::is_directory(directory / "new/deeper"));
    std::ofstream(directory / "file") << "x";
    for (const char* name : {"file", "file/below"}) {
        const Result<void> checked = check_log_directory(directory / name);
        ASSERT_FALSE(checked);
        EXPECT_NE(checked.error().message.find("--log-dir: cannot write into " + (directory / name)),
                  std::string::npos);
    }
}

TEST(LogFiles, TwoNodesWithOneSharedDirectoryDoNotCollide) {
    testing::ScratchDirectory directory;
    const LogFiles one(directory.path(), "n1");
    const LogFiles two(directory.path(), "n2");
    EXPECT_NE(one.rank_directory(place_of("j")), two.rank_directory(place_of("j")));
    plan::RankPlace second = place_of("j");
    second.group_rank = 1;
    EXPECT_NE(one.rank_directory(place_of("j")), one.rank_directory(second)) << "two nodes of one name";
    EXPECT_EQ(one.rank_directory(second), directory / "j/generation_1/1-n1/0");
    EXPECT_NE(one.rank_directory(place_of("j", 1)), one.rank_directory(place_of("j", 2)));
}

TEST(LogFiles, PrivateDirectoryIsLazyPrivateAndRemoved) {
    testing::ScratchDirectory temporary;
    ::setenv("TMPDIR", temporary.path().c_str(), 1);
    {
        LogFiles files("", "n1");
        EXPECT_TRUE(temporary.empty());
        const auto one = files.private_error_file(place_of("j", 1, 0));
        const auto two = files.private_error_file(place_of("j", 1, 1));
        const auto later = files.private_error_file(place_of("j", 2, 0));
        ASSERT_TRUE(one && two && later);
        EXPECT_EQ((std::set<std::string>{*one, *two, *later}).size(), 3U);
        struct stat info {};
        ASSERT_EQ(::stat(std::filesystem::path(*one).parent_path().c_str(), &info), 0);
        EXPECT_EQ(info.st_mode & 0777U, 0700U);
        std::ofstream(*one) << "{}";
    }
    EXPECT_TRUE(temporary.empty());
    ::setenv("TMPDIR", (temporary / "missing").c_str(), 1);
    LogFiles files("", "n1");
    const auto none = files.private_error_file(place_of("j"));
    ASSERT_FALSE(none);
    EXPECT_NE(none.error().message.find("TMPDIR"), std::string::npos);
    ::unsetenv("TMPDIR");
}

TEST(LogFiles, AGivenPrivateDirectoryMustBeNew) {
    testing::ScratchDirectory temporary;
    const std::string path = temporary / "mine";
    {
        LogFiles files("", "n1");
        files.use_private_directory(path);
        EXPECT_EQ(files.private_error_file(place_of("j")).value_or("").rfind(path + "/", 0), 0U);
        LogFiles other("", "n1");
        other.use_private_directory(path);
        EXPECT_FALSE(other.private_error_file(place_of("j"))) << "somebody else's";
    }
    EXPECT_FALSE(std::filesystem::exists(path));
    EXPECT_EQ(private_directory_path("abc")[0], '/');
}

TEST(LogFiles, StaleErrorFileIsRemoved) {
    testing::ScratchDirectory temporary;
    LogFiles files("", "n1");
    files.use_private_directory(temporary / "mine");
    const std::string path = files.private_error_file(place_of("j")).value_or("");
    std::ofstream(path) << "of yesterday";
    EXPECT_EQ(files.private_error_file(place_of("j")).value_or(""), path);
    EXPECT_FALSE(std::filesystem::exists(path));
}

}  // namespace
}  // namespace ddl::run
