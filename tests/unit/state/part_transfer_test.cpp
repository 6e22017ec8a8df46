// A PartServer and its callers on loopback, with an agent that only holds descriptors.
#include "state/engine/part_transfer.hpp"

#include <gmock/gmock.h>
#include <unistd.h>

#include <cstdlib>
#include <map>

#include "ddlaunch/version.hpp"
#include "os/unix_socket.hpp"
#include "state/format/checksum.hpp"
#include "state/format/part_format.hpp"
#include "worker/agent_link.hpp"

namespace ddl::state {
namespace {

Image image_of(const Stamp& stamp, std::string_view data) {
    StateBuffer buffer;
    buffer.append(data);
    buffer.seal(stamp, checksum_of(data));
    return Image(buffer);
}

using Outcome = CopyOutcome;

void begin_to_leave() {
    worker::progress_page().stop_phase = wire::StopPhase::kAwaitsSnapshot;
}

class HoldingAgent {
public:
    HoldingAgent() {
        worker::progress_page().stop_phase = wire::StopPhase::kRunning;  // the page is made before an agent is named
        ::setenv("DDLAUNCH_AGENT_SOCKET", path_.c_str(), 1);
    }
    ~HoldingAgent() {
        ::unlink(path_.c_str());
    }

    // The node begins to leave while the agent answers a request of that kind.
    void leave_at(wire::PartAction action) {
        trigger_ = action;
    }

private:
    void run(const std::stop_token& stop) {
        for (pollfd entry{listener_.get(), POLLIN, 0}; !stop.stop_requested(); ::poll(&entry, 1, 10)) {
            if (const auto peer = os::accept_peer(listener_.get())) {
                answer(peer->fd.get());
            }
        }
    }

    void answer(int connection) {
        WaitLimit().wait(connection, POLLIN, "a request");
        std::string bytes(4096, '\0');
        os::Fd passed;
        bytes.resize(static_cast<std::size_t>(os::receive(connection, bytes.data(), bytes.size(), passed)));
        if (bytes.starts_with(wire::kNoteMagic)) {
            const wire::JobNote facts{.text = wire::encode_fields(wire::AgentFacts{ddlaunch::version()})};
            EXPECT_TRUE(os::send_whole(connection, wire::encode_fields(wire::NoteAnswer{{facts}})));
            return;
        }
        const wire::PartRequest request = wire::decode_part_request(bytes).value_or(wire::PartRequest());
        if (request.action == trigger_.load()) {
            begin_to_leave();
        }
        if (passed) {
            held_[request.name] = std::move(passed);
        }
        EXPECT_TRUE(
            os::send_whole(connection, wire::encode_part_answer({.value = 1U << 30U}), held_[request.name].get()));
    }

    std::string path_ = "/tmp/ddlaunch-holding-agent-" + std::to_string(random_word());
    os::Fd listener_ = std::move(*os::listen_at(path_));
    std::map<std::string, os::Fd> held_;
    std::atomic<std::optional<wire::PartAction>> trigger_{};
    std::jthread thread_{[this](const std::stop_token& stop) {
        run(stop);
    }};
};

ddlaunch::World world_of_two() {
    ddlaunch::World world;
    world.world_size = world.local_world_size = 2;
    return world;
}

struct PartTransfer : testing::Test {
    Outcome copy() {
        return copy_to(sender, peer, name, image.fd()).outcome;
    }

    HoldingAgent agent;
    SnapshotSession sender{world_of_two(), "unused", {}};
    SnapshotSession receiver{world_of_two(), "unused", {}};
    std::optional<PartServer> server{std::in_place, receiver};
    Peer peer{1, server->contact()};
    wire::PartName name{{1, 1, 5, 1, 2, wire::SnapshotId::kHasOwnParts, receiver.agent.key(), wire::LineageId{7}}, 0};
    std::string data = std::string(8 * kChunkBytes, 'x');
    Image image = image_of(stamp_of(name.snapshot), data);
};

TEST_F(PartTransfer, ALeavingPeerDeniesEvenWhatItHolds) {
    ASSERT_EQ(copy(), Outcome::kHeld);
    EXPECT_TRUE(Image(receiver.agent.get(name)).bytes() == image.bytes());
    begin_to_leave();
    EXPECT_EQ(copy(), Outcome::kLeaving);
}

TEST_F(PartTransfer, LeavingInterruptsACopyThatWouldTakeHours) {
    constexpr off_t kSparseBytes = off_t{1} << 45U;
    StateBuffer endless;
    endless.append(data);
    endless.seal(stamp_of(name.snapshot), 0);
    ASSERT_EQ(::ftruncate(endless.fd(), kSparseBytes), 0);
    agent.leave_at(wire::PartAction::kRoom);  // which is asked when the first piece has arrived
    EXPECT_EQ(copy_to(sender, peer, name, endless.fd()).outcome, Outcome::kLeaving);
}

TEST_F(PartTransfer, ACopyDoesNotCountIfThePeerLeavesAsItEnds) {
    agent.leave_at(wire::PartAction::kHold);
    EXPECT_EQ(copy(), Outcome::kLeaving);
}

TEST_F(PartTransfer, AFileThatWasEmptiedFailsTheCopy) {
    StateBuffer emptied;
    emptied.append(data);
    ASSERT_EQ(::ftruncate(emptied.fd(), 0), 0);
    EXPECT_THAT(copy_to(sender, peer, name, emptied.fd()).error, testing::HasSubstr("be read"));
}

TEST_F(PartTransfer, ASilentCallerHoldsNobodyUp) {
    ByteStream silent = call_rank(sender.world, "", peer.contact, peer.rank, "the server", {});
    EXPECT_EQ(copy(), Outcome::kHeld);
    EXPECT_FALSE(silent.has_input()) << "the server has not given up on it";
    server.reset();
}

TEST_F(PartTransfer, APeerThatHasGoneIsNotWaitedFor) {
    server.reset();
    const CopyResult result = copy_to(sender, peer, name, image.fd());
    EXPECT_EQ(result.outcome, Outcome::kFailed);
    EXPECT_THAT(result.error, testing::HasSubstr("cannot connect"));
}

}  // namespace
}  // namespace ddl::state
