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

// The file has a reply of a running job, and the JSON that release 0.6.0 has made of it.
TEST(ControlMessage, TheStatusOfAJobOfTheLastReleaseIsRead) {
    std::ifstream file(source_path("tests/data/agents_0.6.0/status.txt"));
    std::string reply;
    std::string json;
    ASSERT_TRUE(std::getline(file, reply) && std::getline(file, json));
    auto ours = parse_json(status_json(body_of<JobStatus>(reply))).flatten();
    const auto released = parse_json(json).flatten();
    ASSERT_GT(released.size(), 50U);
    for (const auto& field : released.items()) {
        EXPECT_EQ(json_text(ours[field.key()]), json_text(field.value())) << field.key();
    }
}

// A job of a later release reads these names.
TEST(ControlMessage, AStopKeepsItsColumns) {
    const std::string text = text_of({Request{StopJob{}, "ann on h0", "job"}, 1});
    for (const char* column :
         {"%!.id=1,", "%!.body=request,", ".request.command=stop,", ".request.by=ann on h0,", ".request.job_id=job,"}) {
        EXPECT_THAT(text, HasSubstr(column));
    }
}

}  // namespace
}  // namespace ddl::wire::control
