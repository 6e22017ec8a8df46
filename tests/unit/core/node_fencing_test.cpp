// A whole process of the job: what the others see of it while its workers of a lost round are being killed.
#include <csignal>
#include <string>

#include <gmock/gmock.h>

#include "core/node.hpp"
#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr auto kFollower = static_cast<PeerId>(7);

wire::JobConfig terms(int max_nodes = 2) {
    wire::JobConfig terms{{3}, "job", true, 2, max_nodes, "c10d", "digest"};
    terms.lease = seconds(5);
    terms.takeover = true;
    return terms;
}

wire::Contact contact(const std::string& name) {
    return {name, "process of " + name, "address of " + name, 1000};
}

// Node n1 with two workers, in a job of two nodes, or up to `max_nodes`.
class Process {
public:
    explicit Process(int max_nodes = 2) : terms_(terms(max_nodes)), node_(settings(), Instant{}) {
        step(PortOpened{1000, false});
    }

    // Connections that end, and what happens to workers: "dial n0", "dial anew", "drop", "start", "signal 9".
    std::string step(const NodeEvent& event) {
        std::string text;
        for (const NodeEffect& effect : node_.step(event, now_)) {
            if (const auto* dial = std::get_if<Dial>(&effect)) {
                text += dial->leader ? "dial " + dial->leader->name + ", " : "dial anew, ";
            } else if (std::holds_alternative<DropAtPort>(effect)) {
                text += "drop, ";
            } else if (std::holds_alternative<StartWorkers>(effect)) {
                text += "start, ";
            } else if (const auto* workers = std::get_if<SignalWorkers>(&effect)) {
                text += "signal " + std::to_string(workers->signal) + ", ";
            }
        }
        return text;
    }
    std::string pass(Duration time) {
        const Instant end = now_ + time;
        std::string text;
        while (node_.next_deadline().value_or(end) < end) {
            now_ = std::max(now_, *node_.next_deadline());
            text += step(NodeTime{});
        }
        now_ = end;
        return text + step(NodeTime{});
    }
    void hear(wire::Message message) {
        step(LinkSaid{std::move(message)});
    }
    void workers_start(bool stay = false) {
        for (const int local_rank : {0, 1}) {
            step(AgentEvent(WorkerStarted{local_rank, 100 + local_rank}));
            if (stay) {
                step(AgentEvent(WorkerRegistered{local_rank, true}));
            }
        }
    }
    std::string workers_end() {
        return step(AgentEvent(AgentHarness::ended(0, 9, true))) + step(AgentEvent(AgentHarness::ended(1, 9, true)));
    }
    std::string families_are_gone() {
        return step(AgentEvent(Swept{0, true, ""}));
    }
    // Runs round 1 of n0, which grants 4 s.
    void follow() {
        step(LinkUp{"address of n1"});
        hear(wire::Welcome{"job", 0, contact("n0")});
        step(AgentEvent(StorePrepared{40000}));
        hear(wire::Lease{1, seconds(4)});
        wire::Assignment round = AgentHarness::assignment(1);
        round.config = {{0, 1}, {contact("n0"), contact("n1"), contact("n2")}, 3};
        round.lease_beat = 2;
        round.lease_limit = seconds(4);
        hear(round);
        workers_start();
        hear(wire::Lease{2, seconds(4)});
    }
    // Coordinates, and runs round 1 with one other node.
    void lead(bool workers_stay = false) {
        step(OwnsEndpoint{});
        step(AgentEvent(StorePrepared{40000}));
        step(PortArrived{kFollower, "address of n2"});
        greet(kFollower, "n2", 0);
        step(PortSaid{kFollower, wire::Ready{{}, 40001, {}, {}}});
        workers_start(workers_stay);
    }
    std::string greet(PeerId peer, const std::string& name, Term promised) {
        wire::Hello hello;
        hello.terms = terms_;
        hello.node.name = name;
        hello.node.incarnation = contact(name).incarnation;
        hello.node.workers = 2;
        hello.node.hub_port = 1000;
        hello.promised = promised;
        return step(PortSaid{peer, hello});
    }

private:
    [[nodiscard]] NodeSettings settings() const {
        NodeSettings settings;
        settings.agent = agent_settings();
        settings.agent.terms = terms_;
        settings.coordinator = coordinator_settings();
        settings.coordinator.terms = terms_;
        settings.coordinator.self = contact("n1");
        return settings;
    }

    wire::JobConfig terms_;
    Node node_;
    Instant now_{};
};

// Its end would tell the coordinator, which may live, that the next round can begin without this node.
TEST(Node, KeepsItsLinkInSilenceUntilItsWorkersAreGone) {
    Process process;
    process.follow();
    EXPECT_THAT(process.pass(milliseconds(4100)), AllOf(HasSubstr("signal 9"), Not(HasSubstr("dial"))));
    EXPECT_EQ(process.workers_end(), "") << "their families may be left";
    EXPECT_EQ(process.families_are_gone(), "dial anew, ");
}

TEST(Node, IsPointedToTheCoordinatorThatItHasJustLeft) {
    const wire::Redirect same{terms(), 0, true, contact("n0"), {}};
    wire::Redirect later{terms(), 2, true, contact("n2"), {}};
    Process process;
    process.follow();
    process.pass(milliseconds(4100));
    EXPECT_EQ(process.step(CallSaid{"n2", same}), "");
    process.workers_end();
    EXPECT_EQ(process.families_are_gone(), "dial n0, ");

    Process replaced;
    replaced.follow();
    replaced.pass(milliseconds(4100));
    EXPECT_EQ(replaced.step(CallSaid{"n2", later}), "dial n2, ") << "the one before can open no round any more";
    replaced.workers_end();
    EXPECT_EQ(replaced.families_are_gone(), "");
}

TEST(Node, LooksForACoordinatorAtOnceWhenItsLinkHasEnded) {
    Process lost;
    lost.follow();
    EXPECT_THAT(lost.step(LinkDown{"reset"}), HasSubstr("dial anew"));
    Process kept;
    kept.follow();
    kept.pass(milliseconds(4100));
    EXPECT_EQ(kept.step(LinkDown{"reset"}), "dial anew, ");
    kept.workers_end();
    EXPECT_EQ(kept.families_are_gone(), "");
}

// Those that followed it elect another as soon as they see their connections end.
TEST(Node, ACoordinatorThatIsReplacedEndsItsWorkersFirst) {
    Process process;
    process.lead();
    process.step(PortArrived{static_cast<PeerId>(8), "address of n3"});
    const std::string told = process.greet(static_cast<PeerId>(8), "n3", 4);
    EXPECT_THAT(told, HasSubstr("signal 9"));
    EXPECT_EQ(told.find("drop, "), told.rfind("drop, ")) << "only n3, which could not follow: " << told;
    process.workers_end();
    EXPECT_EQ(process.families_are_gone(), "drop, ");
}

// It counts as lost: the next coordinator waits for all others, but not for its workers.
TEST(Node, NobodyAwaitsTheFormerCoordinatorsWorkers) {
    Process process;
    process.lead(true);
    wire::Redirect elected{terms(), 2, false, contact("n2"), {0, 1}};
    EXPECT_THAT(process.step(CallSaid{"n2", elected}), AllOf(HasSubstr("dial n2"), Not(HasSubstr("signal"))));
    EXPECT_THAT(process.pass(kOrphanReleaseLimit), HasSubstr("signal 9"));
}

TEST(Node, ACoordinatorThatIsReplacedGivesNoGraceEvenAtTheEndOfItsJob) {
    Process process;
    process.lead();
    EXPECT_THAT(process.step(AgentEvent(SignalCame{SIGTERM})), HasSubstr("signal 15"));
    const wire::Redirect elected{terms(), 2, false, contact("n2"), {0, 1}};
    EXPECT_THAT(process.step(CallSaid{"n2", elected}), HasSubstr("signal 9"));
}

// The endpoint's owner was started again, is pointed to n2, and finds nobody there.
TEST(Node, BeginsNoJobBelowMaxWhereOneWaitsElsewhere) {
    for (const bool waits : {true, false}) {
        Process process(3);
        process.step(OwnsEndpoint{});
        if (waits) {
            process.step(CallSaid{"n2", wire::Redirect{terms(3), 2, false, contact("n2"), {}}});
            process.pass(seconds(10));
        }
        process.step(AgentEvent(StorePrepared{40000}));
        process.step(PortArrived{kFollower, "address of n3"});
        process.greet(kFollower, "n3", 0);
        process.step(PortSaid{kFollower, wire::Ready{{}, 40001, {}, {}}});
        std::string text;
        for (std::uint64_t beat = 1; beat <= 40; ++beat) {  // longer than it waits for more nodes
            text += process.step(PortSaid{kFollower, wire::Beat{beat}}) + process.pass(seconds(1));
        }
        EXPECT_EQ(text.find("start") != std::string::npos, !waits) << text;
    }
}

}  // namespace
}  // namespace ddl::core
