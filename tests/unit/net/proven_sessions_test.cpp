// AgentHub and AgentLink where agents must prove themselves: nobody hears of a session before that.
#include <gmock/gmock.h>

#include <functional>

#include "net/agent_sessions.hpp"
#include "support.hpp"

namespace ddl::net {
namespace {

using namespace test;
using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

// Real ones need a module; a handshake needs only that every text and token has a proof of its own.
std::shared_ptr<const wire::Credentials> knows(const std::string& token, const std::string& job = "") {
    const auto prove = [token](std::string_view text) {
        return std::to_string(std::hash<std::string>{}(token + "|" + std::string(text)));
    };
    return std::make_shared<const wire::Credentials>(
        wire::Credentials{wire::kByToken, job, prove, [prove](std::string_view text, std::string_view proof) {
                              return prove(text) == proof;
                          }});
}

wire::Message notice_saying(const std::string& text) {
    return wire::Notice{{text}};
}

class Proven : public testing::Test {
protected:
    void open_hub(std::shared_ptr<const wire::Credentials> credentials, Duration limit = 10s) {
        auto listening = AgentHub::listen(loop, 0,
                                          {.arrived = [this](PeerId id, const std::string&) { peers.push_back(id); },
                                           .received = [this](PeerId, wire::Message m) { at_hub.push_back(m); },
                                           .gone = [this](PeerId, const std::string&) { ++gone; },
                                           .store_client = [](int fd, const std::string&) { ::close(fd); },
                                           .warn =
                                               [this](std::string line) {
                                                   warnings.push_back(std::move(line));
                                               }},
                                          std::move(credentials), limit);
        ASSERT_TRUE(listening.has_value()) << listening.error().message;
        hub = std::move(*listening);
    }
    void dial(std::shared_ptr<const wire::Credentials> credentials) {
        link = std::make_unique<AgentLink>(loop, std::vector<LinkTarget>{{"127.0.0.1", hub->port()}},
                                           LinkCallbacks{.up = [this](const std::string&) { ++ups; },
                                                         .received = [this](wire::Message m) { at_link.push_back(m); },
                                                         .down = [this](const std::string&) { ++downs; },
                                                         .retrying = [](const std::string&, bool /*nobody_listens*/) {},
                                                         .refused =
                                                             [this](std::string why, bool other_job) {
                                                                 refusals.push_back(why);
                                                                 refused_by_another_job = other_job;
                                                             }},
                                           std::move(credentials));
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
    bool refused_by_another_job = false;
    int ups = 0;
    int downs = 0;
    int gone = 0;
};

TEST_F(Proven, TheRightTokenOpensASession) {
    open_hub(knows("t", "j"));
    dial(knows("t", "j"));
    link->send(notice_saying("too early: dropped"));
    ASSERT_TRUE(until([this] { return ups == 1 && peers.size() == 1; }));
    link->send(notice_saying("from the link"));
    hub->send(peers.front(), notice_saying("from the hub"));
    ASSERT_TRUE(until([this] { return !at_hub.empty() && !at_link.empty(); }));
    EXPECT_THAT(at_hub, ElementsAre(notice_saying("from the link")));
    EXPECT_THAT(at_link, ElementsAre(notice_saying("from the hub")));
    EXPECT_THAT(warnings, IsEmpty());
    hub.reset();
    EXPECT_TRUE(until([this] { return downs == 1; }));
}

TEST_F(Proven, AnotherTokenIsRefusedAtBothEnds) {
    open_hub(knows("t"));
    dial(knows("u"));
    ASSERT_TRUE(until([this] { return !refusals.empty() && !warnings.empty(); }));
    EXPECT_THAT(refusals.front(), AllOf(HasSubstr("127.0.0.1:"), HasSubstr("has another token; give all nodes")));
    EXPECT_TRUE(refused_by_another_job) << "as far as one can know";
    EXPECT_THAT(warnings.front(), AllOf(HasSubstr("127.0.0.1"), HasSubstr("has another token; give all nodes")));
    EXPECT_TRUE(until([this] { return refusals.size() >= 2; })) << "it tries again until it is told to stop";
    EXPECT_EQ(warnings.size(), 1U) << "which is not said each time";
    EXPECT_EQ(ups + downs + gone, 0);
    EXPECT_THAT(peers, IsEmpty());
}

TEST_F(Proven, AnAgentWithoutATokenHearsWhy) {
    open_hub(knows("t"));
    dial(nullptr);
    ASSERT_TRUE(until([this] { return !at_link.empty() && !warnings.empty(); }));
    const auto* refused = std::get_if<wire::Refused>(&at_link.front());
    ASSERT_NE(refused, nullptr);
    EXPECT_THAT(refused->reason, HasSubstr("this node has none"));
    EXPECT_THAT(warnings.front(), HasSubstr("has no token"));
    EXPECT_THAT(peers, IsEmpty());
}

TEST_F(Proven, AnAgentWithATokenTooManyHearsWhy) {
    open_hub(nullptr);
    dial(knows("t"));
    ASSERT_TRUE(until([this] { return !refusals.empty() && !warnings.empty(); }));
    EXPECT_THAT(refusals.front(), HasSubstr("has no token, but this one has"));
    EXPECT_FALSE(refused_by_another_job);
    EXPECT_THAT(warnings.front(), HasSubstr("has a token, but this one has none"));
    EXPECT_THAT(peers, IsEmpty());
    EXPECT_EQ(ups, 0);
}

TEST_F(Proven, AHandshakeHasADeadline) {
    open_hub(knows("t"), 50ms);
    RawClient client(hub->port());
    client.send("\xDDLA\x02T");
    EXPECT_TRUE(until([&] { return client.ended(); }));
    EXPECT_THAT(peers, IsEmpty());
}

TEST_F(Proven, StrangersDoNotKeepAgentsOut) {
    const DescriptorLimit enough(4096);
    open_hub(knows("t"), 60s);
    std::vector<std::unique_ptr<RawClient>> strangers;
    for (int i = 0; i < 600; ++i) {
        const std::string address = "127.0.1." + std::to_string(1 + i % 200);
        strangers.push_back(std::make_unique<RawClient>(hub->port(), address.c_str()));
        strangers.back()->send("\xDDLA\x02T");
        if (i % 50 == 0) {
            run_for(loop, 0ms);
        }
    }
    EXPECT_TRUE(until([&] { return strangers[600 - 513]->ended(); })) << "the oldest go first";
    EXPECT_FALSE(strangers.back()->ended());
    dial(knows("t"));
    EXPECT_TRUE(until([this] { return ups == 1; }));
}

}  // namespace
}  // namespace ddl::net
