#include <gtest/gtest.h>

#include "state/training/arguments.hpp"
#include "state/training/variables.hpp"

namespace ddl::state {
namespace {

// Describes a launch on one host with one flag.
Description launch_with(const char* flag, const char* value, const char* host = "", const char* job = "") {
    return {.arguments = comparable_arguments({"train.py", flag, value}, {}), .job = job, .quoted_hosts = {host}};
}

bool are_same(const Description& earlier, const Description& now, bool ignores_job = false) {
    return are_same_arguments({.description = earlier, .profile = {.command_digest = 1}}, now, ignores_job);
}

TEST(TrainingArguments, OnlyCredentialsAndTheJobsHostsAreLeftOut) {
    const auto is_ignored = [](const char* flag, const char* earlier, const char* now) {
        return are_same(launch_with(flag, earlier, "gpu1"), launch_with(flag, now, "gpu22"));
    };
    EXPECT_TRUE(is_ignored("--hf_token", "one", "other"));
    EXPECT_TRUE(is_ignored("--db-password", "hunter2", "swordfish"));
    EXPECT_TRUE(is_ignored("--server", "gpu1:80", "gpu22:80"));
    EXPECT_TRUE(is_ignored("--run_name", "exp-gpu1", "exp-gpu22"));
    EXPECT_FALSE(is_ignored("--run_name", "exp-gpu12", "exp-gpu222"));
    EXPECT_FALSE(is_ignored("--run_name", "20260314-091530", "20260314-104501"));
    EXPECT_FALSE(is_ignored("--redis-host", "red", "blue"));
    EXPECT_FALSE(is_ignored("--label_key", "label1", "label2"));
    EXPECT_FALSE(is_ignored("--placeholder_token", "<cat>", "<dog>"));
    EXPECT_EQ(digest_of_command(launch_with("--server", "gpu1", "gpu1")),
              digest_of_command(launch_with("--server", "gpu22", "gpu22")));
}

TEST(TrainingArguments, ARecordOfAnEarlierReleaseMayQuoteAHostThatItHasNotNoted) {
    const Description now = launch_with("--server", "gpu22", "gpu22");
    EXPECT_TRUE(are_same_arguments({launch_with("--server", "gpu1")}, now));
    EXPECT_FALSE(are_same(launch_with("--server", "gpu1"), now));
}

TEST(TrainingArguments, AJobsIdCountsOnlyAsAWholeNumberOfItsOwnJob) {
    const Description first = launch_with("--cache", "j4711", "", "4711");
    EXPECT_FALSE(are_same(first, launch_with("--cache", "j10002", "", "10002")));
    EXPECT_TRUE(are_same(first, launch_with("--cache", "j10002", "", "10002"), true));
    EXPECT_FALSE(are_same(first, launch_with("--cache", "j4712", "", "4713"), true));
    EXPECT_FALSE(
        are_same(launch_with("--steps", "47110", "", "4711"), launch_with("--steps", "47120", "", "4712"), true));
}

TEST(TrainingVariables, OnlyTheNamesOfTheJobsHostsAreLeftOutOfAValue) {
    TrainingRecord record{.profile = {.keeps_seed = true}};
    const auto has_changed = [&record](const char* earlier, const char* now) {
        record.origin.variables = {{"DATA", digest_of_value("DATA", earlier, {"node7"})}};
        const auto present = [now](const std::string& name) {
            return digest_of_value(name, now, {"node8", "node9"});
        };
        return !changed_variables(record, present).empty();
    };
    EXPECT_FALSE(has_changed("/data/node7/cifar", "/data/node8/cifar"));
    EXPECT_TRUE(has_changed("/data/node7/cifar", "/data/node8/mnist"));
    EXPECT_FALSE(has_changed("node7:80", "node9:80"));
    EXPECT_TRUE(has_changed("red:80", "blue:80"));
    record.profile.keeps_seed = false;
    EXPECT_FALSE(has_changed("/data/node8/cifar", "/data/node8/cifar")) << "0.6.0 has hashed the whole value";
}

}  // namespace
}  // namespace ddl::state
