// Whose nodes a coordinator admits, before and after the first round, and after a change of coordinator.
#include <gmock/gmock.h>

#include <string>

#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class UsersOfAJob : public ::testing::Test {
protected:
    bool joins(int peer, const std::string& user, const Users& allowed = {}, const Users& job_users = {}) {
        wire::Hello hello = job_.hello(peer);
        hello.node.user = {user};
        hello.node.allowed_users = allowed;
        hello.job_users = job_users;
        job_.arrive(peer);
        job_.say(peer, hello);
        return job_.count_sent<wire::Welcome>(peer) == 1;
    }
    void run(const std::string& second_user, const Users& allowed = {}) {
        ASSERT_TRUE(joins(0, "ann", allowed));
        ASSERT_TRUE(joins(1, second_user));
        job_.say(0, CoordinatorHarness::ready(0));
        job_.say(1, CoordinatorHarness::ready(1));
        job_.advance(std::chrono::seconds(30));
        job_.time();
    }

    CoordinatorHarness job_;
};

TEST_F(UsersOfAJob, AreThoseOfItsFirstRound) {
    run("bob");
    EXPECT_THAT(job_.sent<wire::Assignment>(1).job_users, ElementsAre(User{"ann"}, User{"bob"}));
    EXPECT_THAT(job_.sent<wire::Notice>(1).message.line(), HasSubstr("ann on n0, bob on n1"));
    EXPECT_FALSE(joins(2, "carl"));
    EXPECT_THAT(job_.sent<wire::Refused>(2).reason, HasSubstr("--allow-users=carl"));
    EXPECT_TRUE(joins(3, "bob"));
}

TEST_F(UsersOfAJob, IncludeThoseWhomAMemberAllows) {
    run("ann", {{"bob"}});
    EXPECT_EQ(job_.count_sent<wire::Notice>(1), 0);
    EXPECT_TRUE(joins(2, "bob"));
    EXPECT_FALSE(joins(3, "carl", {{"carl"}})) << "nobody allows themselves";
}

TEST_F(UsersOfAJob, AreAllWhoProveTheToken) {
    CoordinatorSettings settings = coordinator_settings();
    settings.is_authenticated = true;
    job_ = CoordinatorHarness(settings);
    run("ann");
    EXPECT_TRUE(joins(2, "carl"));
}

TEST_F(UsersOfAJob, KeepTheJobsResultToThemselves) {
    run("ann");
    job_.say(0, wire::Finished{{0, 1}});
    job_.say(1, wire::Finished{{0, 1}});
    EXPECT_FALSE(joins(2, "carl"));
    EXPECT_EQ(job_.count_sent<wire::JobOver>(2), 0) << "carl's node would exit with 0";
}

TEST_F(UsersOfAJob, AreLearntByANewCoordinatorWhichThenRefusesWhoCameBefore) {
    ASSERT_TRUE(joins(0, "ann"));
    ASSERT_TRUE(joins(1, "carl"));
    EXPECT_TRUE(joins(2, "bob", {}, {{"ann"}, {"bob"}}));
    EXPECT_EQ(job_.count_sent<wire::Refused>(1), 1);
    EXPECT_FALSE(joins(3, "carl"));
}

TEST_F(UsersOfAJob, DoNotEndAnotherJobsNodeThatLooksForItsCoordinator) {
    ASSERT_TRUE(joins(0, "carl"));
    EXPECT_FALSE(joins(1, "ann", {}, {{"ann"}}));
    EXPECT_EQ(job_.count_sent<wire::Refused>(1), 0);
    EXPECT_TRUE(joins(2, "carl"));
}

}  // namespace
}  // namespace ddl::core
