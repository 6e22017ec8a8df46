// Which pipes lead to a log, and which may carry data.
#include "run/output/stdout_purpose.hpp"

#include <gtest/gtest.h>

namespace ddl::run {
namespace {

bool is_log_below(const PipeCreator& creator) {
    return is_log_pipe({"pipe:[1]", "pipe:[2]", creator});
}

TEST(StdoutPurpose, OnlyTwoUnnamedPipesCanBeALog) {
    EXPECT_TRUE(is_log_pipe({"pipe:[1]", "pipe:[2]"})) << "the first process of a container";
    EXPECT_FALSE(is_log_pipe({"pipe:[1]", "pipe:[1]"}));
    EXPECT_FALSE(is_log_pipe({"pipe:[1]", "/dev/pts/0"}));
    EXPECT_FALSE(is_log_pipe({"pipe:[1]", "/data/errors"}));
    EXPECT_FALSE(is_log_pipe({"/data/rows", "pipe:[2]"}));
    EXPECT_FALSE(is_log_pipe({"", ""}));
}

TEST(StdoutPurpose, ServicesCollectLogs) {
    EXPECT_TRUE(is_log_below(
        {.command = "slurmstepd", .is_in_our_session = true, .shares_stderr = true, .reads_stderr = true}));
    EXPECT_TRUE(is_log_below({.command = "slurmstepd", .is_in_our_session = true})) << "its descriptors are root's";
    EXPECT_TRUE(is_log_below({.command = "conmon", .reads_stderr = true}));
}

TEST(StdoutPurpose, AShellsPipelineAndAProgramsCaptureCarryData) {
    EXPECT_FALSE(is_log_below({.command = "bash", .is_in_our_session = true, .shares_stderr = true}));
    EXPECT_FALSE(is_log_below({.command = "bash", .shares_stderr = true})) << "behind setsid";
    EXPECT_FALSE(is_log_below({.command = "python3", .is_in_our_session = true, .reads_stderr = true}));
}

}  // namespace
}  // namespace ddl::run
