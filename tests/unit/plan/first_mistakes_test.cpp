#include "plan/first_mistakes.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

std::vector<std::string> first_notes(const Requested& requested, std::vector<std::string> environment = {}) {
    const Result<LaunchPlan> plan = make_plan(requested, machine({}, std::move(environment)));
    return plan ? plan->notes : std::vector<std::string>{"refused: " + plan.error().message};
}

TEST(FirstMistakes, AFlagBehindTheScriptIsNamedUnlessTheLauncherHasItToo) {
    EXPECT_THAT(first_notes(request({}, {"train.py", "--nproc_per_node=2"})),
                ElementsAre(HasSubstr("--nproc-per-node is passed to the program")));
    EXPECT_THAT(first_notes(request({{Flag::kNnodes, "1"}}, {"train.py", "--nnodes", "1"})), IsEmpty());
    EXPECT_THAT(first_notes(request({}, {"train.py", "--log-dir", "x", "nnodes"})), IsEmpty());
}

TEST(FirstMistakes, ALogDirectoryAloneNamesTee) {
    EXPECT_THAT(first_notes(request({{Flag::kLogDir, "logs"}})), ElementsAre(HasSubstr("--tee=3")));
    EXPECT_THAT(first_notes(request({{Flag::kLogDir, "logs"}, {Flag::kTee, "0"}})), IsEmpty());
}

TEST(FirstMistakes, AVariableWithAnotherPrefixOrATypoIsNamed) {
    const std::vector<std::pair<std::string, std::string>> rows = {{"DDL_MAX_RESTARTS=3", "PET_MAX_RESTARTS?"},
                                                                   {"DDLAUNCH_HANG_TIMEOUT=5", "DDL_HANG_TIMEOUT?"},
                                                                   {"DDL_TOKEN=x", "DDLAUNCH_TOKEN?"},
                                                                   {"DDLAUNCH_TOKN=x", "DDLAUNCH_TOKEN?"},
                                                                   {"PET_NPROCS_PER_NODE=2", "PET_NPROC_PER_NODE?"}};
    for (const auto& [variable, meant] : rows) {
        EXPECT_THAT(first_notes(request({}), {variable}), ElementsAre(HasSubstr(meant)));
    }
    EXPECT_THAT(
        first_notes(request({}), {"DDLAUNCH_BIN=x", "DDLAUNCH_MODULE_DIR=x", "DDL_ETCD_PASSWORD=x",
                                  "DDL_METRICS_SERVICE_HOST=x", "DDL_MASTER_PORT=tcp://10.0.0.1:1",
                                  "PET_STORE_PORT=udp://10.0.0.1:1", "DDL_OPTIONS=x", "PET_NNODES=1", "DDL_NNODES=1"}),
        IsEmpty());
}

TEST(FirstMistakes, AMistypedSubcommandIsNamed) {
    EXPECT_THAT(error_of(request({}, {"staus"})), HasSubstr("did you mean status?"));
}

}  // namespace
}  // namespace ddl::plan::testing
