#include <gmock/gmock.h>

#include <fstream>
#include <nlohmann/json.hpp>

#include "support/source_path.hpp"
#include "wire/control/message.hpp"
#include "wire/json_text.hpp"

namespace ddl::wire::control {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;

std::string text_of(const Message& message) {
    return chunks_of(message).front().piece;
}

Message message_of(const std::string& text) {
    return Reader().take({text}).value_or(std::nullopt).value_or(Message{Refusal{"damaged"}});
}

template <class Kind>
Kind body_of(const std::string& text) {
    return std::get<Kind>(message_of(text).body);
}

TEST(ControlMessage, OfALargeJobCrossesInChunks) {
    JobStatus status;
    status.nodes.assign(1000, {.name = "\x1b[2J\"<\xff,%!\xc3\xa4", .ranks = {16, {.silent_for = 1050ms}}});
    MessageReader messages;
    Reader reader;
    Message read;
    const std::vector<ControlChunk> chunks = chunks_of({status});
    std::string text;
    for (const ControlChunk& chunk : chunks) {
        text += chunk.piece;
        messages.feed(encode(wire::Message(chunk)));
        read = reader.take(std::get<ControlChunk>(messages.next()->value_or(Beat{})))->value_or(Message());
    }
    EXPECT_GT(chunks.size(), 2U);
    EXPECT_LE(chunks.size(), chunks_of({status, 0, true}).size() * 3 / 2) << "version 1 has fewer fields, and no names";
    ASSERT_THAT(text, HasSubstr("local_rank"));
    EXPECT_EQ(text.find("local_rank"), text.rfind("local_rank")) << "names are not sent for each rank";
    const std::string json = status_json(std::get<JobStatus>(read.body));
    EXPECT_TRUE(json == status_json(status));
    EXPECT_THAT(json.substr(0, 999), HasSubstr("\"\\u001b[2J\\\"\\u003c\\ufffd,%!\xc3\xa4\""));
    EXPECT_THAT(json.substr(0, 999), HasSubstr("\"silent_for_s\":1.050,"));
}

TEST(ControlMessage, SkipsUnknownFieldsAndKeepsTheDefaultsOfMissingOnes) {
    const auto report = body_of<NodeReport>(
        "%!.body=report,%!.body.report.ranks=2,%!.body.report.ranks.fans=2,0,"
        "%!.body.report.ranks.fans.rpm=5,6,%!.body.report.ranks.usage=0,1,%!.body.report.ranks.usage.memory_bytes=9,");
    ASSERT_EQ(report.ranks.size(), 2U);
    EXPECT_FALSE(report.ranks[0].usage);
    EXPECT_EQ(report.ranks[1].usage.value_or(Usage()).memory_bytes, 9);
    EXPECT_TRUE(report.ranks[1].stdout_seen);
}

TEST(ControlMessage, KindsOfALaterReleaseAreUnknown) {
    EXPECT_TRUE(std::holds_alternative<Unknown>(message_of("%!.body=later,%!.body.later.x=1,").body));
    EXPECT_TRUE(
        std::holds_alternative<Unknown>(body_of<Request>("%!.body=request,%!.body.request.command=later,").command));
    const auto status =
        body_of<JobStatus>("%!.body=status,%!.body.status.history=2,%!.body.status.history.event=rack_left,node_left,");
    EXPECT_EQ(status.history.at(0).event, EventKind::kUnknown);
    EXPECT_EQ(status.history.at(1).event, EventKind::kNodeLeft);
}

TEST(ControlMessage, DamageIsAnError) {
    for (const char* text : {"", "2,1,1,,0,,,,", "%!.id=x,", "%!.body=report,%!.body.report.ranks=999999999,",
                             "%!.body=report,%!.body.report.ranks=-1,", "%!.body=report,%!.body.report.pid=9999999999,",
                             "%!.body=report,%!.body.report.ranks=2,%!.body.report.ranks.pid=7,"}) {
        EXPECT_FALSE(Reader().take({text})) << text;
    }
}

TEST(ControlVersion1, EveryRequestBeginsWithItsReleasedForm) {
    const std::vector<std::pair<Command, std::string>> rows = {
        {Identify{}, "1,0,7,,0,"}, {GetStatus{}, "1,1,7,,0,"},       {GetStatus{5s, true}, "1,2,7,5000,0,"},
        {StopJob{}, "1,3,7,,0,"},  {DrainNode{"h1"}, "1,4,7,h1,0,"}, {ResizeJob{3}, "1,5,7,,3,"}};
    for (const auto& [command, head] : rows) {
        const std::string released = head + "job,x,secret,ann,1,0,";
        const std::string text = text_of({Request{command, "x", {"ann", 0}, "job", "secret"}, 7});
        EXPECT_TRUE(text.starts_with(released + "%;")) << text;
        EXPECT_FALSE(message_of(text).is_version_1);
        EXPECT_TRUE(message_of(released).is_version_1);
        EXPECT_EQ(text_of({message_of(released).body, 7}), text);
    }
}

// The file has a reply in which every field is set, and its JSON, both written by that release.
TEST(ControlVersion1, AReleasedStatusIsReadAndWrittenAsItWas) {
    std::ifstream file(source_path("tests/data/releases/df2c6aa/status_reply.txt"));
    std::string reply;
    std::string json;
    ASSERT_TRUE(std::getline(file, reply) && std::getline(file, json));
    EXPECT_EQ(text_of(message_of(reply)), reply);
    auto ours = parse_json(status_json(body_of<JobStatus>(text_of({message_of(reply).body})))).flatten();
    const auto released = parse_json(json).flatten();
    for (const auto& field : released.items()) {
        EXPECT_EQ(json_text(ours[field.key()]), json_text(field.value())) << field.key();
    }
    EXPECT_EQ(body_of<JobStatus>(reply.substr(0, reply.find("%;"))).nodes.at(0).ranks.size(), 2U) << "as from 0.1.0";
}

TEST(ControlVersion1, RepliesToSteeringCrossToo) {
    EXPECT_EQ(text_of({Refusal{"no"}, 7, true}), "1,7,7,no,0,,,,%;");
    EXPECT_EQ(body_of<Done>(text_of({Done{"yes"}, 7, true})).summary, "yes");
}

TEST(ControlVersion1, TheFirstReleaseNamesItsUserOnlyInText) {
    EXPECT_EQ(body_of<Request>("1,3,1,,0,,ann@corp on h0,,").user, (User{"ann@corp"}));
    EXPECT_EQ(body_of<Request>("1,3,1,,0,,ann@login1,,").user, (User{"ann"}));
    EXPECT_EQ(body_of<Request>("1,3,1,,0,,user 7 on h0,,").user, (User{"", 7}));
}

}  // namespace
}  // namespace ddl::wire::control
