// Command lines of deepspeed, and of accelerate with it, that name several hosts: who is started there, how, and what
// the agents are told.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "plan/hosts/remote_plan.hpp"
#include "plan/launchers/accelerate_line.hpp"
#include "plan/launchers/deepspeed_line.hpp"
#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsSupersetOf;
using ::testing::Not;
using ::testing::StartsWith;

using Words = std::vector<std::string>;

Result<std::string> read_file(const std::string& path) {
    return read_one_of(
        {{"two", "w0 slots=2\nme@w1 slots=4\n"}, {"one", "w0 slots=3\n"}, {"/me/.deepspeed_env", "# ours\nFOO=a b\n"}},
        path);
}

Result<RemotePlan> remote(const Words& words, bool pdsh = true,
                          decltype(through_deepspeed)& through = through_deepspeed) {
    const Words environment = {"HOME=/me",       "PYTHONPATH=/p",          "NCCL_DEBUG=INFO",
                               "SLURM_JOB_ID=1", "HF_HOME=/m o d",         "CUDA_VISIBLE_DEVICES=9",
                               "SSH_TTY=/dev/x", "BASH_FUNC_f%%=() { :; }"};
    const Result<Requested> requested = through(words, {environment, read_file, "/here"});
    if (!requested) {
        return unexpected(requested.error());
    }
    EXPECT_TRUE(names_hosts(*requested));
    Result<RemotePlan> plan = make_remote_plan(
        *requested, machine({}, environment),
        {"/here", "/ddlaunch", read_file, [pdsh](const std::string& program) { return pdsh || program != "pdsh"; },
         [](const std::string& /*path*/) { return Result<std::string>("drawn"); },
         [](const std::string& /*name*/) {
             return Words{"10.0.0.7"};
         }});
    for (std::size_t i = 0; plan && i < plan->hosts.size(); ++i) {  // with all that each of them is told
        RemoteHost& host = plan->hosts[i];
        host.arguments.insert(host.arguments.end(), plan->program.begin(), plan->program.end());
        host.environment.insert(host.environment.end(), plan->environment.begin(), plan->environment.end());
    }
    return plan;
}

TEST(DeepspeedRemote, AgentsGetDeepspeedsWorkers) {
    const Result<RemotePlan> plan = remote({"-H", "two", "--master_port=6000", "train.py", "--lr", "1"});
    ASSERT_TRUE(plan) << plan.error().message;
    ASSERT_EQ(plan->hosts.size(), 2U);
    const RemoteHost& host = plan->hosts[1];
    EXPECT_THAT(host.arguments, IsSupersetOf({"--worker-variables=deepspeed", "--worker-store=worker", "--node-rank=1",
                                              "--nproc-per-node=4", "--master-addr=w0", "--master-port=6000",
                                              "--rdzv-endpoint=w0:6003", "--local_rank=${local_rank}"}));
    EXPECT_THAT(host.environment,
                IsSupersetOf({"FOO=a b", "PYTHONPATH=/here:/p", "NCCL_DEBUG=INFO", "DDLAUNCH_SLOTS=0,1,2,3"}));
    EXPECT_EQ(host.command.front(), "pdsh");
}

TEST(DeepspeedRemote, LaunchersByDeepspeedsNames) {
    for (const auto& [name, program] : {std::pair{"SLURM", "srun"}, std::pair{"openmpi", "mpirun"},
                                        std::pair{"mpich", "mpirun"}, std::pair{"ssh", "ssh"}}) {
        const Result<RemotePlan> plan = remote({"-H", "two", "--launcher", name, "--launcher_args=-x 1", "train.py"});
        ASSERT_TRUE(plan) << plan.error().message;
        EXPECT_EQ(plan->hosts[0].command.front(), program);
        EXPECT_THAT(plan->hosts[0].command, Contains("-x"));
    }
}

TEST(DeepspeedRemote, SshWherePdshIsMissingUnlessAskedFor) {
    const Result<RemotePlan> plan =
        remote({"-H", "two", "--ssh_port=2222", "--venv_script=/v/activate", "train.py"}, false);
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_THAT(plan->notes, Contains(HasSubstr("pdsh is not installed here")));
    EXPECT_THAT(plan->hosts[0].command, IsSupersetOf({"ssh", "2222"}));
    EXPECT_THAT(plan->hosts[0].command.back(), HasSubstr("/v/activate"));
    const Result<RemotePlan> typed = remote({"-H", "two", "--launcher=pdsh", "train.py"}, false);
    EXPECT_THAT(typed ? "no error" : typed.error().message, HasSubstr("there is no pdsh in PATH"));
}

TEST(DeepspeedRemote, AcceleratesMachinesFindItsVariablesAndThoseOfTheShell) {
    const Result<RemotePlan> plan =
        remote({"--use_deepspeed", "--zero_stage=2", "--num_machines=2", "--num_processes=2",
                "--deepspeed_hostfile=two", "--main_process_port=6000", "--max_restarts=1", "train.py", "--lr", "1"},
               true, through_accelerate);
    ASSERT_TRUE(plan) << plan.error().message;
    ASSERT_EQ(plan->hosts.size(), 2U);
    const RemoteHost& host = plan->hosts[1];
    EXPECT_EQ(host.command.front(), "pdsh");
    EXPECT_THAT(host.arguments, IsSupersetOf({"--worker-variables=deepspeed", "--nproc-per-node=1", "--master-addr=w0",
                                              "--master-port=6000", "--max-restarts=1", "--lr"}));
    EXPECT_THAT(host.arguments, Not(Contains(StartsWith("--local_rank"))));
    EXPECT_THAT(host.environment, IsSupersetOf({"ACCELERATE_USE_DEEPSPEED=true", "ACCELERATE_DEEPSPEED_ZERO_STAGE=2",
                                                "PYTHONPATH=/p:/here", "HF_HOME=/m o d", "DDLAUNCH_SLOTS=0"}));
    for (const char* own : {"HOME=", "SLURM_", "SSH_", "BASH_", "CUDA_VISIBLE_DEVICES=9", "FOO="}) {
        EXPECT_THAT(host.environment, Not(Contains(StartsWith(own))));
    }
    EXPECT_THAT(plan->notes, Contains(StartsWith(".deepspeed_env is ignored")));
}

TEST(DeepspeedRemote, AcceleratesLaunchersAndFilters) {
    for (const auto& [name, program] : {std::pair{"slurm", "srun"}, std::pair{"openmpi", "mpirun"},
                                        std::pair{"mvapich", "mpirun"}, std::pair{"pdsh", "pdsh"}}) {
        const Result<RemotePlan> plan =
            remote({"--use_deepspeed", "--num_machines=2", "--deepspeed_hostfile=two",
                    "--deepspeed_exclusion_filter=w0:0", "--deepspeed_multinode_launcher", name, "train.py"},
                   true, through_accelerate);
        ASSERT_TRUE(plan) << plan.error().message;
        EXPECT_EQ(plan->hosts[0].command.front(), program);
        EXPECT_THAT(plan->hosts[0].environment, Contains("DDLAUNCH_SLOTS=1"));
        EXPECT_EQ(plan->hosts[1].workers, 4);
    }
}

TEST(DeepspeedRemote, ALoneHostIsReachedOnlyByForce) {
    const Result<Requested> here = through_deepspeed({"-H", "one", "train.py"}, {{}, read_file});
    ASSERT_TRUE(here);
    EXPECT_FALSE(names_hosts(*here));
    const Result<RemotePlan> there = remote({"-H", "one", "--force_multi", "train.py"});
    ASSERT_TRUE(there) << there.error().message;
    EXPECT_THAT(there->hosts[0].arguments, IsSupersetOf({"--standalone", "--master-port=29500"}));
    EXPECT_THAT(there->hosts[0].arguments, Not(Contains(StartsWith("--master-addr"))));
    EXPECT_THAT(there->hosts[0].arguments, Not(Contains(StartsWith("--rdzv-endpoint"))));
}

}  // namespace
}  // namespace ddl::plan::testing
