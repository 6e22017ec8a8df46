// ResumingLink and AgentHub, with a relay between them that loses bytes, resets and refuses.
#include "net/resuming_link.hpp"

#include <algorithm>
#include <list>
#include <numeric>
#include <random>
#include <utility>

#include "raw_session.hpp"

namespace ddl::net {
namespace {

using namespace test;

void close_with_reset(os::Fd& fd) {
    const linger reset{1, 0};
    ::setsockopt(fd.get(), SOL_SOCKET, SO_LINGER, &reset, sizeof reset);
    fd.reset();
}

class Relay {
public:
    explicit Relay(std::uint16_t server) : server_(server) {
    }

    [[nodiscard]] std::uint16_t port() const {
        return listener_.port();
    }
    [[nodiscard]] std::size_t connections() const {
        return pairs_.size();
    }

    // Passes on at most `most` bytes in each direction.
    void turn(std::size_t most = 4096) {
        while (os::Fd fd = listener_.accept()) {
            if (std::exchange(stalls_next, false)) {
                stalled_.push_back(std::move(fd));
            } else if (!refuses) {
                pairs_.push_back({std::move(fd), std::move(RawClient(server_).fd())});
            }
        }
        pairs_.remove_if([most](Pair& pair) {
            return !pass(pair.client, pair.server, most) || !pass(pair.server, pair.client, most);
        });
    }
    void reset_all() {
        while (!pairs_.empty()) {
            reset_oldest();
        }
    }
    void reset_oldest() {
        close_with_reset(pairs_.front().client);
        close_with_reset(pairs_.front().server);
        pairs_.pop_front();
    }
    // The server does not notice this reset.
    void reset_oldest_client() {
        close_with_reset(pairs_.front().client);
        stalled_.push_back(std::move(pairs_.front().server));
        pairs_.pop_front();
    }

    bool refuses = false;      // it accepts and closes, as a proxy does whose backend is out of reach
    bool stalls_next = false;  // the next connection stays open, and nothing passes through it

private:
    struct Pair {
        os::Fd client;
        os::Fd server;
    };

    static bool pass(os::Fd& from, os::Fd& to, std::size_t most) {
        std::string bytes(most, '\0');
        const ssize_t count = ::recv(from.get(), bytes.data(), bytes.size(), 0);
        if (count > 0) {
            ::send(to.get(), bytes.data(), static_cast<std::size_t>(count), MSG_NOSIGNAL);
        } else if (count < 0 && errno != EAGAIN) {
            close_with_reset(to);
        }
        return count > 0 || (count < 0 && to);
    }

    RawServer listener_;
    std::uint16_t server_;
    std::list<Pair> pairs_;
    std::vector<os::Fd> stalled_;
};

class Resuming : public testing::Test {
protected:
    static constexpr PeerId kAgent{1};

    void SetUp() override {
        HubCallbacks at_hub;
        at_hub.arrived = [](PeerId /*id*/, const std::string& /*address*/, wire::KeyKind /*kind*/) {
        };
        at_hub.received = [this](PeerId id, const wire::Message& message) {
            EXPECT_EQ(id, kAgent);
            hub->make_resumable(id);
            to_hub.push_back(std::get<wire::Beat>(message).number);
        };
        at_hub.gone = [this](PeerId id, const std::string& /*why*/) {
            agent_gone = agent_gone || id == kAgent;
        };
        hub = std::move(AgentHub::listen(loop, 0, std::move(at_hub), keys_with()).value());
        relay.emplace(hub->port());

        LinkCallbacks at_link;
        at_link.up = [this](const std::string& /*own*/) {
            ++ups;
        };
        at_link.received = [this](const wire::Message& message) {
            to_agent.push_back(std::get<wire::Beat>(message).number);
        };
        at_link.down = [this](const std::string& /*why*/) {
            ++downs;
        };
        at_link.retrying = [](const std::string& /*why*/, bool /*nobody_listens*/) {
        };
        link = std::make_unique<ResumingLink>(
            loop, std::vector<LinkTarget>{{"127.0.0.1", relay->port()}}, std::move(at_link),
            [this](const std::string& /*why*/) { ++interruptions; }, keys_with());
        ASSERT_TRUE(until([this] { return ups == 1; }));
        link->send(wire::Beat{0});
        await_sentinel();
    }
    virtual void await_sentinel() {
        ASSERT_TRUE(until([this] { return relay->connections() == 2; })) << "the session and its sentinel";
        for (std::uint64_t number = 0; number < 3; ++number) {
            hub->send(kAgent, wire::Beat{number});
            ASSERT_TRUE(until([&] { return to_agent.size() > number; }));
        }
        // The sentinel's handshake, its answer and the acknowledgement each take a few turns of the relay.
        int turns = 0;
        until([&turns] { return ++turns > 20; });
    }
    bool until(const std::function<bool()>& holds) {
        return run_until(loop, [&] {
            const bool held = holds();
            relay->turn();
            return held;
        });
    }
    void interrupt() {
        relay->refuses = true;
        relay->reset_oldest();
        ASSERT_TRUE(until([this] { return interruptions == 1; }));
    }
    static std::vector<std::uint64_t> numbers_below(std::uint64_t count) {
        std::vector<std::uint64_t> numbers(count);
        std::iota(numbers.begin(), numbers.end(), 0);
        return numbers;
    }

    Loop loop;
    std::unique_ptr<AgentHub> hub;
    std::optional<Relay> relay;
    std::unique_ptr<ResumingLink> link;
    std::vector<std::uint64_t> to_hub;
    std::vector<std::uint64_t> to_agent;
    int ups = 0;
    int downs = 0;
    int interruptions = 0;
    bool agent_gone = false;
};

TEST_F(Resuming, EachMessageArrivesOnceAndInOrderWhereverConnectionsAreReset) {
    constexpr std::uint64_t kMessages = 300;
    std::mt19937 random(7);  // NOLINT(cert-msc32-c,cert-msc51-cpp): the same history in every run
    for (std::uint64_t number = 3; number < kMessages; ++number) {
        link->send(wire::Beat{number - 2});
        hub->send(kAgent, wire::Beat{number});
        run_for(loop, 1ms);
        relay->turn(1 + random() % 120);
        if (random() % 25 == 0) {
            relay->reset_all();
        }
    }
    ASSERT_TRUE(until([this] { return to_agent.size() >= kMessages && to_hub.size() >= kMessages - 2; }));
    EXPECT_EQ(to_agent, numbers_below(kMessages));
    EXPECT_EQ(to_hub, numbers_below(kMessages - 2));
    EXPECT_GT(interruptions, 0);
    EXPECT_EQ(std::tuple(ups, downs, agent_gone), std::tuple(1, 0, false));
}

TEST_F(Resuming, ACloseBySomebodyInBetweenIsNoAnswer) {
    interrupt();
    link->send(wire::Beat{1});
    const Instant some_attempts_later = os::now() + 200ms;
    until([&] { return os::now() > some_attempts_later; });
    relay->refuses = false;
    EXPECT_TRUE(until([this] { return to_hub.size() == 2; }));
    EXPECT_EQ(std::pair(downs, agent_gone), std::pair(0, false));
}

TEST_F(Resuming, TheSentinelTellsOfAnAgentThatDiedWithAReset) {
    interrupt();
    EXPECT_FALSE(agent_gone);
    link.reset();
    EXPECT_TRUE(until([this] { return agent_gone; }));
}

TEST_F(Resuming, TheSentinelTellsOfAServerThatDiedWithAReset) {
    interrupt();
    EXPECT_EQ(downs, 0);
    hub.reset();
    EXPECT_TRUE(until([this] { return downs > 0; }));
}

TEST_F(Resuming, ARefusedConnectionIsNoDeath) {
    relay->reset_all();
    relay.reset();
    ASSERT_TRUE(run_until(loop, [this] { return interruptions == 1; }));
    run_for(loop, 200ms);
    EXPECT_EQ(downs, 0);
}

class ResumingWithoutSentinel : public Resuming {
    void await_sentinel() override {
        ASSERT_TRUE(until([this] { return to_hub.size() == 1; }));
        relay->refuses = true;
        hub->send(kAgent, wire::Beat{0});
        ASSERT_TRUE(until([this] { return to_agent.size() == 1; })) << "and before it the session's key";
    }
};

TEST_F(ResumingWithoutSentinel, ARefusedConnectionTellsOfTheServersDeath) {
    relay->reset_all();
    relay.reset();
    EXPECT_TRUE(run_until(loop, [this] { return downs == 1; }));
}

TEST_F(ResumingWithoutSentinel, ARefusedConnectionIsNoDeathOnceTheSessionHasResumed) {
    relay->stalls_next = true;
    ASSERT_TRUE(until([this] { return !relay->stalls_next; })) << "the sentinel";
    relay->refuses = false;
    relay->reset_oldest_client();
    hub->send(kAgent, wire::Beat{1});
    ASSERT_TRUE(until([this] { return to_agent.size() == 2; }));

    relay->reset_oldest_client();
    relay.reset();
    ASSERT_TRUE(run_until(loop, [this] { return interruptions == 2; }));
    run_for(loop, 200ms);
    EXPECT_EQ(downs, 0);
}

TEST_F(ResumingWithoutSentinel, AResetTellsOfTheAgentsDeath) {
    relay->reset_all();
    link.reset();
    EXPECT_TRUE(until([this] { return agent_gone; }));
}

TEST_F(Resuming, ASessionThatWasDroppedMeanwhileEnds) {
    relay->reset_all();
    hub->drop(kAgent);
    EXPECT_TRUE(until([this] { return ups == 2; })) << "and another begins";
    EXPECT_EQ(downs, 1);
}

TEST_F(Resuming, AnOrderlyCloseEndsTheSessionAfterItsLastMessage) {
    hub->send(kAgent, wire::Beat{3});
    hub->drop(kAgent);
    EXPECT_TRUE(until([this] { return downs == 1; }));
    EXPECT_EQ(to_agent, numbers_below(4));
    EXPECT_EQ(interruptions, 0);
}

}  // namespace
}  // namespace ddl::net
