// Being called as another launcher, by a first word or by name.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/arguments.hpp"
#include "unit/cli/cli_fixture.hpp"

namespace ddl::cli::testing {
namespace {

using plan::Flag;
using ::testing::ElementsAre;
using ::testing::HasSubstr;

Result<Command> called_as(const char* name, std::vector<const char*> words) {
    words.insert(words.begin(), name);
    return parse(static_cast<int>(words.size()), words.data(), {});
}

TEST(Tools, TorchrunIsALaunchWithoutSubCommands) {
    EXPECT_EQ(value_of(launch_of({"torchrun", "--nproc_per_node=4", "x"}), Flag::kNprocPerNode), "4");
    EXPECT_EQ(value_of(launch_of({"torch.distributed.run", "--nproc_per_node=4", "x"}), Flag::kNprocPerNode), "4");
    const Result<Command> command = called_as("/opt/venv/bin/torchrun", {"store", "x"});
    ASSERT_TRUE(command && std::holds_alternative<Launch>(*command));
    EXPECT_THAT(std::get<Launch>(*command).requested.program, ElementsAre("store", "x"));
}

TEST(Tools, LegacyLaunchTellsTheLocalRankByArgument) {
    for (const char* name : {"launch", "torch.distributed.launch"}) {
        EXPECT_THAT(launch_of({name, "--nproc_per_node=2", "x.py", "a"}).requested.program,
                    ElementsAre("x.py", "--local-rank=${local_rank}", "a"));
        EXPECT_THAT(launch_of({name, "--use_env", "x.py", "a"}).requested.program, ElementsAre("x.py", "a"));
        EXPECT_THAT(launch_of({name, "--use-env", "--no-python", "x"}).requested.program, ElementsAre("x"));
        EXPECT_THAT(error_of({name, "--no-python", "x"}), HasSubstr("--no-python: needs --use-env"));
        EXPECT_THAT(error_of({name, "--nnode_s", "x"}), HasSubstr("did you mean --nnodes?"));
    }
}

TEST(Tools, Deepspeed) {
    const Launch launch = launch_of({"deepspeed", "--num_gpus=2", "--dry_run", "x.py"}, {"DDL_OMP=3", "PET_NNODES=4"});
    EXPECT_EQ(value_of(launch, Flag::kNprocPerNode), "2");
    EXPECT_EQ(value_of(launch, Flag::kWorkerStore), "worker");
    EXPECT_EQ(value_of(launch, Flag::kOmp), "3");
    EXPECT_EQ(value_of(launch, Flag::kNnodes), "absent");
    EXPECT_TRUE(launch.dry_run);
    EXPECT_THAT(error_of({"deepspeed", "--autotuning=tune", "x.py"}), HasSubstr("deepspeed: --autotuning: "));
    EXPECT_THAT(error_of({"deepspeed", "--num_gpus=1", "x.py"}, {"DDL_STRICT=maybe"}), HasSubstr("DDL_STRICT"));
    for (const char* name : {"deepspeed", "/opt/venv/bin/ds"}) {
        const Result<Command> command = called_as(name, {"--num_gpus=2", "x.py"});
        ASSERT_TRUE(command && std::holds_alternative<Launch>(*command)) << name;
    }
}

TEST(Tools, AccelerateHasALaunchCommand) {
    const Launch launch = launch_of({"accelerate", "launch", "--num_processes=2", "x.py"}, {"HF_HOME=/proc/absent"});
    EXPECT_EQ(value_of(launch, Flag::kNprocPerNode), "2");
    const std::vector<std::pair<const char*, std::vector<const char*>>> links = {
        {"/opt/venv/bin/accelerate", {"launch", "--num_processes=2", "x.py"}},
        {"accelerate-launch", {"--num_processes=2", "x.py"}}};
    for (const auto& [name, words] : links) {
        const Result<Command> command = called_as(name, words);
        ASSERT_TRUE(command && std::holds_alternative<Launch>(*command)) << name;
    }
    EXPECT_THAT(error_of({"accelerate", "estimate-memory"}),
                HasSubstr("\"estimate-memory\"; ddlaunch supports only accelerate launch"));
    EXPECT_THAT(error_of({"accelerate"}), HasSubstr("no command"));
}

TEST(Tools, OurFlagsStandBeforeOrBehindTheName) {
    for (const Words& line :
         {Words{"--dry-run", "--events=e", "torchrun", "--nproc_per_node=2", "x.py", "a"},
          Words{"torchrun", "--dry-run", "--events=e", "--nproc_per_node=2", "x.py", "a"},
          Words{"--dry-run", "--nproc_per_node=2", "torch.distributed.run", "--events=e", "x.py", "a"},
          Words{"--dry-run", "--events=e", "deepspeed", "--num_gpus=2", "--no_local_rank", "x.py", "a"},
          Words{"deepspeed", "--dry-run", "--events=e", "--num_gpus=2", "--no_local_rank", "x.py", "a"},
          Words{"--num_gpus=2", "--dry-run", "--events=e", "deepspeed", "--no_local_rank", "x.py", "a"},
          Words{"--dry-run", "accelerate", "launch", "--events=e", "--num_processes=2", "x.py", "a"}}) {
        const Launch launch = launch_of(line, {"HF_HOME=/proc/absent"});
        EXPECT_TRUE(launch.dry_run) << line[0];
        EXPECT_EQ(value_of(launch, Flag::kEvents), "e") << line[0];
        EXPECT_EQ(value_of(launch, Flag::kNprocPerNode), "2") << line[0];
        EXPECT_THAT(launch.requested.program, ElementsAre("x.py", "a")) << line[0];
    }
    EXPECT_THAT(error_of({"--nproc-per-node=4", "deepspeed", "--num_gpus=2", "x.py"}),
                HasSubstr("conflicts with --num_gpus"));
    EXPECT_THAT(launch_of({"--no-python", "torchrun", "x.py"}).requested.program, ElementsAre("torchrun", "x.py"));
}

TEST(Tools, APythonInFrontIsTheWorkers) {
    const Words line = {"python3.12", "-u", "-m", "torch.distributed.run", "--nproc_per_node=2", "x.py"};
    EXPECT_EQ(value_of(launch_of(line), Flag::kPython), "python3.12");
    EXPECT_EQ(value_of(launch_of(line), Flag::kNprocPerNode), "2");
    EXPECT_EQ(value_of(launch_of(line, {"PYTHON_EXEC=/p"}), Flag::kPython), "absent") << "as torchrun has it";
    EXPECT_THAT(launch_of({"python", "-m", "torch.distributed.launch", "x.py"}).requested.program,
                ElementsAre("x.py", "--local-rank=${local_rank}"));
    const Launch launch = launch_of({"-m", "torch.distributed.run", "x.py"});
    EXPECT_THAT(launch.requested.program, ElementsAre("x.py"));
    EXPECT_EQ(value_of(launch, Flag::kModule), "absent");
    EXPECT_THAT(launch_of({"python", "x.py"}).requested.program, ElementsAre("python", "x.py"));
    EXPECT_THAT(error_of({"/proc/absent/torchrun", "x.py"}), HasSubstr("\"/proc/absent/torchrun\": no such file"));
}

TEST(Assignments, AreNoFlagsWithoutDashes) {
    Words words = {"ddlaunch", "nproc_per_node=2", "x.py"};
    EXPECT_TRUE(take_assignments(words).empty());
    EXPECT_EQ(words.size(), 3U);
}

TEST(Tools, VariablesMayStandInFront) {
    const auto taken = [](Words words) {
        const auto variables = take_assignments(words);
        words.front() = std::to_string(variables.size());
        return words;
    };
    EXPECT_THAT(taken({"ddlaunch", "A=1", "B=", "torchrun", "C=3"}), ElementsAre("2", "torchrun", "C=3"));
    EXPECT_THAT(taken({"ddlaunch", "env", "A=1", "x.py"}), ElementsAre("1", "x.py"));
    EXPECT_THAT(taken({"ddlaunch", "env"}), ElementsAre("0", "env"));
    EXPECT_THAT(taken({"ddlaunch", "--env", "A=1"}), ElementsAre("0", "--env", "A=1"));
    EXPECT_THAT(taken({"ddlaunch", "1=1"}), ElementsAre("0", "1=1"));
}

TEST(Tools, DeepspeedHelpIsItsOwn) {
    const Result<Command> command = command_of({"deepspeed", "--help"});
    ASSERT_TRUE(command && std::holds_alternative<PrintText>(*command));
    EXPECT_THAT(std::get<PrintText>(*command).text, HasSubstr("--num_gpus N"));
}

TEST(Tools, AnUnsetVariableNamesNoJobAndNoNode) {
    for (const Words& words :
         {Words{"stop", ""}, Words{"stop", "--rdzv-id", ""}, Words{"stop", "--rdzv-endpoint", ""}, Words{"status", ""},
          Words{"restart", ""}, Words{"drain", ""}, Words{"drain", "h1", ""}, Words{"resize", "2", ""}}) {
        EXPECT_THAT(error_of(words), HasSubstr("is empty")) << ::testing::PrintToString(words);
    }
    EXPECT_NE(error_of({"stop", "--rdzv-id="}), "no error");
    EXPECT_EQ(error_of({"stop"}), "no error");
}

}  // namespace
}  // namespace ddl::cli::testing
