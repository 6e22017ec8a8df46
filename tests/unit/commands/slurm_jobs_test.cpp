// Which of the agents on a Slurm job's nodes a command goes to.
#include "commands/slurm/slurm_jobs.hpp"

#include <gtest/gtest.h>

namespace ddl::commands {
namespace {

FoundAgent agent_in(const std::string& step, const std::string& job_id, const std::string& socket) {
    return {{.socket = socket, .name = job_id + " (train)"}, job_id, step};
}

std::string chosen_agent(std::string_view id, const std::vector<FoundAgent>& agents, const std::string& job_id = "",
                         bool is_complete = true) {
    const auto address = choose_agent(parse_slurm_job_id(id).value(), job_id,
                                      parse_squeue("8|8|0|root|RUNNING|1:00|h[0-1]|None"), agents, is_complete);
    return address ? address->socket : address.error().message;
}

TEST(SlurmJobs, OneJobMayHaveAStepOnEachNode) {
    EXPECT_EQ(chosen_agent("8", {agent_in("80.0", "x", "a"), agent_in("8.0", "j", "b"), agent_in("8.1", "j", "c")}),
              "b");
}

TEST(SlurmJobs, NoJobIsSteeredByGuess) {
    const std::vector<QueuedJob> queue = parse_squeue("8|8|0|root|RUNNING|1:00|h[0-1]|None");
    const std::vector<FoundAgent> one_answers = {agent_in("8.1", "j", "a")};
    EXPECT_TRUE(choose_agent({"8", ""}, "", queue, one_answers, false, false));
    EXPECT_FALSE(choose_agent({"8", ""}, "", queue, one_answers, false, true));
    EXPECT_TRUE(choose_agent({"8", "1"}, "", queue, one_answers, false, true));
}

TEST(SlurmJobs, OneOfSeveralMustBeNamed) {
    const std::vector<FoundAgent> agents = {agent_in("8.0", "8.0", "a"), agent_in("8.batch", "j", "b")};
    EXPECT_EQ(chosen_agent("8", agents),
              "Slurm job 8 runs 2 ddlaunch jobs; name the step of one, or add its --rdzv-id: 8.0 (train), "
              "8.batch = j (train)");
    EXPECT_EQ(chosen_agent("8.batch", agents), "b");
    EXPECT_EQ(chosen_agent("8", agents, "j"), "b");
    EXPECT_EQ(chosen_agent("8.2", agents),
              "Slurm step 8.2 runs no ddlaunch job at the moment; to cancel the Slurm job, use scancel");
    EXPECT_EQ(chosen_agent("8", agents, "k", false),
              "Slurm job 8 runs no ddlaunch job with the id k that answers; to cancel the Slurm job, use scancel");
}

}  // namespace
}  // namespace ddl::commands
