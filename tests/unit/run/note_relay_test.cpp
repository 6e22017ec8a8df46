// How a worker's line reaches its own console, and how a verdict reaches the closing report of each node.
#include "run/snapshots/note_relay.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "run/output/resume_report.hpp"
#include "wire/remedy_length.hpp"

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
    NoteRelay relay{"h0",
                    memory,
                    [](core::Party, const control::Message&) {},
                    [] { return false; },
                    [this](LogLevel, const UserMessage& message) { said.push_back(message); },
                    [](const core::SnapshotNeeds&) {},
                    [](const wire::JobNote&) {
                    }};
};

TEST(NoteRelay, KeepsARemedyApartAndWorksWithOlderReleases) {
    const UserMessage message{.what = "it broke; badly", .remedy = "mend it; soon"};
    const wire::NoteRequest request{Action::kWarn, {.text = message.line()}};
    const std::string encoded = wire::encode_with_remedy_length(request, message.remedy.size());
    RelayNode node;
    EXPECT_NE(node.relay.on_request(encoded), "");
    EXPECT_NE(node.relay.on_request(wire::encode_fields(request)), "") << "an older worker sends no length";
    EXPECT_THAT(node.said, ElementsAre(message, UserMessage{message.line()}));
    EXPECT_EQ(wire::decode_fields<wire::NoteRequest>(encoded)->note, request.note) << "an older agent reads only this";
}

TEST(NoteRelay, OnlyTheNodeThatHasPrintedAVerdictClosesWithAReminder) {
    const UserMessage verdict{.what = "`weights` differ", .remedy = "go back"};
    const wire::ResumeNote resume{.step = 50, .check = wire::ResumeCheck::kDiffered, .detail = verdict.line()};
    const wire::JobNote note{"resume/1/differed", wire::encode_with_remedy_length(resume, verdict.remedy.size()), 2};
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
