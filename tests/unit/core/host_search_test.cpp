#include "core/election/host_search.hpp"

#include <gtest/gtest.h>

namespace ddl::core {
namespace {

using Resolved = HostSearch::Resolved;

struct Search : ::testing::Test {
    Search() {
        plan.rendezvous.kind = plan::Rendezvous::kDynamic;
        plan.rendezvous.max_nodes = 2;
        plan.rendezvous.endpoint = {"head", 29400};
    }
    // Answers from `names`, and returns the other actions.
    std::string play(HostSearch::Actions actions) {
        std::string text;
        while (!actions.empty() && std::holds_alternative<HostSearch::Resolve>(actions[0])) {
            const auto asked = std::get<HostSearch::Resolve>(actions[0]);
            actions = search->on_resolved(
                asked, names.contains(asked.host) ? Result<Resolved>(names[asked.host]) : fail("unknown"), has_port,
                now);
        }
        for (const auto& action : actions) {
            text += std::array{"", "host;", "join;", "probe;", "retry;"}.at(action.index());
        }
        return text;
    }
    std::string begin() {
        search = std::make_unique<HostSearch>(plan, now);
        return play(search->begin());
    }
    std::string wait() {
        now = search->next_deadline().value_or(now);
        return play(search->on_time(now));
    }

    plan::LaunchPlan plan;
    std::map<std::string, Resolved> names;
    std::unique_ptr<HostSearch> search;
    bool has_port = false;
    Instant now;
};

TEST_F(Search, TheOwnerHostsOnceItsNameIsKnown) {
    EXPECT_EQ(begin(), "retry;");
    EXPECT_EQ(wait(), "retry;");
    names["head"] = {true};
    EXPECT_EQ(wait(), "host;");
    EXPECT_FALSE(search->next_deadline());
}

TEST_F(Search, TheOwnerOfALaterEndpointJoins) {
    plan.rendezvous.endpoints = {{"head", 1}, {"gone", 1}, {"third", 1}};
    names = {{"head", {}}, {"third", {true}}};
    EXPECT_EQ(begin(), "join;");
    EXPECT_EQ(search->own(), (std::vector{false, false, true}));
}

TEST_F(Search, AClaimNeedsNoNameButAsksWhoElseIsThere) {
    plan.rendezvous.is_host = true;
    EXPECT_EQ(begin(), "host;probe;");
}

TEST_F(Search, AnOwnerThatWasToldNotToHostsOnlyIfNobodyDoes) {
    plan.rendezvous.is_host = false;
    names["head"] = {true};
    EXPECT_EQ(begin(), "join;");
    search->on_nobody_listens(now);
    search->on_connected();
    EXPECT_EQ(wait(), "");
    search->on_nobody_listens(now);
    EXPECT_EQ(wait(), "host;");
    search->on_nobody_listens(now);
    search->on_round();
    EXPECT_EQ(wait(), "");
}

TEST_F(Search, ATakenPortIsTriedAgainAsSoonAsItIsFree) {
    names["head"] = {true};
    EXPECT_EQ(begin(), "host;");
    search->on_port_taken();
    EXPECT_FALSE(search->own().front());
    search->on_nobody_listens(now);
    EXPECT_EQ(search->next_deadline(), now);
    EXPECT_EQ(wait(), "host;");
}

TEST_F(Search, APodFollowsTheNameUntilTheFirstRound) {
    plan.rendezvous.endpoint_name = "head";
    names["head"] = {};
    EXPECT_EQ(begin(), "join;");
    EXPECT_EQ(wait(), "");
    names["head"] = {true};
    EXPECT_EQ(wait(), "host;");
    has_port = true;
    names["head"] = {true, "10.0.0.1"};
    EXPECT_EQ(wait(), "probe;");
    EXPECT_EQ(search->endpoints().front().host, "10.0.0.1");
    search->on_round();
    EXPECT_EQ(wait(), "");
    EXPECT_FALSE(search->next_deadline());
}

TEST_F(Search, ARefusalAtASharedPortIsDoubtedOnlyAtFirst) {
    plan.rendezvous.endpoint.second_port = 29401;
    begin();
    EXPECT_TRUE(search->doubts_refusal(now));
    EXPECT_FALSE(search->doubts_refusal(now + std::chrono::seconds(6)));
}

}  // namespace
}  // namespace ddl::core
