#include "run/output/result_file.hpp"

#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <future>
#include <nlohmann/json.hpp>

#include "os/fd.hpp"
#include "os/write_all.hpp"
#include "run/workers/error_file.hpp"
#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;

wire::JobOver over(int exit_code, const std::string& why) {
    wire::JobOver job;
    job.exit_code = exit_code;
    job.why = why;
    return job;
}

TEST(ResultFile, HoldsOneObjectAndNothingOfAnEarlierJob) {
    testing::ScratchDirectory directory;
    const std::string path = directory / "result.json";
    ASSERT_TRUE(replace_file(result_text(path, over(7, std::string(1000, 'x')), {})));
    ASSERT_TRUE(replace_file(result_text(path, over(3, "short"), {})));
    const auto json = nlohmann::json::parse(testing::content_of(path));
    EXPECT_EQ(json["exit_code"], 3);
    EXPECT_EQ(json["why"], "short");
}

TEST(ResultFile, OwnErrorFileIsTorchelastics) {
    testing::ScratchDirectory directory;
    const std::string path = directory / "error.json";
    ASSERT_TRUE(replace_file(own_error_text(path, over(7, "rank 3 said \"no\""))));
    const auto message = nlohmann::json::parse(testing::content_of(path))["message"];
    EXPECT_EQ(message["message"], "rank 3 said \"no\"");
    EXPECT_THAT(message["extraInfo"]["py_callstack"].get<std::string>(), HasSubstr("exit code 7"));
    EXPECT_THAT(read_error_file(path), HasSubstr("rank 3 said")) << "by a launcher around this one";
    const Result<void> nowhere = replace_file(own_error_text("/proc/absent/error", over(1, "")));
    EXPECT_THAT(nowhere ? "" : nowhere.error().message, HasSubstr("TORCHELASTIC_ERROR_FILE /proc/absent/error"));
}

TEST(ResultFile, WhatCannotBeWrittenIsNamed) {
    const Result<void> nowhere = replace_file(result_text("/proc/absent/result", over(0, ""), {}));
    ASSERT_FALSE(nowhere);
    EXPECT_THAT(nowhere.error().message, AllOf(HasSubstr("/proc/absent/result"), HasSubstr("No such file")));
    const Result<void> full = replace_file(result_text("/dev/full", over(0, ""), {}));
    ASSERT_FALSE(full);
    EXPECT_THAT(full.error().message, HasSubstr("No space left"));
}

TEST(ResultFile, IsCheckedWithoutLosingWhatItHolds) {
    testing::ScratchDirectory directory;
    const std::string path = directory / "result.json";
    ASSERT_TRUE(check_result_file(path));
    EXPECT_TRUE(std::filesystem::exists(path));
    ASSERT_TRUE(replace_file(result_text(path, over(7, ""), {})));
    ASSERT_TRUE(check_result_file(path));
    EXPECT_EQ(nlohmann::json::parse(testing::content_of(path))["exit_code"], 7);
    const auto nowhere = check_result_file("/proc/absent/result");
    ASSERT_FALSE(nowhere);
    EXPECT_EQ(nowhere.error().message, "--result-file: cannot open /proc/absent/result: No such file or directory");
    const auto folder = check_result_file(directory.path());
    ASSERT_FALSE(folder);
    EXPECT_THAT(folder.error().message, HasSubstr("Is a directory"));
}

TEST(ResultFile, APipeMayGetItsReaderLater) {
    testing::ScratchDirectory directory;
    const std::string path = directory / "pipe";
    ASSERT_EQ(::mkfifo(path.c_str(), 0600), 0);
    EXPECT_TRUE(check_result_file(path));
}

TEST(ResultFile, APipeWithoutAReaderIsNotWaitedFor) {
    testing::ScratchDirectory directory;
    const std::string path = directory / "pipe";
    ASSERT_EQ(::mkfifo(path.c_str(), 0600), 0);
    EXPECT_FALSE(replace_file(result_text(path, over(0, ""), {})));
}

TEST(ResultFile, IsNotMixedWithThatOfANodeThatIsStillWriting) {
    testing::ScratchDirectory directory;
    const std::string path = directory / "result.json";
    os::Fd other(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0666));
    ASSERT_EQ(::flock(other.get(), LOCK_EX), 0);
    auto ours = std::async(std::launch::async, [&path] { return replace_file({"", path, "short", {}}); });
    EXPECT_EQ(ours.wait_for(std::chrono::milliseconds(20)), std::future_status::timeout);
    ASSERT_EQ(os::write_all(other.get(), "a longer text"), 0);
    other.reset();
    EXPECT_TRUE(ours.get());
    EXPECT_EQ(testing::content_of(path), "short");
}

TEST(ResultFile, AFollowerReplacesAllButTheCoordinatorsOfThisJob) {
    testing::ScratchDirectory directory;
    const std::string path = directory / "result.json";
    ASSERT_TRUE(replace_file(result_text(path, over(1, "a job before"), {}, {}, true)));
    const auto at_start = check_result_file(path);
    ASSERT_TRUE(at_start && *at_start);
    const auto after_writing = [&path, &at_start](const std::string& why, bool coordinates) {
        EXPECT_TRUE(replace_file(result_text(path, over(0, why), *at_start, {}, coordinates)));
        return nlohmann::json::parse(testing::content_of(path))["why"];
    };
    EXPECT_EQ(after_writing("\n  \"coordinator\": true,", false), "\n  \"coordinator\": true,");
    EXPECT_EQ(after_writing("second", false), "second");
    EXPECT_EQ(after_writing("the coordinator", true), "the coordinator");
    EXPECT_EQ(after_writing("late", false), "the coordinator");
}

TEST(ResultFile, ASnapshotIsOnDiskOnceAllNodesOfThisLaunchHaveNamedTheirParts) {
    testing::ScratchDirectory directory;
    const std::string path = directory / "result.json";
    const wire::SnapshotId id{.run = 1, .step = 9, .world_size = 2, .layout = wire::SnapshotId::kHasOwnParts};
    ASSERT_TRUE(replace_file(result_text(path, over(66, "a launch before"), {}, {}, true, {}, "", {"dir", id})));
    const auto at_start = check_result_file(path);
    ASSERT_TRUE(at_start && *at_start);
    const auto disk_step_after = [&path, &at_start, &id](std::uint64_t rank, std::uint64_t generation) {
        const wire::JobStatus past{.generation = generation};
        const core::SavedWork work{"dir", {}, id, {rank}};
        EXPECT_TRUE(replace_file(result_text(path, over(66, ""), *at_start, past, rank == 0, {}, "", work)));
        return nlohmann::json::parse(testing::content_of(path))["disk_step"].dump();
    };
    EXPECT_EQ(disk_step_after(0, 0), "null");
    EXPECT_EQ(disk_step_after(0, 2), "null");
    EXPECT_EQ(disk_step_after(1, 1), "null") << "that node has missed the last round";
    EXPECT_EQ(disk_step_after(1, 2), "9");
}

// On a file system that the nodes share.
TEST(ResultFile, ADoubtfulEndReplacesNobodysWord) {
    testing::ScratchDirectory directory;
    const std::string path = directory / "result.json";
    ASSERT_TRUE(replace_file(result_text(path, over(1, "a job before"), {})));
    const auto at_start = check_result_file(path);
    ASSERT_TRUE(at_start && *at_start);
    wire::JobOver lost = over(65, "no coordinator");
    lost.without_quorum = true;
    ASSERT_TRUE(replace_file(result_text(path, lost, *at_start)));
    EXPECT_EQ(nlohmann::json::parse(testing::content_of(path))["exit_code"], 65) << "nobody else has said anything";
    ASSERT_TRUE(replace_file(result_text(path, over(0, ""), *at_start)));
    ASSERT_TRUE(replace_file(result_text(path, lost, *at_start)));
    EXPECT_EQ(nlohmann::json::parse(testing::content_of(path))["exit_code"], 0);
}

}  // namespace
}  // namespace ddl::run
