// Where the job's token comes from, and that it stands nowhere.
#include "plan/rendezvous/token.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "plan/dry_run.hpp"
#include "plan_fixture.hpp"
#include "unit/plan/slurm_environments.hpp"

namespace ddl::plan {
namespace {

using ::testing::AllOf;
using testing::error_of;
using ::testing::HasSubstr;
using testing::machine;
using ::testing::Not;
using testing::request;

constexpr const char* kSecret = "0123456789abcdef0123456789abcdef";

HostFacts with_file(const std::string& text, bool others_read = false, std::vector<std::string> environment = {}) {
    HostFacts host = machine({}, std::move(environment));
    host.read_secret = [text, others_read](const std::string& path) -> Result<SecretFile> {
        return path == "/secret" ? Result<SecretFile>(SecretFile{text, others_read}) : fail("cannot be read: why");
    };
    return host;
}

Requested two_nodes(const std::string& file = "") {
    Requested requested = request({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "h0"}});
    if (!file.empty()) {
        requested.set(Flag::kTokenFile, {file, "--token-file", true});
    }
    return requested;
}

std::string token_of(const Requested& requested, const HostFacts& host) {
    const Result<LaunchPlan> plan = make_plan(requested, host);
    return plan ? plan->rendezvous.token : plan.error().message;
}

TEST(Token, ComesFromAFileOrAVariable) {
    const std::string variable = std::string("DDLAUNCH_TOKEN=") + kSecret;
    EXPECT_EQ(token_of(two_nodes(), machine()), "");
    EXPECT_EQ(token_of(two_nodes(), machine({}, {variable})), kSecret);
    EXPECT_EQ(token_of(two_nodes("/secret"), with_file(std::string(" ") + kSecret + "\r\n")), kSecret);
    EXPECT_EQ(token_of(two_nodes("/secret"), with_file("of the file, which was typed", false, {variable})),
              "of the file, which was typed");
}

TEST(Token, OneThatIsNoneIsRefused) {
    EXPECT_EQ(error_of(two_nodes(), machine({}, {"DDLAUNCH_TOKEN="})),
              "DDLAUNCH_TOKEN: 0 characters are no token, which has 16 to 4096; try: openssl rand -hex 32")
        << "a script whose secret did not come must not run without one";
    EXPECT_THAT(error_of(two_nodes(), machine({}, {"DDLAUNCH_TOKEN=sh0rt"})),
                AllOf(HasSubstr("5 characters"), Not(HasSubstr("sh0rt"))));
    EXPECT_THAT(error_of(two_nodes("/secret"), with_file("\n")), HasSubstr("--token-file /secret: 0 characters"));
    EXPECT_THAT(error_of(two_nodes("/secret"), with_file(std::string(5000, 'x'))), HasSubstr("5000 characters"));
    EXPECT_EQ(error_of(two_nodes("/gone"), with_file("")), "--token-file /gone: cannot be read: why");
}

TEST(Token, AFileThatOthersReadIsWorthANote) {
    const Result<LaunchPlan> plan = make_plan(two_nodes("/secret"), with_file(kSecret, true));
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_THAT(plan->notes, ::testing::Contains(HasSubstr("--token-file /secret: others than its owner can read it")));
}

// A script is tried on one node first: what is wrong there would be wrong on two.
TEST(Token, OneNodeNeedsNoneButJudgesIt) {
    Requested alone = request({{Flag::kTokenFile, "/secret"}});
    const Result<LaunchPlan> plan = make_plan(alone, with_file(kSecret, true));
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_EQ(plan->rendezvous.token, "");
    EXPECT_THAT(plan->notes, ::testing::Contains(HasSubstr("no effect here: --token-file")));
    EXPECT_THAT(plan->notes, ::testing::Contains(HasSubstr("chmod 600")));
    EXPECT_EQ(error_of(request({{Flag::kTokenFile, "/gone"}}), with_file("")),
              "--token-file /gone: cannot be read: why");
    EXPECT_THAT(error_of(request({}), machine({}, {"DDLAUNCH_TOKEN="})), HasSubstr("0 characters are no token"));
}

TEST(Token, MungeDoesInAStepOfSlurmsThatHasNone) {
    const auto munge = [](std::vector<std::string> environment) {
        const Result<LaunchPlan> plan = make_plan(request({}), machine({}, std::move(environment)));
        EXPECT_TRUE(plan) << plan.error().message;
        return plan && plan->rendezvous.munge;
    };
    std::vector<std::string> step = testing::srun_task(1);
    EXPECT_TRUE(munge(step));
    step.push_back(std::string("DDLAUNCH_TOKEN=") + kSecret);
    EXPECT_FALSE(munge(step));
    EXPECT_FALSE(munge({}));
}

TEST(Token, ADryRunShowsWhereItIsFrom) {
    const HostFacts host = machine({}, {std::string("DDLAUNCH_TOKEN=") + kSecret});
    const Result<LaunchPlan> plan = make_plan(two_nodes(), host);
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_THAT(describe(*plan, host), AllOf(HasSubstr("  token             *** (from DDLAUNCH_TOKEN)\n"),
                                             Not(HasSubstr(kSecret)), Not(HasSubstr("DDLAUNCH_TOKEN="))));
}

}  // namespace
}  // namespace ddl::plan
