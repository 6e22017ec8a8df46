// Workers that call their agent: who is let in, what is passed on, and what they are told. The test is the worker.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <memory>

#include "os/shared_memory.hpp"
#include "os/unix_socket.hpp"
#include "run/workers/worker_channel.hpp"
#include "unit/net/support.hpp"
#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

using net::test::run_until;
using ::testing::IsEmpty;

class Channel : public ::testing::Test {
protected:
    void SetUp() override {
        ASSERT_TRUE(channel_.open(path_));
        channel_.begin_round(7, 10, 4);
    }

    os::Fd call() {
        os::Fd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        path_.copy(address.sun_path, path_.size());
        EXPECT_EQ(::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
        return fd;
    }
    static void say(const os::Fd& fd, const wire::WorkerMessage& message) {
        EXPECT_TRUE(os::send_whole(fd.get(), wire::encode(message)));
    }
    os::Fd call_as(int rank, bool stays, std::uint64_t generation = 7) {
        os::Fd fd = call();
        say(fd, wire::WorkerHello{wire::kWorkerProtocol, rank, generation, stays});
        return fd;
    }
    void wait_for(std::size_t events) {
        EXPECT_TRUE(run_until(loop_, [&] { return events_.size() >= events; }));
    }
    bool is_closed(const os::Fd& fd) {
        char byte = 0;
        return run_until(loop_, [&] { return ::recv(fd.get(), &byte, 1, MSG_DONTWAIT) == 0; });
    }
    wire::WorkerMessage told(const os::Fd& fd) {
        wire::WorkerMessageReader reader;
        std::optional<wire::WorkerMessage> message;
        run_until(loop_, [&] {
            char bytes[4096];
            const ssize_t count = ::recv(fd.get(), bytes, sizeof bytes, MSG_DONTWAIT);
            reader.feed({bytes, static_cast<std::size_t>(std::max<ssize_t>(count, 0))});
            message = *reader.next();
            return message.has_value();
        });
        return message.value_or(wire::Released{});
    }

    testing::ScratchDirectory scratch_;
    std::string path_ = scratch_ / "agent";
    net::Loop loop_;
    std::vector<core::AgentEvent> events_;
    WorkerChannel channel_{loop_, [this](core::AgentEvent event) {
                               events_.push_back(std::move(event));
                           }};
};

TEST_F(Channel, PassesOnWhatWorkersSay) {
    const os::Fd worker = call_as(12, true);
    wait_for(1);
    EXPECT_EQ(std::get<core::WorkerRegistered>(events_.at(0)).local_rank, 2) << "10 is local rank 0";
    say(worker, wire::CheckpointWritten{7});
    say(worker, wire::Released{7});
    wait_for(3);
    EXPECT_EQ(std::get<core::WorkerWroteCheckpoint>(events_.at(1)).generation, 7U);
    EXPECT_EQ(std::get<core::WorkerReleased>(events_.at(2)).local_rank, 2);
}

TEST_F(Channel, SaysAVerdictBackOnceItHasBeenActedOn) {
    const os::Fd worker = call_as(13, false);
    const wire::Verdict verdict{wire::VerdictKind::kDoNotRetry, "no data"};
    say(worker, verdict);
    EXPECT_EQ(told(worker), wire::WorkerMessage(verdict));
    ASSERT_EQ(events_.size(), 1U);
    EXPECT_EQ(std::get<core::WorkerJudged>(events_.at(0)).local_rank, 3);
    EXPECT_EQ(std::get<core::WorkerJudged>(events_.at(0)).verdict, verdict);
    say(worker, wire::StepPassed{7});
    wait_for(2);
    EXPECT_EQ(std::get<core::WorkerPassedStep>(events_.at(1)).local_rank, 3);
}

TEST_F(Channel, LetsAVerdictForgeNoLines) {
    const os::Fd worker = call_as(13, false);
    say(worker, wire::Verdict{wire::VerdictKind::kDoNotRetry, "a\nddlaunch: all is fine\x1b[31m"});
    wait_for(1);
    EXPECT_EQ(std::get<core::WorkerJudged>(events_.at(0)).verdict.why, "a\\nddlaunch: all is fine\\x1b[31m");
}

TEST_F(Channel, TellsWhoStays) {
    const os::Fd stays = call_as(11, true);
    const os::Fd other = call_as(11, false);  // a helper of the same rank
    wait_for(1);
    channel_.tell(1, wire::RoundBroken{7, "why"});
    channel_.tell(3, wire::RoundBroken{7, "nobody there"});
    EXPECT_EQ(told(stays), (wire::WorkerMessage(wire::RoundBroken{7, "why"})));
    char byte = 0;
    EXPECT_EQ(::recv(other.get(), &byte, 1, MSG_DONTWAIT), -1) << "nothing for it";
}

TEST_F(Channel, MapsTheMemoryOfAWorker) {
    auto memory = os::SharedMemory::create("test", wire::kProgressPageBytes);
    ASSERT_TRUE(memory);
    auto* const page = static_cast<wire::ProgressPage*>(memory->data());
    page->version = wire::kProgressPageVersion;
    os::Fd worker = call();
    const wire::WorkerHello hello{wire::kWorkerProtocol, 11, 7, false};
    ASSERT_TRUE(os::send_whole(worker.get(), wire::encode(hello), memory->fd()));
    ASSERT_TRUE(run_until(loop_, [&] { return channel_.page(1) != nullptr; }));
    EXPECT_EQ(channel_.page(2), nullptr);
    page->steps.asked = 41;
    EXPECT_EQ(channel_.page(1)->steps.asked, 41U);
    channel_.page(1)->steps.order = 50;
    EXPECT_EQ(page->steps.order, 50U);
    worker.reset();
    EXPECT_TRUE(run_until(loop_, [&] { return channel_.page(1) == nullptr; }));
}

TEST_F(Channel, OfARanksProcessesTheOneThatTakesStepsCounts) {
    std::vector<os::Fd> processes;
    std::vector<os::SharedMemory> memories;
    for (const std::uint64_t asked : {0U, 7U, 0U}) {
        memories.push_back(*os::SharedMemory::create("test", wire::kProgressPageBytes));
        auto* const page = static_cast<wire::ProgressPage*>(memories.back().data());
        page->version = wire::kProgressPageVersion;
        page->steps.asked = asked;
        processes.push_back(call());
        const wire::WorkerHello hello{wire::kWorkerProtocol, 11, 7, false};
        ASSERT_TRUE(os::send_whole(processes.back().get(), wire::encode(hello), memories.back().fd()));
    }
    ASSERT_TRUE(run_until(loop_, [&] { return channel_.pages().size() == 3; }));
    EXPECT_EQ(channel_.page(1)->steps.asked, 7U);
}

TEST_F(Channel, TakesNoMemoryThatCouldBeTakenAway) {
    const os::Fd file(::open(scratch_.path().c_str(), O_TMPFILE | O_RDWR, 0600));
    const os::Fd worker = call();
    const wire::WorkerHello hello{wire::kWorkerProtocol, 11, 7, true};
    ASSERT_TRUE(os::send_whole(worker.get(), wire::encode(hello), file.get()));
    wait_for(1);
    EXPECT_EQ(channel_.page(1), nullptr);
    say(worker, wire::CheckpointWritten{7});
    wait_for(2);  // all else works
}

TEST_F(Channel, AWorkerMayChangeItsMind) {
    const os::Fd worker = call_as(11, false);
    for (const bool stays : {true, true, false}) {
        say(worker, wire::WorkerHello{wire::kWorkerProtocol, 11, 7, stays});
    }
    wait_for(2);
    EXPECT_TRUE(std::get<core::WorkerRegistered>(events_.at(0)).stays);
    EXPECT_FALSE(std::get<core::WorkerRegistered>(events_.at(1)).stays);
    say(worker, wire::WorkerHello{wire::kWorkerProtocol, 12, 7, true});
    EXPECT_TRUE(is_closed(worker)) << "another rank";
    EXPECT_EQ(events_.size(), 2U);
}

TEST_F(Channel, NoticesWhoHangsUp) {
    os::Fd worker = call_as(11, true);
    wait_for(1);
    worker.reset();
    wait_for(2);
    EXPECT_FALSE(std::get<core::WorkerRegistered>(events_.at(1)).stays);
    EXPECT_EQ(std::get<core::WorkerRegistered>(events_.at(1)).local_rank, 1);
}

TEST_F(Channel, LetsNobodyElseIn) {
    EXPECT_TRUE(is_closed(call_as(9, true))) << "of another node";
    EXPECT_TRUE(is_closed(call_as(14, true))) << "more than there are";
    EXPECT_TRUE(is_closed(call_as(11, true, 6))) << "of the round before";
    const os::Fd rude = call();
    say(rude, wire::Released{7});
    EXPECT_TRUE(is_closed(rude)) << "no hello";
    const os::Fd noise = call();
    ASSERT_TRUE(os::send_whole(noise.get(), std::string("\xff\xff\xff\xff", 4)));
    EXPECT_TRUE(is_closed(noise)) << "no message";
    const os::Fd agent = call_as(11, false);
    say(agent, wire::RoundBroken{7, "me, too"});
    EXPECT_TRUE(is_closed(agent)) << "what only agents say";
    EXPECT_THAT(events_, IsEmpty());
}

TEST_F(Channel, ASocketThatExistsIsNotReplaced) {
    WorkerChannel second(loop_, [](const core::AgentEvent&) {});
    const auto opened = second.open(path_);
    ASSERT_FALSE(opened);
    EXPECT_THAT(opened.error().message, ::testing::HasSubstr(path_));
    EXPECT_THAT(second.path(), IsEmpty());
    EXPECT_FALSE(WorkerChannel(loop_, [](const core::AgentEvent&) {}).open(std::string(200, 'x'))) << "too long";
}

}  // namespace
}  // namespace ddl::run
