// `ddlaunch ray`: which words are for the launch, which for `ray start`, and where the command begins.
#include "cli/ray_words.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/cli/cli_fixture.hpp"

namespace ddl::cli::testing {
namespace {

using plan::Flag;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::StartsWith;

TEST(Ray, SortsFlagsByWhoseTheyAre) {
    const Launch launch =
        launch_of({"ray", "--nnodes", "2", "--num-cpus=4", "--rdzv-endpoint=h0:29400", "--resources", "{\"a\": 1}",
                   "--no-monitor", "--max-restarts", "3", "train.py", "--num-cpus", "7"});
    EXPECT_EQ(value_of(launch, Flag::kNnodes), "2");
    EXPECT_EQ(value_of(launch, Flag::kRdzvEndpoint), "h0:29400");
    EXPECT_EQ(value_of(launch, Flag::kMaxRestarts), "3");
    EXPECT_EQ(value_of(launch, Flag::kNprocPerNode), "1");
    EXPECT_THAT(launch.requested.program,
                ElementsAre("/proc/self/exe", "ray-node", "--num-cpus=4", "--resources={\"a\": 1}", "--no-monitor",
                            "--", "train.py", "--num-cpus", "7"));
}

TEST(Ray, NodesReadTheirOwnCommandLine) {
    const Result<Command> command = command_of({"ray-node", "--num-cpus=4", "--", "python", "-m", "x", "--", "y"});
    ASSERT_TRUE(command && std::holds_alternative<plan::RayNode>(*command));
    const auto* node = std::get_if<plan::RayNode>(&*command);
    ASSERT_NE(node, nullptr);
    EXPECT_THAT(node->options, ElementsAre("--num-cpus=4"));
    EXPECT_THAT(node->command, ElementsAre("python", "-m", "x", "--", "y"));
}

TEST(Ray, TakesWhatIsWrittenForSymmetricRun) {
    const Launch two =
        launch_of({"ray", "symmetric-run", "--address", "h0:6379", "--min-nodes", "2", "--", "python", "t.py"});
    EXPECT_EQ(value_of(two, Flag::kRdzvEndpoint), "h0:6379");
    EXPECT_EQ(value_of(two, Flag::kNnodes), "2");
    const Launch one = launch_of({"ray", "symmetric-run", "--address=127.0.0.1:6379", "--", "python", "t.py"});
    EXPECT_EQ(value_of(one, Flag::kStandalone), "1");
    EXPECT_THAT(error_of({"ray", "symmetric-run", "--address=h0:6379", "--", "t.py"}),
                HasSubstr("needs --min-nodes N"));
}

TEST(Ray, HasOneWorkerOnAHostWhateverItsSlots) {
    const Launch launch = launch_of({"ray", "--hostfile", "hosts", "train.py"});
    EXPECT_EQ(value_of(launch, Flag::kNumGpus), "1");
    EXPECT_EQ(value_of(launch, Flag::kNprocPerNode), "absent");
}

TEST(Ray, RefusesWhatItChoosesItself) {
    EXPECT_EQ(error_of({"ray", "--port=6379", "t.py"}), "ray: --port: ddlaunch sets this for every node; leave it out");
    EXPECT_THAT(error_of({"ray", "--head", "t.py"}), StartsWith("ray: --head: "));
    EXPECT_EQ(error_of({"ray"}), "ray: no command to run; try: ddlaunch ray train.py");
    EXPECT_EQ(error_of({"ray", "t.py", "--num-cpus"}), "no error");
    EXPECT_THAT(error_of({"ray", "--nonsense", "t.py"}), HasSubstr("--nonsense"));
}

}  // namespace
}  // namespace ddl::cli::testing
