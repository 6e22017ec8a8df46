#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/live/chronicle.hpp"
#include "core/live/inquiries.hpp"
#include "core/live/steering.hpp"
#include "core/live/stop_wait.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

constexpr Party kAsker{Party::Way::kLocal, PeerId{1}};

Overview three_nodes() {
    Overview view{{.state = wire::JobState::kRunning, .generation = 2, .min_nodes = 2, .max_nodes = 4},
                  {PeerId{0}, PeerId{5}, PeerId{6}}};
    view.sizes = job_sizes(2, 4, 1);
    for (const char* name : {"head.cluster", "twin", "twin"}) {
        const auto place = static_cast<int>(view.status.nodes.size());
        view.status.nodes.push_back({name, "", wire::NodeState::kRunning, false, place == 0, place});
    }
    return view;
}

control::Message report(const Envelope& question, std::uint64_t generation) {
    return {control::NodeReport{.generation = generation, .ranks = {{}}}, question.message.id};
}

TEST(Inquiries, AnswerOnceWithWhatHasComeInTime) {
    Inquiries inquiries;
    const Envelopes asked = inquiries.begin(kAsker, 7, {control::GetStatus{}}, three_nodes(), false, {});
    ASSERT_EQ(asked.size(), 3U);
    EXPECT_TRUE(inquiries.on_answer(asked[0].to, report(asked[0], 2)).empty());
    EXPECT_TRUE(inquiries.on_answer(asked[1].to, report(asked[1], 1)).empty());
    EXPECT_TRUE(inquiries.on_answer(kAsker, report(asked[2], 2)).empty()) << "it was not asked";
    const control::Message answer = inquiries.on_time(Instant(2s)).at(0).message;
    EXPECT_EQ(answer.id, 7U);
    const auto& status = std::get<wire::JobStatus>(answer.body);
    EXPECT_EQ(status.nodes[0].ranks.size(), 1U);
    EXPECT_TRUE(status.nodes[1].answered && status.nodes[1].ranks.empty()) << "of another round";
    EXPECT_FALSE(status.nodes[2].answered);
    EXPECT_TRUE(inquiries.on_answer(asked[2].to, report(asked[2], 2)).empty());
    EXPECT_FALSE(inquiries.next_deadline());
}

TEST(Inquiries, HaveALimit) {
    Inquiries inquiries;
    for (std::size_t i = 0; i < Inquiries::kMostOpen; ++i) {
        EXPECT_TRUE(inquiries.begin(kAsker, 1, {control::StopJob{}}, {}, true, {}).at(0).to == kRemoteCoordinator);
    }
    EXPECT_TRUE(std::holds_alternative<control::Refusal>(
        inquiries.begin(kAsker, 1, {control::StopJob{}}, {}, true, {}).at(0).message.body));
    EXPECT_TRUE(inquiries.on_time(Instant(control::kWaitForStopConfirmations)).empty());
    EXPECT_TRUE(std::holds_alternative<control::Refusal>(inquiries.on_time(Instant(18s)).at(0).message.body));
}

std::string answer_to_stop(StopWait& wait, Duration after) {
    const Envelopes answers = wait.take_answers(Instant(after));
    const auto* refusal = answers.empty() ? nullptr : std::get_if<control::Refusal>(&answers.front().message.body);
    return refusal != nullptr ? refusal->reason : answers.empty() ? "none" : "done";
}

TEST(StopWait, ReportsSuccessOnlyWhenEveryNodeHasConfirmed) {
    StopWait wait;
    wait.begin({kAsker, {control::Done{}}}, three_nodes(), {});
    wait.on_confirmed(PeerId{5});
    EXPECT_EQ(answer_to_stop(wait, 14s), "none");
    EXPECT_THAT(answer_to_stop(wait, 15s), HasSubstr("no confirmation has come from twin"));
    wait.begin({kAsker, {control::Done{}}}, three_nodes(), Instant(16s));
    EXPECT_EQ(answer_to_stop(wait, 16s), "none");
    wait.on_confirmed(PeerId{6});
    EXPECT_EQ(answer_to_stop(wait, 17s), "done");
    EXPECT_FALSE(wait.next_deadline());
}

TEST(StopWait, DoubtsNodesThatHaveHungUpOrWereLostBefore) {
    for (const bool lacks_quorum : {false, true}) {
        Overview view = three_nodes();
        view.lacks_quorum = lacks_quorum;
        StopWait wait;
        wait.begin({kAsker, {control::Done{}}}, view, {});
        wait.on_confirmed(PeerId{5});
        lacks_quorum ? wait.on_confirmed(PeerId{6}) : wait.on_node_gone(PeerId{6});
        EXPECT_THAT(answer_to_stop(wait, 0s), HasSubstr(lacks_quorum ? "another coordinator" : "twin"));
    }
}

TEST(Steering, DrainsOnlyWhatTheJobCanDoWithout) {
    Steering steering;
    const auto drain = [&steering](const char* node) {
        const auto decision = steering.decide({control::DrainNode{node}}, three_nodes());
        return decision ? decision->what.text : decision.error().message;
    };
    EXPECT_EQ(drain(""), "no node is named");
    EXPECT_THAT(drain("twin"), HasSubstr("several nodes"));
    EXPECT_THAT(drain("head"), HasSubstr("no other node can take over"));
    EXPECT_THAT(drain("2"), HasSubstr("node twin leaves"));
    EXPECT_THAT(drain("1"), HasSubstr("minimum of 2")) << "the first has not said yet that it leaves";
}

TEST(Steering, TellsLatecomers) {
    Steering steering;
    EXPECT_TRUE(steering.standing_orders(PeerId{9}, std::nullopt).empty());
    EXPECT_EQ(std::get<control::SetSize>(steering.standing_orders(PeerId{9}, 2).at(0).message.body).nodes, 2);
    EXPECT_EQ(steering.decide({control::StopJob{}}, three_nodes())->orders.size(), 3U);
    EXPECT_TRUE(std::holds_alternative<control::Leave>(steering.standing_orders(PeerId{9}, 2).at(0).message.body));
    EXPECT_FALSE(steering.decide({control::ResizeJob{2}}, three_nodes()));
}

TEST(Chronicle, KnowsOfARestartThatItWasNotToldOf) {
    Chronicle chronicle;
    StartWorkers start;
    chronicle.on_effect(start, Instant(1s));
    chronicle.on_event(SessionDown{"reset"}, Instant(2s));
    start.assignment.restart_count = 1;
    chronicle.on_effect(start, Instant(3s));
    wire::JobStatus status;
    chronicle.describe(status, 10, 500);
    EXPECT_EQ(status.rounds.at(0).ended_ms, 2500);
    EXPECT_EQ(status.history.at(1).event, wire::EventKind::kRestart);
    EXPECT_EQ(status.history.at(1).text, "lost the coordinator: reset");
}

TEST(Chronicle, KnowsThatACoordinatorWhichHandedOverHasLeftUnlessItWasLost) {
    Chronicle chronicle;
    const auto welcome_by = [&chronicle](const char* name) {
        wire::Welcome welcome;
        welcome.coordinator.name = name;
        chronicle.on_event(FromCoordinator{welcome}, {});
    };
    welcome_by("replaced");
    welcome_by("drained");
    chronicle.on_handover();
    welcome_by("unfit");
    chronicle.note({wire::EventKind::kNodeLost, "", "unfit"}, {});
    chronicle.on_handover();
    welcome_by("last");
    wire::JobStatus status;
    chronicle.describe(status, 10, 0);
    ASSERT_EQ(status.nodes.size(), 2U);
    EXPECT_EQ(status.nodes[0].name + " " + std::string(name_of(status.nodes[0].state)), "unfit lost");
    EXPECT_EQ(status.nodes[1].name + " " + std::string(name_of(status.nodes[1].state)), "drained left");
}

TEST(Chronicle, KeepsTheLatestOnly) {
    Chronicle chronicle;
    for (std::size_t i = 0; i <= Chronicle::kKept; ++i) {
        chronicle.note({wire::EventKind::kSteered, std::to_string(i)}, {});
    }
    EXPECT_EQ(chronicle.take_news().front().text, "1");
    EXPECT_TRUE(chronicle.take_news().empty());
}

}  // namespace
}  // namespace ddl::core
