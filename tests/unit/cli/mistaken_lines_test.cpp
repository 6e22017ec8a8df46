// Lines as tutorials get them wrong. One that can run still does, with a note.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/cli/planned_line.hpp"

namespace ddl::cli::testing {
namespace {

using ::testing::AllOf;
using ::testing::AnyOf;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;
using ::testing::StartsWith;

using LinesAndNames = std::vector<std::pair<std::string, std::string>>;

TEST(MistakenLines, AFlagForSeveralNodesBehindTheScriptIsNamed) {
    const LinesAndNames rows = {
        {"deepspeed --hostfile=/dev/null --num_gpus=2 train.py --num_nodes=2 --node_rank=0", "--num_nodes"},
        {"deepspeed --hostfile=/dev/null --num_gpus=2 train.py --hostfile hosts", "--hostfile"},
        {"accelerate launch --cpu train.py --num_machines 2", "--num_machines"},
        {"accelerate launch --cpu train.py --machine_rank=1", "--machine_rank"},
        {"torchrun train.py --nnodes 1:4", "--nnodes"},
        {"ft_launcher train.py --node-rank 1", "--node-rank"},
        {"horovodrun -np 2 python3 train.py -H h0:1,h1:1", "-H"}};
    for (const auto& [line, flag] : rows) {
        EXPECT_THAT(messages_of_line(line), Contains(AllOf(StartsWith(flag + " is"), HasSubstr("its own; for one"))));
    }
}

TEST(MistakenLines, AFlagThatHasLostItsValueIsBlamed) {
    const LinesAndNames rows = {
        {"--nproc_per_node train.py --lr 1", "--nproc-per-node"},
        {"--nproc_per_node ./train 10", "--nproc-per-node"},
        {"--nproc_per_node build/train --lr 1", "--nproc-per-node"},
        {"--nproc_per_node two --lr 1 train.py", "--nproc-per-node"},
        {"--master_port train.py --config model.yaml", "--master-port"},
        {"--log-dir train.py --config model.py", "--log-dir"},
        {"--rdzv-id train.py lr=1", "--rdzv-id"},
        {"--on-job-end train.py --lr 1", "--on-job-end"},
        {"--tee train.py", "--tee"},
        {"--role train.sh", "--role"},
        {"torchrun --master_addr train.py --lr 1", "--master-addr"},
        {"ft_launcher --ft-rank-heartbeat-timeout train.py --lr 1", "--ft-rank-heartbeat-timeout"},
        {"deepspeed --num_gpus train.py --deepspeed ds.json", "--num_gpus"},
        {"deepspeed --num_gpus train.py data", "--num_gpus"},
        {"accelerate launch --mixed_precision train.py --lr 1", "--mixed_precision"},
        {"horovodrun -np python train.py", "-np"},
        {"ray --num-cpus train.py", "--num-cpus"}};
    for (const auto& [line, flag] : rows) {
        EXPECT_THAT(messages_of_line(line), ElementsAre(HasSubstr(": " + flag + ": needs a value"))) << line;
    }
}

TEST(MistakenLines, AValidValueHidesNoLaterMistake) {
    for (const char* line :
         {"--no-restart-exit-codes none --nnodez 2 train.py", "--node-check check.py --nnodez 2 --no-python prog"}) {
        EXPECT_THAT(messages_of_line(line), Contains(HasSubstr("--nnodez"))) << line;
    }
}

TEST(MistakenLines, AValueMayNameAScript) {
    for (const std::string flags : {"--node-check check.py", "--venv-script env.sh", "--env SCRIPT=other.py",
                                    "--log-dir logs/train.py", "--nproc-per-node gpu", "--python python3"}) {
        EXPECT_THAT(messages_of_line(flags + " --zzz train.py"), ElementsAre(StartsWith("refused: --zzz"))) << flags;
    }
    EXPECT_TRUE(plan_of_line("--role other.py train.py"));
}

TEST(MistakenLines, HaveTheirRemedyApart) {
    for (const char* line :
         {"--nprocs 2 train.py", "--zzz", "stauts", "--nnodes 2 train.py", "--nnodes 2-4 train.py",
          "--hang-timeout 10min train.py", "--tee train.py", "--standalone", "deepspeed --num_gpu_s 1 train.py"}) {
        const Result<plan::LaunchPlan> plan = plan_of_line(line);
        ASSERT_FALSE(plan) << line;
        EXPECT_GT(plan.error().remedy_bytes, 0U) << line;
    }
}

TEST(MistakenLines, AScriptMayHaveSuchFlagsItself) {
    for (const char* line : {"torchrun train.py --num_nodes 1 --node_rank=0 -H 512", "torchrun train.py --num_nodes",
                             "torchrun --nnodes=2 --master-addr=h0 --node-rank=1 train.py --num_nodes=2"}) {
        EXPECT_THAT(messages_of_line(line), Not(Contains(AnyOf(HasSubstr("passed to"), StartsWith("refused")))));
    }
}

TEST(MistakenLines, AccelerateNamesAShortenedFlagAndAFrameworkThatIsOff) {
    const Words no_file = {"HOME=/nowhere", "HF_HOME=/nowhere", "OMP_NUM_THREADS=1"};
    EXPECT_THAT(messages_of_line("accelerate launch --multi_gpu --deepspeed_config ds.json train.py", no_file),
                ElementsAre(StartsWith("--deepspeed_config is read as --deepspeed_config_file"),
                            AllOf(StartsWith("--deepspeed_config_file:"), HasSubstr("--use_deepspeed;"))));
    EXPECT_THAT(messages_of_line("accelerate launch --num_proc 2 --fsdp_version 2 train.py", no_file),
                ElementsAre(HasSubstr("--num_processes"), StartsWith("--fsdp_version: no effect without --use_fsdp")));
    EXPECT_THAT(messages_of_line("accelerate launch --use_deepspeed --deepspeed-config-file ds.json train.py", no_file),
                IsEmpty());
}

TEST(MistakenLines, ALauncherAsTheScriptIsRefused) {
    const LinesAndNames rows = {{"torchrun --nproc_per_node=2 accelerate launch train.py", "accelerate launch"},
                                {"deepspeed --hostfile=/dev/null accelerate launch train.py", "accelerate launch"},
                                {"accelerate launch --cpu torchrun train.py", "torchrun"},
                                {"ft_launcher horovodrun -np 2 python3 train.py", "horovodrun"},
                                {"torchrun mpirun -np 2 train.py", "mpirun"}};
    for (const auto& [line, launcher] : rows) {
        EXPECT_THAT(messages_of_line(line),
                    ElementsAre(AllOf(StartsWith("refused"), HasSubstr("remove \"" + launcher + "\""))));
    }
}

TEST(MistakenLines, ALauncherThatEachWorkerCanStartGetsANote) {
    const LinesAndNames rows = {
        {"torchrun --nproc_per_node=2 --no-python accelerate launch train.py", "accelerate launch"},
        {"torchrun --nproc_per_node=2 -m accelerate.commands.launch train.py", "accelerate.commands.launch"},
        {"horovodrun -np 2 python3 -m torch.distributed.run train.py", "python3 -m torch.distributed.run"}};
    for (const auto& [line, launcher] : rows) {
        EXPECT_THAT(messages_of_line(line), Contains(StartsWith("\"" + launcher + "\" is a launcher")));
    }
    EXPECT_THAT(messages_of_line("--no-python torchrun --nnodes=2 train.py"), IsEmpty());
}

TEST(MistakenLines, TheCommandThatGoesBackToASnapshotShowsNoSecret) {
    for (const std::string line : {"deepspeed --hostfile=/dev/null --num_gpus=2 train.py --hf-token hunter2 --lr 3",
                                   "accelerate launch --cpu train.py --api_key=hunter2 --lr 3",
                                   "--env HF_TOKEN=hunter2 train.py --password hunter2 --lr 3"}) {
        const Result<plan::LaunchPlan> plan = plan_of_line(line, {});
        ASSERT_TRUE(plan) << line;
        EXPECT_THAT(plan->typed_command.after_resume, AllOf(HasSubstr("--lr 3"), Not(HasSubstr("hunter2"))));
    }
}

}  // namespace
}  // namespace ddl::cli::testing
