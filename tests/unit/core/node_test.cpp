// What one process decides between its parts: whether the endpoint is its own, and whose coordinator has answered.
#include "core/node.hpp"

#include <csignal>

#include <gmock/gmock.h>

#include "unit/core/agent_harness.hpp"
#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using ::testing::HasSubstr;

const std::string kDoubted = "endpoint h0:29500";

class Process {
public:
    explicit Process(bool shares_ports = false, int nodes = 2) : node_(settings(shares_ports, nodes), Instant{}) {
    }

    static NodeSettings settings(bool shares_ports, int nodes = 2) {
        NodeSettings settings{agent_settings(), coordinator_settings(), {}, shares_ports};
        const wire::JobConfig terms{{3}, "77.0", true, nodes, nodes, "c10d", "digest"};
        settings.agent.terms = settings.coordinator.terms = terms;
        settings.coordinator.self = {"n1", "n1.1", "h0", 0};
        return settings;
    }
    // Hosts, though the name of the endpoint leads to another machine.
    void host_in_doubt() {
        step(PortOpened{29500, false});
        step(OwnsEndpoint{});
        step(EndpointElsewhere{{"h0:29500", kDoubted, "h0", 29500}});
        ASSERT_EQ(last<Call>().contact.port, 29500);
        step(CallUp{kDoubted});
        ASSERT_TRUE(std::holds_alternative<wire::Seek>(last<SayTo>().message));
    }
    void answer(const std::string& incarnation, bool opened = false) {
        const wire::Contact leader{"h0", incarnation, "h0", 29500};
        step(CallSaid{kDoubted, wire::Redirect{settings(false).agent.terms, 0, opened, leader, {}}});
    }

    void step(const NodeEvent& event) {
        last_ = node_.step(event, now_);
    }
    void pass(Duration time) {
        now_ += time;
        step(NodeTime{});
    }
    template <class T>
    [[nodiscard]] bool has() const {
        return std::any_of(last_.begin(), last_.end(), [](const auto& e) { return std::holds_alternative<T>(e); });
    }
    template <class T>
    [[nodiscard]] T last() const {
        for (const NodeEffect& effect : last_) {
            if (const T* found = std::get_if<T>(&effect)) {
                return *found;
            }
        }
        throw std::runtime_error("no such effect");
    }

private:
    Instant now_{};
    Node node_;
    std::vector<NodeEffect> last_;
};

// ---- several that were told to host -----------------------------------------------------------------------------

TEST(Node, JoinsWhoeverAnswersAtTheEndpointInsteadOfHosting) {
    Process process;
    process.host_in_doubt();
    process.step(AgentEvent(StorePrepared{40100}));
    process.answer("of another process");
    EXPECT_FALSE(process.has<Finish>());
    EXPECT_EQ(process.last<HangUp>().incarnation, kDoubted);
    EXPECT_THAT(process.last<Say>().message.line(),
                HasSubstr("node h0 is already the coordinator, so this node joins it"));
    EXPECT_FALSE(process.last<Dial>().leader.has_value()) << "at the endpoint";
    process.step(LinkUp{"10.0.0.2", "h0", 29500});
    EXPECT_TRUE(std::holds_alternative<wire::Hello>(process.last<ToLink>().message));
    process.pass(std::chrono::seconds(5));
    EXPECT_FALSE(process.has<StopDialling>()) << "it owns no endpoint that it would come back to";
}

TEST(Node, HostsBehindAnAddressThatIsMappedToIt) {
    Process process;
    process.host_in_doubt();
    process.answer("n1.1");
    EXPECT_FALSE(process.has<Finish>()) << "it has reached itself";
    EXPECT_EQ(process.last<HangUp>().incarnation, kDoubted);
    process.answer("of another process");
    EXPECT_FALSE(process.has<Finish>()) << "that is settled";
}

TEST(Node, WaitsForAnEarlierJobToLeaveItsAddress) {
    Process process;
    process.host_in_doubt();
    process.answer("of another process", true);
    EXPECT_FALSE(process.has<Finish>());
    EXPECT_FALSE(process.has<HangUp>());
    process.answer("n1.1");
    EXPECT_TRUE(process.has<HangUp>());
}

TEST(Node, HasNoDoubtsLeftOnceItsRoundIsOpen) {
    Process process;
    process.host_in_doubt();
    process.step(AgentEvent(StorePrepared{40100}));
    process.step(PortArrived{PeerId{1}, "10.0.0.2"});
    wire::Hello hello;
    hello.terms = Process::settings(false).agent.terms;
    hello.node.name = "n2";
    process.step(PortSaid{PeerId{1}, hello});
    process.step(PortSaid{PeerId{1}, wire::Ready{{}, 40200, {}, {}}});
    ASSERT_TRUE(process.has<StartWorkers>());
    EXPECT_EQ(process.last<HangUp>().incarnation, kDoubted);
}

// ---- several on one machine -------------------------------------------------------------------------------------

const std::string kHolder = "port 29500";

// Wants to host, but somebody has the port.
Process beside_another(int nodes = 2) {
    Process process(false, nodes);
    process.step(PortTaken{"port 29500 is taken", {"", kHolder, "127.0.0.1", 29500}});
    EXPECT_EQ(process.last<Call>().contact.address, "127.0.0.1");
    process.step(CallUp{kHolder});
    EXPECT_TRUE(std::holds_alternative<wire::Seek>(process.last<SayTo>().message));
    return process;
}

wire::Redirect answer_of_holder(const std::string& job, bool opened, int min_nodes = 2) {
    wire::JobConfig terms = Process::settings(false).agent.terms;
    terms.job_id = job;
    terms.min_nodes = min_nodes;
    return {terms, 0, opened, {"n1", "n1.0", "h0", 29500}, {}};
}

TEST(Node, JoinsTheAgentOfItsJobThatHasThePort) {
    for (const bool grows : {false, true}) {
        Process process = beside_another();
        process.step(CallSaid{kHolder, answer_of_holder("77.0", grows, grows ? 1 : 2)});
        EXPECT_FALSE(process.has<Finish>());
        EXPECT_FALSE(process.last<Dial>().leader.has_value());
        process.step(LinkUp{"127.0.0.1", "h0", 29500});
        process.step(LinkSaid{wire::Welcome{"77.0", 0, {"n1", "n1.0", "h0", 29500}}});
        EXPECT_TRUE(process.has<PrepareStore>());
    }
}

void expect_port_taken(const Process& process, const char* what) {
    ASSERT_TRUE(process.has<Finish>()) << what;
    EXPECT_EQ(process.last<Finish>().exit_code, 68) << what;
    EXPECT_THAT(process.last<Report>().over.why, HasSubstr("port 29500 is taken")) << what;
}

TEST(Node, EndsIfThePortIsAnybodyElses) {
    const std::pair<const char*, NodeEvent> kOthers[] = {
        {"another job", CallSaid{kHolder, answer_of_holder("78.0", false)}},
        {"a job that has all its nodes", CallSaid{kHolder, answer_of_holder("77.0", true)}},
        {"no agent", CallDown{kHolder}},
        {"nobody who listens", CallDown{kHolder, true}},
    };
    for (const auto& [what, event] : kOthers) {
        Process process = beside_another();
        process.step(event);
        expect_port_taken(process, what);
    }
    Process silent = beside_another();
    silent.pass(std::chrono::seconds(3));
    expect_port_taken(silent, "somebody who says nothing");
}

TEST(Node, AJobOfOneNodeDoesWithoutThePortUnlessItRunsThereAlready) {
    for (const NodeEvent& event :
         {NodeEvent(CallSaid{kHolder, answer_of_holder("78.0", true, 1)}), NodeEvent(CallDown{kHolder})}) {
        Process process = beside_another(1);
        process.step(event);
        EXPECT_TRUE(process.has<PrepareStore>());
    }
    Process twice = beside_another(1);
    twice.step(CallSaid{kHolder, answer_of_holder("77.0", true)});
    expect_port_taken(twice, "the same id");
}

TEST(Node, NamesTheReleaseOfTheAgentThatHasThePort) {
    Process process = beside_another();
    wire::Redirect answer = answer_of_holder("77.0", false);
    answer.release = "9.0.0";
    process.step(CallSaid{kHolder, answer});
    process.step(LinkUp{"127.0.0.1", "h0", 29500});
    process.step(LinkSaid{wire::Refused{.reason = "", .release = "9.0.0"}});
    EXPECT_EQ(process.last<Finish>().exit_code, 2);
    EXPECT_THAT(process.last<Report>().over.why, HasSubstr("9.0.0"));
}

// The job before, whose end is not this one's.
TEST(Node, EndsIfTheAgentThatHasThePortIsLeaving) {
    Process process = beside_another();
    process.step(CallSaid{kHolder, answer_of_holder("77.0", false)});
    process.step(LinkUp{"127.0.0.1", "h0", 29500});
    process.step(LinkSaid{wire::JobOver{0, wire::ExitOrigin::kSuccess, "", {}, 0}});
    expect_port_taken(process, "over");
}

// ---- how others know this host ----------------------------------------------------------------------------------

struct Arrival {
    bool named;
    std::vector<const char*> own_addresses;
    const char* right;
};

TEST(Node, IsKnownByTheAddressAtWhichOthersHaveReachedIt) {
    for (const Arrival& c :
         {Arrival{true, {"10.0.0.1"}, "h0"}, Arrival{false, {}, "h0"}, Arrival{false, {"127.0.0.1"}, "h0"},
          Arrival{false, {"127.0.0.1", "10.0.0.1"}, "10.0.0.1"}, Arrival{false, {"fd00::1", "10.0.0.1"}, "10.0.0.1"},
          Arrival{false, {"10.0.0.1", "fd00::1", "10.0.1.1"}, "10.0.0.1"}}) {
        Process process;
        process.step(PortOpened{29500, false});
        process.step(OwnsEndpoint{c.named});
        std::uint32_t peer = 0;
        for (const char* own : c.own_addresses) {
            process.step(PortArrived{PeerId{++peer}, "10.0.0.9", own});
        }
        process.step(PortArrived{PeerId{++peer}, "10.0.0.9"});
        process.step(PortSaid{PeerId{peer}, wire::Seek{"77.0", "n9.1"}});
        EXPECT_EQ(std::get<wire::Redirect>(process.last<ToPort>().message).leader.address, c.right);
    }
}

// ---- coordinating again -----------------------------------------------------------------------------------------

// The endpoint's owner, after another node has been elected and was not found.
Process replaced_owner() {
    Process process;
    process.step(PortOpened{29400, false});
    process.step(OwnsEndpoint{});
    process.step(PortArrived{PeerId{1}, "10.0.0.9"});
    const wire::Contact leader{"n9", "n9.1", "h9", 29400};
    process.step(PortSaid{PeerId{1}, wire::Redirect{Process::settings(false).agent.terms, 2, true, leader, {}}});
    return process;
}

TEST(Node, CoordinatesAgainWhenNobodyElseDoes) {
    Process process = replaced_owner();
    process.pass(std::chrono::seconds(4));
    EXPECT_TRUE(process.has<StopDialling>());
}

TEST(Node, DoesNotCoordinateAgainWhenItLeaves) {
    Process process = replaced_owner();
    process.step(AgentEvent(SignalCame{SIGTERM}));
    process.pass(std::chrono::seconds(4));
    EXPECT_FALSE(process.has<StopDialling>());
}

// ---- ports that jobs share --------------------------------------------------------------------------------------

TEST(Node, LooksFurtherWhereAnotherJobHasItsPort) {
    Process process(true);
    process.step(LinkUp{"10.0.0.2"});
    ASSERT_TRUE(process.has<ToLink>());
    process.step(LinkSaid{wire::Refused{"--rdzv-id is 77.0 on this node but 78.0 in the running job", "78.0"}});
    EXPECT_FALSE(process.has<Finish>());
    EXPECT_FALSE(process.last<Dial>().leader.has_value());
    process.step(LinkUp{"10.0.0.2"});
    process.step(LinkSaid{wire::Refused{"--max-restarts is 1 on this node but 2 in the running job", "77.0"}});
    EXPECT_EQ(process.last<Finish>().exit_code, 2) << "its own job";
}

TEST(Node, IsRefusedByAnotherJobAtAnEndpointThatWasTyped) {
    Process process;
    process.step(LinkUp{"10.0.0.2"});
    process.step(LinkSaid{wire::Refused{"--rdzv-id is 77.0 on this node but 78.0 in the running job", "78.0"}});
    EXPECT_EQ(process.last<Finish>().exit_code, 2);
}

// ---- the first coordinator says where it is ------------------------------------------------------------------------

// Connected to `host`, it hears that n0 coordinates at h0.
Process told_by_n0(const std::string& host) {
    Process process;
    process.step(LinkUp{"10.0.0.2", host, 29400});
    process.step(PortArrived{PeerId{1}, "10.0.0.1"});
    const wire::Contact leader{"n0", "n0.1", "h0", 29400};
    process.step(PortSaid{PeerId{1}, wire::Redirect{Process::settings(false).agent.terms, 0, false, leader, {}}});
    return process;
}

TEST(Node, GoesToTheCoordinatorThatBeginsUnlessItIsThere) {
    EXPECT_FALSE(told_by_n0("h0").has<Dial>()) << "its hello is on its way";
    EXPECT_EQ(told_by_n0("h2").last<Dial>().leader->name, "n0") << "h2 waits itself";
}

}  // namespace
}  // namespace ddl::core
