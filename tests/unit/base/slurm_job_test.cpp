// What --requeue reads in the answers of scontrol and sinfo.
#include "base/slurm_job.hpp"

#include <gtest/gtest.h>

namespace ddl {
namespace {

using Names = std::vector<std::string>;

SlurmJob job_with(const std::string& fields) {
    const std::optional<SlurmJob> job = parse_slurm_job(
        "JobId=7 " + fields +
        " JobState=RUNNING Reason=None Requeue=1 Restarts=2 BatchFlag=1 RunTime=00:10:00 TimeLimit=1-00:00:00 "
        "Partition=gpu ReqNodeList=(null) ExcNodeList=n9 NodeList=n[1-2] Features=(null)\n");
    EXPECT_TRUE(job);
    return job.value_or(SlurmJob());
}

TEST(SlurmJob, IsReadFromOneLine) {
    const SlurmJob job = job_with("");
    EXPECT_TRUE(job.is_running);
    EXPECT_FALSE(job.was_ended_by_slurm);
    EXPECT_EQ(job.restarts, 2);
    EXPECT_EQ(job.time_left, std::chrono::minutes((24 * 60) - 10));
    EXPECT_EQ(job.nodes, (Names{"n1", "n2"}));
    EXPECT_EQ(job.excluded_nodes, Names{"n9"});
    EXPECT_EQ(job.required_nodes, Names{});
    EXPECT_EQ(job.why_not_requeueable, "");
    EXPECT_FALSE(parse_slurm_job("slurm_load_jobs error: Invalid job id specified"));
}

TEST(SlurmJob, ShowsWhoHasEndedItAndWhetherItCanRunAgain) {
    EXPECT_TRUE(job_with("Reason=TimeLimit").was_ended_by_slurm);
    EXPECT_TRUE(job_with("PreemptTime=2027-01-10T08:00:00").was_ended_by_slurm);
    EXPECT_FALSE(job_with("PreemptTime=None").was_ended_by_slurm);
    EXPECT_EQ(job_with("TimeLimit=UNLIMITED").time_left, std::nullopt);
    EXPECT_NE(job_with("Requeue=0").why_not_requeueable, "");
    EXPECT_NE(job_with("BatchFlag=0").why_not_requeueable, "");
}

TEST(SlurmJob, ANodeIsReplaceableByAFreeOneOfItsKind) {
    const auto replaceable = [](const std::string& further, const std::string& fields = "") {
        const std::string own = "n1 allocated gpu:a100:4(S:0) ib\nn2 allocated gpu:a100:4(S:0-1) ib\n";
        return replaceable_nodes(job_with(fields), {"n2", "n1"}, own + further);
    };
    EXPECT_EQ(replaceable("n3 mixed gpu:a100:4 (null)\n"), Names{"n2"});
    EXPECT_EQ(replaceable("n3 idle gpu:a100:4 ib\nn4 idle~ gpu:a100:4 ib\n"), (Names{"n2", "n1"}));
    for (const char* useless :
         {"", "n3 drained gpu:a100:4 ib", "n3 down* gpu:a100:4 ib", "n3 idle (null) ib", "n9 idle gpu:a100:4 ib"}) {
        EXPECT_EQ(replaceable(useless), Names{}) << useless;
    }
    EXPECT_EQ(replaceable("n3 idle gpu:a100:4 (null)\n", "Features=ib"), Names{});
    EXPECT_EQ(replaceable("n3 idle gpu:a100:4 ib\n", "ReqNodeList=n2"), Names{"n1"});
    EXPECT_EQ(replaceable_nodes(job_with(""), {"n2"}, ""), Names{"n2"}) << "sinfo does not answer";
}

}  // namespace
}  // namespace ddl
