#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/live/chronicle.hpp"
#include "core/live/inquiries.hpp"
#include "core/live/steering.hpp"

namespace ddl::core {
namespace {

using namespace std::chrono_literals;
using Kind = wire::LiveWord::Kind;
using ::testing::HasSubstr;

constexpr Party kAsker{Party::Way::kLocal, PeerId{1}};

Overview three_nodes() {
    Overview view{{.state = wire::JobState::kRunning, .generation = 2, .min_nodes = 2, .max_nodes = 4},
                  {PeerId{0}, PeerId{5}, PeerId{6}}};
    for (const char* name : {"head.cluster", "twin", "twin"}) {
        const auto place = static_cast<int>(view.status.nodes.size());
        view.status.nodes.push_back({name, "", wire::NodeState::kRunning, false, place == 0, place});
    }
    return view;
}

wire::LiveWord report(const Letter& question, std::uint64_t generation) {
    wire::LiveWord word{Kind::kAnswer, question.word.id};
    word.status.generation = generation;
    word.status.nodes.emplace_back().ranks.emplace_back();
    return word;
}

TEST(Inquiries, AnswerOnceWithWhatHasComeInTime) {
    Inquiries inquiries;
    const Letters asked = inquiries.begin(kAsker, {Kind::kStatus, 7}, three_nodes(), false, {});
    ASSERT_EQ(asked.size(), 3U);
    EXPECT_TRUE(inquiries.on_answer(asked[0].to, report(asked[0], 2)).empty());
    EXPECT_TRUE(inquiries.on_answer(asked[1].to, report(asked[1], 1)).empty());
    EXPECT_TRUE(inquiries.on_answer(kAsker, report(asked[2], 2)).empty()) << "it was not asked";
    const wire::LiveWord answer = inquiries.on_time(Instant(2s)).at(0).word;
    EXPECT_EQ(answer.id, 7U);
    EXPECT_EQ(answer.status.nodes[0].ranks.size(), 1U);
    EXPECT_TRUE(answer.status.nodes[1].answered && answer.status.nodes[1].ranks.empty()) << "of another round";
    EXPECT_FALSE(answer.status.nodes[2].answered);
    EXPECT_TRUE(inquiries.on_answer(asked[2].to, report(asked[2], 2)).empty());
    EXPECT_FALSE(inquiries.next_deadline());
}

TEST(Inquiries, PassOnNoTokenAndHaveALimit) {
    Inquiries inquiries;
    for (std::size_t i = 0; i < Inquiries::kMostOpen; ++i) {
        const Letter passed = inquiries.begin(kAsker, {.kind = Kind::kStop, .token = "secret"}, {}, true, {}).at(0);
        EXPECT_TRUE(passed.to == kRemoteCoordinator && passed.word.token.empty());
    }
    EXPECT_EQ(inquiries.begin(kAsker, {Kind::kStop}, {}, true, {}).at(0).word.kind, Kind::kRefusal);
    EXPECT_EQ(inquiries.on_time(Instant(3s)).at(0).word.kind, Kind::kRefusal);
}

TEST(Steering, DrainsOnlyWhatTheJobCanDoWithout) {
    Steering steering;
    const auto drain = [&steering](const char* node) {
        const auto decision = steering.decide({Kind::kDrain, 1, node}, three_nodes());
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
    EXPECT_EQ(steering.standing_orders(PeerId{9}, 2).at(0).word.number, 2);
    EXPECT_EQ(steering.decide({Kind::kStop}, three_nodes())->orders.size(), 3U);
    EXPECT_EQ(steering.standing_orders(PeerId{9}, 2).at(0).word.kind, Kind::kLeave);
    EXPECT_FALSE(steering.decide({Kind::kResize, 1, "", 2}, three_nodes()));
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

TEST(LiveWord, OfALargeJobCrossesInPieces) {
    wire::LiveWord word{Kind::kAnswer};
    word.status.nodes.assign(1000, {.name = "\x1b[2J\"<\xff,%\xc3\xa4", .ranks = {16, {.silent_for = 1050ms}}});
    wire::MessageReader messages;
    wire::LiveReader reader;
    std::optional<wire::LiveWord> read;
    const std::vector<wire::Aside> pieces = wire::pieces_of(word);
    for (const wire::Aside& piece : pieces) {
        messages.feed(wire::encode(wire::Message(piece)));
        read = *reader.take(std::get<wire::Aside>(**messages.next()));
    }
    ASSERT_TRUE(read && pieces.size() > 2);
    EXPECT_TRUE(wire::pieces_of(*read) == pieces);
    read->status.nodes.resize(1);
    EXPECT_THAT(wire::status_json(read->status), HasSubstr("\"\\u001b[2J\\\"\\u003c\\ufffd,%\xc3\xa4\""));
    EXPECT_THAT(wire::status_json(read->status), HasSubstr("\"silent_for_s\":1.050,"));
    EXPECT_FALSE(reader.take({"2,1,1,,0,,,,"})) << "another version";
    EXPECT_TRUE(reader.take({"1,1,1,,0,,,,"}));
}

TEST(LiveWord, CarriesKindsByTheirReleasedNames) {
    wire::LiveWord word{Kind::kAnswer};
    word.status.state = wire::JobState::kNoCoordinator;
    word.status.history = {{.event = wire::EventKind::kRestart, .cause = wire::DeathKind::kOutOfMemory},
                           {.event = wire::EventKind::kNodeLeft}};
    std::string text = wire::pieces_of(word).front().piece;
    const std::string json = wire::status_json((*wire::LiveReader().take({text}))->status);
    for (const char* part : {R"("state":"no_coordinator")", R"("event":"restart")", R"("cause":"out_of_memory")",
                             R"("event":"node_left")", R"("cause":"")"}) {
        EXPECT_THAT(json, HasSubstr(part));
    }
    text.replace(text.find("node_left"), 4, "rack");  // an event of a later release
    EXPECT_EQ((*wire::LiveReader().take({text}))->status.history.at(1).event, wire::EventKind::kUnknown);
}

TEST(LiveWord, NamesItsUserAlsoIfItIsOfTheFirstRelease) {
    const auto user_of = [](const wire::Aside& piece) {
        return (*wire::LiveReader().take(piece))->user;
    };
    EXPECT_EQ(user_of(wire::pieces_of({.kind = Kind::kStop, .by = "x", .user = {"ann", 0}}).front()), (User{"ann", 0}));
    EXPECT_EQ(user_of({"1,3,1,,0,,ann@corp on h0,,"}), (User{"ann@corp"}));
    EXPECT_EQ(user_of({"1,3,1,,0,,ann@login1,,"}), (User{"ann"}));
    EXPECT_EQ(user_of({"1,3,1,,0,,user 7 on h0,,"}), (User{"", 7}));
}

}  // namespace
}  // namespace ddl::core
