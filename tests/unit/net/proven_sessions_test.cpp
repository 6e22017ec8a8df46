// The handshake between an AgentHub and an AgentLink: nobody hears of a session before both ends have proved a key.
#include <gmock/gmock.h>

#include <functional>

#include "net/agent_sessions.hpp"
#include "raw_session.hpp"
#include "wire/release.hpp"

namespace ddl::net {
namespace {

using namespace test;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

wire::Message notice_saying(const std::string& text) {
    return wire::Notice{{text}};
}

class Proven : public testing::Test {
protected:
    void open_hub(std::shared_ptr<Keys> keys, Duration limit = 10s) {
        HubCallbacks callbacks;
        callbacks.arrived = [this](PeerId id, const std::string& /*address*/, wire::KeyKind kind) {
            peers.push_back(id);
            kinds.push_back(kind);
        };
        callbacks.received = [this](PeerId /*id*/, const wire::Message& message) {
            at_hub.push_back(message);
        };
        callbacks.gone = [this](PeerId /*id*/, const std::string& /*why*/) {
            ++gone;
        };
        callbacks.warn = [this](const std::string& line) {
            warnings.push_back(line);
        };
        keys->how_to_get_token = "fetch it from h0";
        auto listening = AgentHub::listen(loop, 0, std::move(callbacks), std::move(keys), limit);
        ASSERT_TRUE(listening.has_value()) << listening.error().message;
        hub = std::move(*listening);
    }
    void dial(std::shared_ptr<Keys> keys, std::uint16_t port = 0) {
        LinkCallbacks callbacks{.up = [this](const std::string& /*own*/) { ++ups; },
                                .received = [this](const wire::Message& message) { at_link.push_back(message); },
                                .down = [this](const std::string& /*why*/) { ++downs; },
                                .retrying =
                                    [](const std::string& /*why*/, bool /*nobody_listens*/) {
                                    }};
        callbacks.refused = [this](const std::string& why) {
            refusals.push_back(why);
        };
        const LinkTarget target{"127.0.0.1", port == 0 ? hub->port() : port};
        link = std::make_unique<AgentLink>(loop, std::vector{target}, std::move(callbacks), std::move(keys));
    }
    // Sends a message without a handshake, as release 0.6.0 does, and returns all that comes back.
    std::string answer_to_plain(const wire::Message& message) {
        RawClient client(hub->port());
        client.send("\xDDLA\1" + wire::encode(message));
        EXPECT_TRUE(until([&] { return client.ended(); }));
        return client.received();
    }
    bool until(const std::function<bool()>& holds) {
        return run_until(loop, holds);
    }

    Loop loop;
    std::unique_ptr<AgentHub> hub;
    std::unique_ptr<AgentLink> link;
    std::vector<PeerId> peers;
    std::vector<wire::Message> at_hub;
    std::vector<wire::Message> at_link;
    std::vector<std::string> warnings;
    std::vector<std::string> refusals;
    std::vector<wire::KeyKind> kinds;
    int ups = 0;
    int downs = 0;
    int gone = 0;
};

TEST_F(Proven, TheRightTokenOpensASession) {
    open_hub(keys_with("t"));
    dial(keys_with("t"));
    link->send(notice_saying("too early: dropped"));
    ASSERT_TRUE(until([this] { return ups == 1 && peers.size() == 1; }));
    link->send(notice_saying("from the link"));
    hub->send(peers.front(), notice_saying("from the hub"));
    ASSERT_TRUE(until([this] { return !at_hub.empty() && !at_link.empty(); }));
    EXPECT_THAT(at_hub, ElementsAre(notice_saying("from the link")));
    EXPECT_THAT(at_link, ElementsAre(notice_saying("from the hub")));
    EXPECT_THAT(warnings, IsEmpty());
    EXPECT_THAT(kinds, ElementsAre(wire::KeyKind::kToken));
    hub.reset();
    EXPECT_TRUE(until([this] { return downs == 1; }));
}

TEST_F(Proven, AnotherTokenIsRefusedAtBothEnds) {
    open_hub(keys_with("t"));
    dial(keys_with("u"));
    ASSERT_TRUE(until([this] { return !refusals.empty() && !warnings.empty(); }));
    EXPECT_THAT(refusals.front(), AllOf(HasSubstr("127.0.0.1:"), HasSubstr("fetch it from h0")));
    EXPECT_THAT(warnings.front(), AllOf(HasSubstr("127.0.0.1"), HasSubstr("fetch it from h0")));
    EXPECT_TRUE(until([this] { return refusals.size() >= 2; })) << "it tries again until it is told to stop";
    EXPECT_EQ(warnings.size(), 1U) << "which is not said each time";
    EXPECT_EQ(ups + downs + gone, 0);
    EXPECT_THAT(peers, IsEmpty());
}

TEST_F(Proven, ARefusedLinkGetsInOnceItHasTheToken) {
    open_hub(keys_with("t"));
    const auto keys = keys_with("u");
    dial(keys);
    ASSERT_TRUE(until([this] { return !refusals.empty(); }));
    keys->token = "t";
    EXPECT_TRUE(until([this] { return ups == 1; }));
}

TEST_F(Proven, ARefusalWithinASessionEndsItAndIsNoMessage) {
    open_hub(keys_with("t"));
    dial(keys_with("t"));
    ASSERT_TRUE(until([this] { return ups == 1; }));
    hub->send(peers.back(), wire::KeyRefused{"", true});
    hub->refuse(peers.back(), "127.0.0.1", "");
    ASSERT_TRUE(until([this] { return ups == 2; }));
    EXPECT_THAT(refusals, IsEmpty()) << "the link only has to wait for its place";
    EXPECT_THAT(warnings, IsEmpty());
    hub->send(peers.back(), wire::KeyRefused{"fetch \x1b[2J it"});
    hub->refuse(peers.back(), "127.0.0.1", "is too late");
    ASSERT_TRUE(until([this] { return !refusals.empty(); }));
    EXPECT_THAT(refusals.front(), AllOf(HasSubstr("fetch"), testing::Not(HasSubstr("\x1b"))));
    EXPECT_THAT(warnings, ElementsAre(HasSubstr("is too late")));
    EXPECT_EQ(downs, 2);
    EXPECT_THAT(at_link, IsEmpty());
}

TEST_F(Proven, ASessionWithoutAHandshakeNeverOpens) {
    open_hub(keys_with("t"));
    wire::Hello hello;
    EXPECT_THAT(answer_to_plain(hello), HasSubstr(wire::release_mismatch("this node", "", "the job").what));
    hello.last = {0, 1};
    EXPECT_EQ(answer_to_plain(hello), "") << "a refusal would end a member of a running job";
    EXPECT_EQ(answer_to_plain(wire::Seek{}), "");
    EXPECT_THAT(peers, IsEmpty());
    EXPECT_THAT(warnings, ElementsAre(HasSubstr("another release")));
}

TEST_F(Proven, AServerWithAnotherHandshakeIsOfAnotherRelease) {
    RawServer server;
    dial(keys_with("t"), server.port());
    os::Fd fd;
    ASSERT_TRUE(until([&] { return static_cast<bool>(fd = server.accept()); }));
    RawClient accepted(std::move(fd));
    accepted.send("-");
    ASSERT_TRUE(until([this] { return !refusals.empty(); }));
    EXPECT_THAT(refusals.front(), HasSubstr(wire::release_mismatch("", "", "this node").what));
    EXPECT_EQ(ups, 0);
}

TEST_F(Proven, AHandshakeHasADeadline) {
    open_hub(keys_with("t"), 50ms);
    RawClient client(hub->port());
    client.send("\xDDLA\x02k");
    EXPECT_TRUE(until([&] { return client.ended(); }));
    EXPECT_THAT(peers, IsEmpty());
}

TEST_F(Proven, StrangersDoNotKeepAgentsOut) {
    const DescriptorLimit enough(4096);
    open_hub(keys_with("t"), 60s);
    std::vector<std::unique_ptr<RawClient>> strangers;
    for (int i = 0; i < 600; ++i) {
        const std::string address = "127.0.1." + std::to_string(1 + i % 200);
        strangers.push_back(std::make_unique<RawClient>(hub->port(), address.c_str()));
        strangers.back()->send("\xDDLA\x02k");
        if (i % 50 == 0) {
            run_for(loop, 0ms);
        }
    }
    EXPECT_TRUE(until([&] { return strangers[600 - 513]->ended(); })) << "the oldest go first";
    EXPECT_FALSE(strangers.back()->ended());
    dial(keys_with("t"));
    EXPECT_TRUE(until([this] { return ups == 1; }));
}

}  // namespace
}  // namespace ddl::net
