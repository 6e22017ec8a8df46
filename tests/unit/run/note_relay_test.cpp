// How a worker's line reaches its own console, and how a verdict reaches the closing report of each node.
#include "run/snapshots/note_relay.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "run/output/resume_report.hpp"
#include "unit/net/support.hpp"
#include "wire/checkpoint_mark.hpp"

namespace ddl::run {
namespace {

using Action = wire::NoteRequest::Action;
using ::testing::ElementsAre;

struct RelayNode {
    [[nodiscard]] UserMessage closing_message() const {
        return resume_report(relay.resumes(), relay.unseen_differences(), false, {}).at(0).message;
    }

    core::JobMemory memory;
    std::vector<UserMessage> said;
    std::vector<wire::JobNote> sent;
    net::Loop loop;
    NoteRelay relay{loop,
                    "h0",
                    memory,
                    [this](core::Party, const control::Message& message) {
                        const std::string& encoded = std::get<control::Notes>(message.body).encoded;
                        std::ranges::copy(wire::decode_fields<wire::NoteAnswer>(encoded).value().notes,
                                          std::back_inserter(sent));
                    },
                    [] { return false; },
                    [this](LogLevel, const UserMessage& message) { said.push_back(message); },
                    [](const core::SnapshotNeeds&) {},
                    [](const wire::JobNote&) {
                    }};
};

TEST(NoteRelay, KeepsARemedyApart) {
    const UserMessage message{.what = "it broke; badly", .remedy = "mend it; soon"};
    const wire::NoteRequest request{Action::kWarn, {.text = message.line()}, message.remedy.size()};
    RelayNode node;
    EXPECT_NE(node.relay.on_request(wire::encode_fields(request)), "");
    EXPECT_THAT(node.said, ElementsAre(message));
}

TEST(NoteRelay, OfMarksInQuickSuccessionOnlyTheFirstAndTheLastAreBroadcast) {
    const auto mark = [](std::uint64_t step) {
        return wire::note_of_mark(1, {.generation = 1, .sequence = step, .training = 7, .step = step});
    };
    RelayNode node;
    node.relay.on_node_ready(PeerId{5});
    for (std::uint64_t step = 1; step <= 100; ++step) {
        node.relay.put(mark(step));
    }
    node.relay.put({"other", "goes at once", 1});
    const wire::JobNote other = node.memory.notes().with_prefix("other").at(0);
    EXPECT_THAT(node.sent, ElementsAre(mark(1), other));
    EXPECT_TRUE(net::test::run_until(node.loop, [&node] { return node.sent.size() > 2; }));
    EXPECT_THAT(node.sent, ElementsAre(mark(1), other, mark(100)));
}

TEST(NoteRelay, OnlyTheNodeThatHasPrintedAVerdictClosesWithAReminder) {
    const UserMessage verdict{.what = "`weights` differ", .remedy = "go back"};
    const wire::ResumeNote resume{.step = 50,
                                  .check = wire::ResumeCheck::kDiffered,
                                  .detail = verdict.line(),
                                  .remedy_bytes = verdict.remedy.size()};
    const wire::JobNote note{"resume/1/differed", wire::encode_fields(resume), 2};
    RelayNode first;
    RelayNode other;
    EXPECT_NE(first.relay.on_request(wire::encode_fields(wire::NoteRequest{Action::kPut, note})), "");
    other.relay.on_notes(core::kRemoteCoordinator,
                         wire::encode_fields(wire::NoteAnswer{first.memory.notes().with_prefix("")}));
    EXPECT_EQ(first.closing_message().line(),
              "the resume from step 50 differs from the run before it, so results may be wrong (see above)");
    EXPECT_EQ(other.closing_message(), verdict);
}

}  // namespace
}  // namespace ddl::run
