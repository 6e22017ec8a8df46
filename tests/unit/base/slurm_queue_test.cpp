// Slurm's job ids, and which allocations they name. The lines are those of Slurm 22.05.
#include "base/slurm_queue.hpp"

#include <gtest/gtest.h>

#include "base/text.hpp"

namespace ddl {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view kQueue =
    "1+0|1|7|ann|RUNNING|59:54|h0|None\n"
    "1+1|2|7|ann|RUNNING|59:54|h1|None\n"
    "3_10|3|7|ann|RUNNING|4:58|h2|None\n"
    "3_2|5|7|ann|RUNNING|4:58|h1|None\n"
    "3_1|4|7|ann|CANCELLED|4:57|h0|None\n"
    "squeue: warning: something\n"
    "30|30|7|ann|PENDING|UNLIMITED||Resources\n"
    "31|31|8|bob|RUNNING|2-03:04:05|h[0-2]|None\n"
    "32_1|32|7|ann|PENDING|5:00||None\n"
    "32_2|32|7|ann|PENDING|5:00||None\n";

std::string chosen(std::string_view id) {
    const auto jobs = choose_allocations(parse_slurm_job_id(id).value(), parse_squeue(kQueue), 7);
    if (!jobs) {
        return jobs.error().message;
    }
    std::vector<std::string> places;
    for (const QueuedJob& job : *jobs) {
        places.push_back(job.srun_job_id() + "/" + job.component() + " on " + job.nodes);
    }
    return join(places, ", ");
}

TEST(SlurmQueue, TellsIdsFromEndpoints) {
    EXPECT_EQ(parse_slurm_job_id("11_2.0"), (SlurmJobId{"11_2", "0"}));
    for (const char* id : {"8", "8.0", "8.batch", "8+0", "11_[2-9%2]"}) {
        EXPECT_TRUE(parse_slurm_job_id(id)) << id;
    }
    for (const char* other : {"", "h0", "10.0.0.1", "8:29400", "8.", "8_", "-8", "+8", "8,9", "8+[1]", "8_1_2"}) {
        EXPECT_FALSE(parse_slurm_job_id(other)) << other;
    }
}

TEST(SlurmQueue, ReadsTheTimeLeft) {
    const std::vector<QueuedJob> queue = parse_squeue(kQueue);
    ASSERT_EQ(queue.size(), 9U);
    EXPECT_EQ(queue[0].time_left, 59min + 54s);
    EXPECT_EQ(queue[5].time_left, std::nullopt);
    EXPECT_EQ(queue[6].time_left, 51h + 4min + 5s);
}

TEST(SlurmQueue, ChoosesTasksAndComponents) {
    EXPECT_EQ(chosen("1"), "1/0 on h0, 1/1 on h1");
    EXPECT_EQ(chosen("1+1"), "1/1 on h1");
    EXPECT_EQ(chosen("3_2"), "5/ on h1");
    EXPECT_EQ(chosen("5"), "5/ on h1");
    EXPECT_EQ(chosen("3.0"), "3/ on h2");
}

TEST(SlurmQueue, SaysWhyAJobCannotBeAsked) {
    EXPECT_EQ(chosen("3"), "Slurm job 3 is an array; name one of its tasks, such as 3_2");
    EXPECT_EQ(chosen("32"), "Slurm job 32 is an array, and none of its tasks is running");
    EXPECT_EQ(chosen("32_[1-2]"),
              "Slurm job 32_[1-2] stands for array tasks that have not started; to cancel them, use scancel");
    EXPECT_EQ(chosen("3_1"), "Slurm job 3_1 is not running; its state is CANCELLED");
    EXPECT_EQ(chosen("30"), "Slurm job 30 is pending (Resources); to cancel it, run scancel 30");
    EXPECT_EQ(chosen("31"), "Slurm job 31 belongs to bob; only its owner can see or steer it");
    EXPECT_EQ(chosen("9"), "Slurm job 9 has ended or does not exist; see sacct -j 9");
}

TEST(SlurmQueue, KeepsOnlyTheVariablesThatLeadToTheController) {
    EXPECT_EQ(without_slurm_options({"A=1", "SLURM_JOB_ID=2", "SLURM_CONF=/c", "SQUEUE_USERS=x", "SRUN_DEBUG=3"}),
              (std::vector<std::string>{"A=1", "SLURM_CONF=/c"}));
}

}  // namespace
}  // namespace ddl
