// --config and DDL_CONFIG with real files, and the sub-commands around them.
#include <unistd.h>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>

#include "unit/cli/cli_fixture.hpp"

namespace ddl::cli::testing {
namespace {

using plan::Flag;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::StartsWith;

class ConfigOption : public ::testing::Test {
protected:
    // In a folder of this test's own.
    std::string file(const std::string& name, const std::string& text) {
        std::ofstream(folder_ / name) << text;
        return (folder_ / name).string();
    }
    void SetUp() override {
        folder_ = std::filesystem::path(::testing::TempDir()) /
                  ("ddl-config-" + std::to_string(::getpid()) +
                   ::testing::UnitTest::GetInstance()->current_test_info()->name());
        std::filesystem::create_directories(folder_);
    }
    void TearDown() override {
        std::filesystem::remove_all(folder_);
    }

    std::filesystem::path folder_;
};

TEST_F(ConfigOption, FillsInWhatNobodySaid) {
    const std::string path = file("a", "nnodes: 3\nnproc-per-node: 3\nmax-restarts: 3\n");
    const Launch launch = launch_of({"--config", path, "--nnodes=1", "x.py"}, {"PET_NPROC_PER_NODE=2"});
    EXPECT_EQ(value_of(launch, Flag::kNnodes), "1");
    EXPECT_EQ(value_of(launch, Flag::kNprocPerNode), "2");
    EXPECT_EQ(value_of(launch, Flag::kMaxRestarts), "3");
}

TEST_F(ConfigOption, ExpandsTheHomeFolderAndVariablesInPathsAndEnv) {
    file("a",
         "log-dir: ~/logs\nevents: \"${WORK}/e\"\non-job-end: echo $WORK ~/x\n"
         "env: A=~/cache\nenv: B=$WORK:$UNSET:${ddlaunch.RANK}\nenv: C='~/$WORK'\n");
    const std::string home = folder_.string();
    const Launch launch = launch_of({"--config=~/a", "--result-file=~/r", "--role=~", "x.py", "--out=~/o"},
                                    {"HOME=" + home, "WORK=/w", "DDL_DEBUG_LOG=~/d"});
    EXPECT_EQ(value_of(launch, Flag::kLogDir), home + "/logs");
    EXPECT_EQ(value_of(launch, Flag::kEvents), "/w/e");
    EXPECT_EQ(value_of(launch, Flag::kResultFile), home + "/r");
    EXPECT_EQ(value_of(launch, Flag::kDebugLog), home + "/d");
    EXPECT_EQ(value_of(launch, Flag::kOnJobEnd), "echo $WORK ~/x");
    EXPECT_EQ(value_of(launch, Flag::kRole), "~");
    EXPECT_THAT(launch.requested.program, ElementsAre("x.py", "--out=~/o"));
    const auto has_value = [](const std::string& value) {
        return ::testing::Field(&plan::Variable::value, value);
    };
    EXPECT_THAT(launch.requested.inherited,
                ElementsAre(has_value(home + "/cache"), has_value("/w:$UNSET:${ddlaunch.RANK}"), has_value("~/$WORK")));
}

TEST_F(ConfigOption, ExpandsAPathInSingleQuotesToo) {
    const Launch launch =
        launch_of({"--config", file("a", "log-dir: '$HOME/x'\nevents: '~/e'\n"), "x.py"}, {"HOME=/h"});
    EXPECT_EQ(value_of(launch, Flag::kLogDir), "/h/x");
    EXPECT_EQ(value_of(launch, Flag::kEvents), "/h/e");
}

TEST_F(ConfigOption, RefusesAPathThatItCannotExpand) {
    EXPECT_THAT(error_of({"--log-dir=~/logs", "x.py"}), HasSubstr("because HOME is not set"));
    EXPECT_THAT(error_of({"--config", file("a", "log-dir: $WORK/logs\n"), "x.py"}),
                HasSubstr(":1: log-dir: cannot expand"));
}

TEST_F(ConfigOption, ComesFromAVariableToo) {
    const std::string path = file("a", "nnodes: 3\n");
    EXPECT_EQ(value_of(launch_of({"x.py"}, {"DDL_CONFIG=" + path}), Flag::kNnodes), "3");
    EXPECT_EQ(value_of(launch_of({"--config=", "x.py"}, {"DDL_CONFIG=" + path}), Flag::kNnodes), "absent");
    EXPECT_THAT(error_of({"x.py"}, {"DDL_CONFIG=/proc/absent/a"}),
                StartsWith("DDL_CONFIG: cannot read /proc/absent/a: No such"));
}

TEST_F(ConfigOption, SaysWhatIsWrongWithAFile) {
    EXPECT_EQ(error_of({"--config", file("a", "\nnnode: 3\n"), "x.py"}),
              (folder_ / "a").string() + ":2: nnode: no such flag; did you mean nnodes?");
    EXPECT_THAT(error_of({"--config", folder_.string(), "x.py"}), HasSubstr("Is a directory"));
    EXPECT_THAT(error_of({"--config", file("b", std::string((1U << 20U) + 1, '#')), "x.py"}),
                HasSubstr("longer than 1 MiB"));
}

TEST_F(ConfigOption, VariablesForWorkersAreTypedOneByOne) {
    const Launch launch = launch_of({"--env", "A=1", "--env=B=x=y", "x.py"});
    ASSERT_EQ(launch.requested.inherited.size(), 2U);
    EXPECT_EQ(launch.requested.inherited[1], (plan::Variable{"B", "x=y", "--env"}));
    EXPECT_EQ(error_of({"--env", "A", "x.py"}), "--env: \"A\" is not NAME=VALUE");
}

template <class Wanted>
const Wanted* subcommand_of(const Result<Command>& command) {
    return command ? std::get_if<Wanted>(&*command) : nullptr;
}

TEST_F(ConfigOption, ASubcommandsFlagMayNameTheHomeFolder) {
    ::setenv("HOME", folder_.c_str(), 1);
    const Result<Command> command = command_of({"config", "--default", "--output=~/f"});
    ASSERT_NE(subcommand_of<plan::WriteConfig>(command), nullptr);
    EXPECT_EQ(subcommand_of<plan::WriteConfig>(command)->output, folder_ / "f");
}

TEST(SubCommands, ConfigAndEnv) {
    const Result<Command> command = command_of({"config", "--default", "--output=f"});
    const auto* wish = subcommand_of<plan::WriteConfig>(command);
    ASSERT_NE(wish, nullptr);
    EXPECT_TRUE(wish->lines && !wish->force);
    EXPECT_EQ(wish->output, "f");
    EXPECT_NE(subcommand_of<plan::DescribeMachine>(command_of({"env"})), nullptr);
    EXPECT_THAT(error_of({"env", "--json"}), HasSubstr("ddlaunch env --help"));
    EXPECT_THAT(launch_of({"env", "-i", "./train"}).requested.program, ElementsAre("env", "-i", "./train"));
    EXPECT_THAT(error_of({"config", "--defautl"}), HasSubstr("config: "));
    EXPECT_THAT(error_of({"config", "--from", "torchrun", "x"}), HasSubstr("--from: \"torchrun\" is not supported"));
    EXPECT_THAT(error_of({"config", "--from", "accelerate", "/proc/absent"}),
                HasSubstr("cannot read /proc/absent: No such file"));
    EXPECT_THAT(error_of({"config", "--from", "accelerate", "--default"}), HasSubstr("excludes"));
    EXPECT_THAT(error_of({"config", "--from"}), HasSubstr("config: --from: needs a value (accelerate [FILE])"));
    EXPECT_THAT(error_of({"config", "--output"}), HasSubstr("config: --output: needs a value (FILE)"));
}

TEST(SubCommands, TestIsALaunchOfOurselves) {
    const Launch launch = launch_of({"test", "--nproc_per_node=2"}, {"PET_MAX_RESTARTS=3", "DDL_WORKER_STORE=worker"});
    EXPECT_EQ(value_of(launch, Flag::kNprocPerNode), "2");
    EXPECT_EQ(value_of(launch, Flag::kMaxRestarts), "0");
    EXPECT_EQ(value_of(launch, Flag::kWorkerStore), "agent");
    EXPECT_EQ(launch.requested.command_line, "ddlaunch test --nproc_per_node=2");
    ASSERT_THAT(launch.requested.program, ElementsAre("/proc/self/exe", "work-for-test"));
    EXPECT_NE(subcommand_of<plan::SelfTestWorker>(command_of({"work-for-test"})), nullptr);
    EXPECT_THAT(std::get<Launch>(*command_of({"test", "x.py", "--lr=1"})).requested.program,
                ElementsAre("/proc/self/exe", "work-for-test", "x.py"));
    EXPECT_THAT(error_of({"test", "--module"}), HasSubstr("test: --module: "));
}

TEST(SubCommands, OnlyTestTakesTheFlagTraining) {
    const Result<Command> command = command_of({"test", "--nproc_per_node", "2", "--training", "x.py"});
    const auto* request = subcommand_of<plan::TestTraining>(command);
    ASSERT_NE(request, nullptr);
    EXPECT_THAT(request->args, ElementsAre("--nproc_per_node", "2", "x.py"));
    EXPECT_EQ(request->launch.text(Flag::kNprocPerNode), "2");
    EXPECT_NE(subcommand_of<Launch>(command_of({"test", "x.py", "--training"})), nullptr);
    EXPECT_NE(subcommand_of<Launch>(command_of({"test", "--training", "--dry-run"})), nullptr);
    EXPECT_THAT(error_of({"test", "--training", "--hostfile=hosts"}), HasSubstr("test: --training "));
    EXPECT_THAT(error_of({"--training", "x.py"}), HasSubstr("--training"));
}

}  // namespace
}  // namespace ddl::cli::testing
