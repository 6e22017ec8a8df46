#include <gtest/gtest.h>

#include "state/training/arguments.hpp"
#include "state/training/variables.hpp"

namespace ddl::state {
namespace {

Description job_with(const char* flag, const char* value, const char* job = "") {
    return {.arguments = {"train.py", flag, value}, .job = job};
}

TEST(TrainingArguments, TheUsualFormsOfTimestampsAreMasked) {
    for (const std::string time : {"20260314_091530", "20260314091530", "20260314-0915", "2026-03-14T09:15:30",
                                   "2026-03-14 09:15:30.123456", "2026-03-14/09-15-30", "2026.03.14-09.15", "09:15:30",
                                   "1773479730", "1773479730123", "1773479730.123456", "1773479730123456789"}) {
        std::string masked = time;
        std::ranges::replace_if(
            masked, [](char c) { return c >= '0' && c <= '9'; }, '?');
        EXPECT_EQ(without_timestamps("gpt2-" + time + "/fold3"), "gpt2-" + masked + "/fold3");
    }
}

TEST(TrainingArguments, NumbersAndDatesAreNoTimestamps) {
    for (const char* text :
         {"2026-03-14", "20260314", "20260101-20260131", "2026-01-01_2026-01-31", "1234567890", "1073741824",
          "1800000000", "200000000000", "0.1773479730", "123456", "10.20.30.40", "3e-4"}) {
        EXPECT_EQ(without_timestamps(text), text);
    }
}

TEST(TrainingArguments, AShortTimeCountsOnlyInALabel) {
    for (const char* flag : {"--run_name", "--output-dir", "--wandb.name"}) {
        EXPECT_TRUE(differ_only_in_time_or_job(job_with(flag, "a-091530"), job_with(flag, "a-104501"))) << flag;
        EXPECT_FALSE(differ_only_in_time_or_job(job_with(flag, "fold1"), job_with(flag, "fold2"))) << flag;
        EXPECT_TRUE(differ_only_in_labels(job_with(flag, "fold1"), job_with(flag, "fold2"))) << flag;
    }
    for (const char* flag :
         {"--seed", "--subject_id", "--task_name", "--out_dim", "--dataset_name", "--model_name_or_path"}) {
        EXPECT_FALSE(differ_only_in_labels(job_with(flag, "091530"), job_with(flag, "104501"))) << flag;
    }
}

TEST(TrainingArguments, CredentialsAndHostsNeverCount) {
    const auto are_same = [](const char* flag, const char* earlier, const char* now) {
        return are_same_arguments({.arguments = comparable_arguments({"t.py", flag, earlier}, {}), .host = "gpu1.lab"},
                                  {.arguments = comparable_arguments({"t.py", flag, now}, {}), .host = "gpu22.lab"});
    };
    EXPECT_TRUE(are_same("--hf_token", "one", "other"));
    EXPECT_TRUE(are_same("--db-password", "hunter2", "swordfish"));
    EXPECT_TRUE(are_same("--redis-host", "red", "blue"));
    EXPECT_TRUE(are_same("--run_name", "exp-gpu1", "exp-gpu22"));
    EXPECT_FALSE(are_same("--label_key", "label1", "label2"));
    EXPECT_FALSE(are_same("--placeholder_token", "<cat>", "<dog>"));
    EXPECT_FALSE(are_same("--tasks_per_node", "1", "2"));
    EXPECT_TRUE(are_same("--head-node", "red", "blue"));
    EXPECT_TRUE(are_same("--head-ip", "10.0.0.5", "10.0.0.6"));
    EXPECT_FALSE(are_same("--drop_node", "0.1", "0.2"));
    EXPECT_FALSE(are_same("--lambda_ip", "1e-3", "1e-4"));
    EXPECT_FALSE(are_same("--endpoint", "mortality", "readmission"));
}

TEST(TrainingVariables, OnlyTheHostsNameIsLeftOutOfAValue) {
    TrainingRecord record{.profile = {std::vector<std::uint64_t>(kTraitCount)}};
    const auto has_changed = [&record](const char* earlier, const char* now) {
        record.origin.variables = {{"DATA", digest_of_value("DATA", earlier, "node7")}};
        const auto present = [now](const std::string& name) {
            return digest_of_value(name, now, "node8");
        };
        return !changed_variables(record, present).empty();
    };
    EXPECT_FALSE(has_changed("/data/node7/cifar", "/data/node8/cifar"));
    EXPECT_TRUE(has_changed("/data/node7/cifar", "/data/node8/mnist"));
    EXPECT_FALSE(has_changed("node7:80", "node9:80"));
    record.profile.traits.resize(7);
    EXPECT_FALSE(has_changed("/data/node8/cifar", "/data/node8/cifar")) << "0.6.0 has hashed the whole value";
}

TEST(TrainingArguments, AJobsIdCountsOnlyAsAWholeNumberOfItsOwnJob) {
    const Description first = job_with("--cache", "j4711", "4711");
    EXPECT_TRUE(differ_only_in_time_or_job(first, job_with("--cache", "j10002", "10002")));
    EXPECT_FALSE(differ_only_in_time_or_job(first, job_with("--cache", "j4712", "4713")));
    EXPECT_FALSE(
        differ_only_in_time_or_job(job_with("--steps", "47110", "4711"), job_with("--steps", "47120", "4712")));
}

}  // namespace
}  // namespace ddl::state
