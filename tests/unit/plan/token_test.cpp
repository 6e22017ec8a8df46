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
        return path == "/secret" ? Result<SecretFile>(SecretFile{text, others_read}) : fail("cannot read " + path);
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

HostFacts with_standard_file(const std::string& path, std::vector<std::string> environment) {
    HostFacts host = machine({{path, testing::plain_file()}}, std::move(environment));
    host.read_secret = [](const std::string& read) {
        return SecretFile{"the text of " + read};
    };
    return host;
}

TEST(Token, ComesFromTheStandardFileIfNoneIsNamed) {
    const std::string path = "/h/.config/ddlaunch/token";
    EXPECT_EQ(token_of(two_nodes(), with_standard_file(path, {"HOME=/h", "XDG_CONFIG_HOME=x"})), "the text of " + path);
    EXPECT_EQ(token_of(two_nodes(), with_standard_file("/x/ddlaunch/token", {"HOME=/h", "XDG_CONFIG_HOME=/x"})),
              "the text of /x/ddlaunch/token");
    EXPECT_EQ(token_of(two_nodes(), with_standard_file(path, {"HOME=/other"})), "");
    EXPECT_EQ(token_of(two_nodes(), with_standard_file(path, {"HOME=/h", std::string("DDLAUNCH_TOKEN=") + kSecret})),
              kSecret);
}

HostFacts with_automatic_file(std::vector<std::string> environment = {}) {
    environment.emplace_back("HOME=/h");
    HostFacts host = with_standard_file("/h/.config/ddlaunch/token", std::move(environment));
    host.read_secret = [](const std::string& /*path*/) {
        return SecretFile{std::string(kAutomaticMark) + kSecret + "\n"};
    };
    return host;
}

RendezvousPlan job_of(const Requested& requested, const HostFacts& host) {
    const Result<LaunchPlan> plan = make_plan(requested, host);
    EXPECT_TRUE(plan) << plan.error().message;
    return plan ? plan->rendezvous : RendezvousPlan();
}

TEST(Token, TheAutomaticMarkIsNoPartOfIt) {
    EXPECT_EQ(token_of(two_nodes(), with_automatic_file()), kSecret);
    EXPECT_EQ(token_of(two_nodes("/secret"), with_automatic_file()), kSecret);
    EXPECT_EQ(token_of(two_nodes(), machine({}, {"DDLAUNCH_TOKEN=" + std::string(kAutomaticMark) + kSecret})), kSecret);
    EXPECT_FALSE(parse_token(std::string(kAutomaticMark) + "short", "file")) << "the mark adds nothing to the length";
}

TEST(Token, WithoutAHomeVariableTheAccountsHomeCounts) {
    HostFacts host = machine();
    host.home_of_account = [] {
        return "/account";
    };
    EXPECT_EQ(job_of(two_nodes(), host).token_file, "/account/.config/ddlaunch/token");
}

TEST(Token, AllowsMeetingsOnlyIfTheUserHasNeitherMadeNorNamedIt) {
    EXPECT_TRUE(job_of(two_nodes(), machine({}, {"HOME=/h"})).allows_meetings) << "the launch will make one";
    EXPECT_TRUE(job_of(two_nodes(), with_automatic_file()).allows_meetings);
    EXPECT_FALSE(job_of(two_nodes(), with_standard_file("/h/.config/ddlaunch/token", {"HOME=/h"})).allows_meetings);
    EXPECT_FALSE(job_of(two_nodes("/secret"), with_automatic_file()).allows_meetings);
    const std::string variable = "DDLAUNCH_TOKEN=" + std::string(kAutomaticMark) + kSecret;
    EXPECT_FALSE(job_of(two_nodes(), with_automatic_file({variable})).allows_meetings);
}

TEST(Token, ASiteThatDemandsItForbidsMeetings) {
    const HostFacts by_file = with_standard_file("/etc/ddlaunch/require-token", {"DDLAUNCH_REQUIRE_TOKEN=0"});
    EXPECT_FALSE(job_of(two_nodes(), by_file).allows_meetings);
    EXPECT_FALSE(job_of(two_nodes(), machine({}, {"DDLAUNCH_REQUIRE_TOKEN=yes please"})).allows_meetings);
    EXPECT_TRUE(job_of(two_nodes(), machine({}, {"DDLAUNCH_REQUIRE_TOKEN=0"})).allows_meetings);
}

TEST(Token, GivesTheStoreItsKey) {
    Requested requested = two_nodes();
    requested.set(Flag::kStoreTls, {"1", "--store-tls", true});
    EXPECT_TRUE(make_plan(requested, machine())) << "the launch will make a token";
    EXPECT_THAT(error_of(requested, machine({}, {"TORCH_TCPSTORE_TLS_PSK=k"})), HasSubstr("but so does"));
    EXPECT_EQ(make_plan(requested, machine({}, {"TORCH_TCPSTORE_TLS_REQUIRE=1"}))->worker_store, WorkerStore::kAgent);
}

TEST(AllowedUsers, AnyOpensTheJobUnlessATokenIsNamedOrDemanded) {
    Requested requested = two_nodes();
    requested.set(Flag::kAllowUsers, {"bob", "--allow-users", true});
    EXPECT_FALSE(job_of(requested, machine()).is_open_to_all);
    requested.set(Flag::kAllowUsers, {"any", "--allow-users", true});
    EXPECT_TRUE(job_of(requested, machine()).is_open_to_all);
    EXPECT_FALSE(job_of(requested, machine({}, {"DDLAUNCH_REQUIRE_TOKEN=1"})).is_open_to_all);
    EXPECT_FALSE(job_of(requested, machine({}, {std::string("DDLAUNCH_TOKEN=") + kSecret})).is_open_to_all);
}

TEST(AllowedUsers, AreNamesOrUids) {
    EXPECT_THAT(make_plan(request({{Flag::kAllowUsers, "bob, 7,any"}}), machine())->allowed_users,
                ::testing::ElementsAre(User{"bob"}, User{"", 7}, User{std::string(kAnyUser)}));
    for (const char* text : {"bob,", "bob carl", "-1", "*"}) {
        EXPECT_THAT(error_of(request({{Flag::kAllowUsers, text}}), machine()), HasSubstr("is not a known user"))
            << text;
    }
}

TEST(Token, OneThatIsNoneIsRefused) {
    EXPECT_EQ(error_of(two_nodes(), machine({}, {"DDLAUNCH_TOKEN="})),
              "DDLAUNCH_TOKEN: 0 characters is not a valid length; a token needs 16 to 4096; try: openssl rand -hex 32")
        << "a script whose secret did not come must not run without one";
    EXPECT_THAT(error_of(two_nodes(), machine({}, {"DDLAUNCH_TOKEN=sh0rt"})),
                AllOf(HasSubstr("5 characters"), Not(HasSubstr("sh0rt"))));
    EXPECT_THAT(error_of(two_nodes("/secret"), with_file("\n")), HasSubstr("--token-file /secret: 0 characters"));
    EXPECT_THAT(error_of(two_nodes("/secret"), with_file(std::string(5000, 'x'))), HasSubstr("5000 characters"));
    EXPECT_EQ(error_of(two_nodes("/gone"), with_file("")), "--token-file: cannot read /gone");
}

TEST(Token, AFileThatOthersReadIsWorthANote) {
    const Result<LaunchPlan> plan = make_plan(two_nodes("/secret"), with_file(kSecret, true));
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_THAT(plan->notes, ::testing::Contains(HasSubstr("--token-file /secret: other users can read this file")));
}

TEST(Token, AByteOrderMarkIsNoPartOfItAndIsWorthANote) {
    HostFacts host = machine();
    host.read_secret = [](const std::string& /*path*/) {
        return SecretFile{.text = kSecret, .has_mark = true};
    };
    EXPECT_THAT(find_token("/secret", host)->notes,
                ::testing::ElementsAre(HasSubstr("--token-file /secret: the file has a byte order mark")));
    EXPECT_EQ(token_of(two_nodes(), machine({}, {std::string("DDLAUNCH_TOKEN=\xEF\xBB\xBF") + kSecret})), kSecret);
}

// A script is tried on one node first: what is wrong there would be wrong on two.
TEST(Token, OneNodeNeedsNoneButJudgesIt) {
    Requested alone = request({{Flag::kTokenFile, "/secret"}});
    const Result<LaunchPlan> plan = make_plan(alone, with_file(kSecret, true));
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_EQ(plan->rendezvous.token, "");
    EXPECT_THAT(plan->notes, ::testing::Contains(HasSubstr("ignored (no effect): --token-file")));
    EXPECT_THAT(plan->notes, ::testing::Contains(HasSubstr("chmod 600")));
    EXPECT_EQ(error_of(request({{Flag::kTokenFile, "/gone"}}), with_file("")), "--token-file: cannot read /gone");
    EXPECT_THAT(error_of(request({}), machine({}, {"DDLAUNCH_TOKEN="})),
                HasSubstr("0 characters is not a valid length"));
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

TEST(Token, ADryRunShowsWhereTheFirstOneWillBeMade) {
    const HostFacts host = machine({}, {"HOME=/h"});
    EXPECT_THAT(describe(*make_plan(two_nodes(), host), host),
                HasSubstr("made at the first launch (from /h/.config/ddlaunch/token)"));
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
