// A program that has linked ddlaunch::bootstrap statically cannot be upgraded. These tests hold all that such a program
// and its agent exchange to a recording of release 0.6.0. If one fails, mend the code and leave the recording alone.
#include <gmock/gmock.h>
#include <sys/socket.h>

#include <csignal>
#include <cstddef>
#include <fstream>
#include <map>
#include <sstream>

#include "os/shared_memory.hpp"
#include "os/unix_socket.hpp"
#include "run/snapshots/note_relay.hpp"
#include "run/workers/worker_channel.hpp"
#include "support/source_path.hpp"
#include "unit/net/support.hpp"
#include "unit/run/scratch.hpp"
#include "wire/progress.hpp"

namespace ddl::run {
namespace {

using net::test::run_until;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::FieldsAre;
using wire::ProgressPage;
using wire::StepWords;

// The recorded page cannot show where the words are that were 0 in it.
static_assert(offsetof(ProgressPage, thread) == 8 && offsetof(ProgressPage, steps) == 64);
static_assert(offsetof(ProgressPage, snapshot) == 16264 && offsetof(ProgressPage, stop_phase) == 16296);
static_assert(offsetof(StepWords, order) == 8 && offsetof(StepWords, stop_by) == 16);
static_assert(offsetof(StepWords, answered) == 24 && offsetof(StepWords, is_rehearsal) == 40);

struct Recorded {
    int connection = 0;
    std::string sender;
    std::string name;
    std::string bytes;
};

std::vector<std::istringstream> recorded_lines(const std::string& name) {
    std::ifstream file(source_path(("tests/data/releases/03fc4e1a/bootstrap/" + name).c_str()));
    std::vector<std::istringstream> lines;
    for (std::string line; std::getline(file, line);) {
        if (!line.starts_with('#')) {
            lines.emplace_back(line);
        }
    }
    return lines;
}

std::string take_hex(std::istream& line) {
    std::string digits;
    line >> digits;
    std::string bytes;
    for (std::size_t at = 0; at < digits.size(); at += 2) {
        bytes += static_cast<char>(std::stoi(digits.substr(at, 2), nullptr, 16));
    }
    return bytes;
}

std::vector<Recorded> recorded_messages() {
    std::vector<Recorded> messages;
    for (std::istringstream& line : recorded_lines("messages.txt")) {
        Recorded& message = messages.emplace_back();
        line >> message.connection >> message.sender >> message.name;
        message.bytes = take_hex(line);
    }
    return messages;
}

std::string first_recorded(const std::string& name) {
    const std::vector<Recorded> messages = recorded_messages();
    const auto found = std::ranges::find(messages, name, &Recorded::name);
    return found == messages.end() ? "" : found->bytes;
}

os::SharedMemory recorded_page() {
    os::SharedMemory memory = std::move(*os::SharedMemory::create("page", 16384));
    for (std::istringstream& line : recorded_lines("page.txt")) {
        std::size_t offset = 0;
        line >> offset;
        std::ranges::copy(take_hex(line), static_cast<char*>(memory.data()) + offset);
    }
    return memory;
}

wire::WorkerMessage decoded(const std::string& bytes) {
    wire::WorkerMessageReader reader;
    reader.feed(bytes);
    return reader.next().value().value();
}

TEST(FrozenProtocol, EveryMessageHasItsRecordedBytes) {
    const std::map<std::string, wire::WorkerMessage> expected{
        {"WorkerHello", wire::WorkerHello{.rank = 0, .generation = 1, .stays = false}},
        {"Released", wire::Released{1}},
        {"CheckpointWritten", wire::CheckpointWritten{1}},
        {"RoundBroken", wire::RoundBroken{1, "rank 1 on vm (pid 21307) exited with code 1"}},
        {"Verdict", wire::Verdict{wire::VerdictKind::kDoNotRetry, "no data"}},
        {"StepPassed", wire::StepPassed{1}},
        {"LimitsChanged", wire::LimitsChanged{}},
        {"Raised", wire::Raised{"bad batch", true}},
        {"PassOn", wire::PassOn{}},
        {"StateInDoubt", wire::StateInDoubt{1, "in doubt"}}};
    for (const auto& [name, message] : expected) {
        EXPECT_EQ(wire::encode(message), first_recorded(name)) << name;
        EXPECT_EQ(decoded(first_recorded(name)), message) << name;
    }
    const auto place = std::get<wire::Place>(decoded(first_recorded("Place")));
    EXPECT_EQ(place.generation, 2U);
    EXPECT_THAT(place.environment, Contains(std::pair<std::string, std::string>("WORLD_SIZE", "2")));
    EXPECT_EQ(wire::encode(place), first_recorded("Place"));
    const auto stack = std::get<wire::StackTaken>(decoded(first_recorded("StackTaken")));
    EXPECT_EQ(stack.frames.size(), 14U);
    EXPECT_EQ(wire::encode(stack), first_recorded("StackTaken"));
}

TEST(FrozenProtocol, TheNoteRequestHasItsRecordedBytes) {
    const wire::NoteRequest request{wire::NoteRequest::Action::kWarn, {.text = "it broke; mend it"}, 7};
    EXPECT_EQ(std::string(wire::kNoteMagic) + wire::encode_fields(request), first_recorded("NoteRequest"));
    EXPECT_EQ(wire::encode_fields(wire::NoteAnswer{}), first_recorded("NoteAnswer"));
}

TEST(FrozenProtocol, TheRecordedPageIsReadAsItWasMeant) {
    const os::SharedMemory memory = recorded_page();
    const auto& page = *static_cast<const ProgressPage*>(memory.data());
    EXPECT_EQ(page.stack_signal, SIGUSR2);
    EXPECT_EQ(page.steps.first, 42U + 1);
    EXPECT_EQ(page.steps.asked, 43U + 1);
    EXPECT_TRUE(page.says_broken(1));
    EXPECT_EQ(page.stop_phase, wire::StopPhase::kRunning);
    const wire::Progress progress = wire::read_progress(page);
    ASSERT_EQ(progress.open.size(), 2U);
    EXPECT_THAT(std::pair(progress.open[0].name, progress.open[0].limit), FieldsAre("step", 120'000U));
    EXPECT_THAT(std::pair(progress.open[1].name, progress.open[1].limit), FieldsAre("save", 60'000U));
    EXPECT_GT(progress.open[1].thread, progress.open[0].thread);
    const std::vector<wire::SectionTime> times = wire::read_section_times(page, progress.open[1].since);
    ASSERT_EQ(times.size(), 1U);
    EXPECT_EQ(times[0].name, "load");
    EXPECT_GE(times[0].mean, std::chrono::milliseconds(20));
    EXPECT_LT(times[0].ended_ago.value(), std::chrono::seconds(1));
}

// The agent's side of the socket, to which the test plays the recorded program.
class RecordedProgram : public ::testing::Test {
protected:
    void SetUp() override {
        ASSERT_TRUE(channel_.open(scratch_ / "agent"));
        channel_.when_noted([this](std::string_view request) { return notes_.on_request(request); });
        channel_.begin_round(1, 0, 2);
    }

    void send(const Recorded& message) {
        const auto [connection, is_new] = connections_.try_emplace(message.connection);
        if (is_new) {
            connection->second = os::connect_to_own_user(channel_.path());
        }
        const int passed = is_new && message.connection == 1 ? page_.fd() : -1;
        EXPECT_TRUE(os::send_whole(connection->second.get(), message.bytes, passed)) << message.name;
    }

    // Core orders two of the agent's messages, once the worker has come so far. The channel sends the others by itself.
    void expect_from_agent(const Recorded& message) {
        if (message.name == "RoundBroken" || message.name == "Place") {
            const std::size_t events = message.name == "RoundBroken" ? 2 : 3;
            EXPECT_TRUE(run_until(loop_, [&] { return events_.size() >= events; }));
            channel_.begin_round(message.name == "RoundBroken" ? 1 : 2, 0, 2);
            channel_.tell(0, decoded(message.bytes));
        }
        std::string bytes(message.bytes.size(), '\0');
        const int fd = connections_.at(message.connection).get();
        EXPECT_TRUE(run_until(loop_, [&] { return ::recv(fd, bytes.data(), bytes.size(), MSG_DONTWAIT) > 0; }));
        EXPECT_EQ(bytes, message.bytes) << message.name;
    }

    testing::ScratchDirectory scratch_;
    net::Loop loop_;
    std::vector<core::AgentEvent> events_;
    std::vector<UserMessage> said_;
    WorkerChannel channel_{loop_, [this](core::AgentEvent event) {
                               events_.push_back(std::move(event));
                           }};
    core::JobMemory memory_;
    NoteRelay notes_{loop_,
                     "h0",
                     memory_,
                     nullptr,
                     [] { return false; },
                     [this](LogLevel, const UserMessage& message) { said_.push_back(message); },
                     nullptr,
                     nullptr};
    os::SharedMemory page_ = recorded_page();
    std::map<int, os::Fd> connections_;
};

TEST_F(RecordedProgram, IsServedAsItWasByItsOwnAgent) {
    for (const Recorded& message : recorded_messages()) {
        message.sender == "worker" ? send(message) : expect_from_agent(message);
    }
    ASSERT_TRUE(run_until(loop_, [this] { return events_.size() == 7; })) << events_.size();
    EXPECT_THAT(said_, ElementsAre(UserMessage{.what = "it broke", .remedy = "mend it"}));
    ASSERT_NE(channel_.page(0), nullptr);
    EXPECT_EQ(channel_.page(0)->steps.asked, 43U + 1);
    std::vector<std::string> verdicts;
    for (const core::AgentEvent& event : events_) {
        if (const auto* const judged = std::get_if<core::WorkerJudged>(&event)) {
            verdicts.push_back(judged->verdict.why);
        }
    }
    EXPECT_THAT(verdicts, ElementsAre("no data")) << "the program's own, and no refusal";
}

}  // namespace
}  // namespace ddl::run
