// What core::Agent does in each state at each event. A pair that a state does not list has no effect.

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include <gmock/gmock.h>

#include "unit/core/agent_harness.hpp"

namespace ddl::core {
namespace {

using Happen = std::function<std::string(AgentHarness&)>;
using wire::StopReason;

const std::vector<std::pair<std::string, Happen>>& events() {
    const auto event = [](AgentEvent what) -> Happen {
        return [what](AgentHarness& agent) {
            return agent.text(what);
        };
    };
    const auto message = [](wire::Message what) -> Happen {
        return [what](AgentHarness& agent) {
            return agent.hear(what);
        };
    };
    static const std::vector<std::pair<std::string, Happen>> kEvents = {
        {"up", event(SessionUp{"10.0.0.2"})},
        {"down", event(SessionDown{"reset"})},
        {"retry", event(SessionRetry{"refused"})},
        {"awaited", event(RoundAwaited{{0, 1}})},
        {"welcome", message(wire::Welcome{"job", 0, {}})},
        {"refused", message(wire::Refused{"no"})},
        {"notice", message(wire::Notice{{"hear"}})},
        {"assignment", message(AgentHarness::assignment(2))},
        {"old assignment", message(AgentHarness::assignment(0))},
        {"stop", message(wire::Stop{{0, 1}, StopReason::kFailure, "why"})},
        {"stop for growth", message(wire::Stop{{0, 1}, StopReason::kMembership, "why"})},
        {"stop of a hang", message(wire::Stop{{0, 1}, StopReason::kFailure, "why", true})},
        {"old stop", message(wire::Stop{{0, 0}, StopReason::kFailure, "why"})},
        {"job over", message(wire::JobOver{7, wire::ExitOrigin::kWorker, "why", {}, 0})},
        {"agents' message", message(wire::Finished{{0, 1}})},
        {"port", event(StorePrepared{40105})},
        {"started", event(WorkerStarted{0, 500})},
        {"start failed", event(StartFailed{0, "exec", 2})},
        {"exit 0", event(AgentHarness::ended(0, 0))},
        {"exit 1", event(AgentHarness::ended(0, 1))},
        {"stopped", event(AgentHarness::ended(0, 0, true))},
        {"forbidden", event(JoinForbidden{"user x"})},
        {"registered", event(WorkerRegistered{0, true})},
        {"released", event(WorkerReleased{0, 1})},
        {"checkpoint", event(WorkerWroteCheckpoint{1})},
        {"steps", message(wire::StepOrder{{0, 1}, 1, wire::StepAction::kAsk, 0, {}})},
        {"step passed", event(WorkerPassedStep{0, 1})},
        {"judged unfit", event(WorkerJudged{0, {wire::VerdictKind::kExcludeNode, "ECC"}})},
        {"judged vain", event(WorkerJudged{1, {wire::VerdictKind::kDoNotRetry, "no data"}})},
        {"hung", event(WorkersHung{{{0, "in section 'step'", {}, false}}, {}})},
        {"silent", event(WorkersSilent{std::chrono::seconds(600)})},
        {"store used", event(StoreUsed{{"10.0.0.2"}})},
        {"who runs", message(wire::WhoRuns{{0, 1}})},
        {"seen", event(WorkerSeen{0, "sh, state D"})},
        {"saves seen", event(SavesSeen{false, {0}})},
        {"swept clean", event(Swept{0, true, ""})},
        {"swept nothing", event(Swept{0, false, ""})},
        {"swept some", event(Swept{1, false, "x"})},
        {"system failed", event(SystemFailed{"no memory"})},
        {"signal", event(SignalCame{SIGTERM})},
        {"time",
         [](AgentHarness& agent) {
             return agent.time();
         }},
    };
    return kEvents;
}

struct State {
    const char* name;
    std::function<void(AgentHarness&)> reach;
    std::map<std::string, std::string> effects;  // by event
};

const std::vector<State>& states() {
    static const std::vector<State> kStates = {
        {"seeking",
         [](AgentHarness&) {},
         {{"up", "hello"},
          {"forbidden", "report, finish 2"},
          {"refused", "report, finish 2"},
          {"notice", "say"},
          {"steps", "step report 1"},
          {"job over", "report, finish 7"},
          {"agents' message", "report, finish 68"},
          {"system failed", "report, finish 68"},
          {"signal", "say, report, finish 143"},
          {"time", "say"}}},
        {"joining",
         [](AgentHarness& a) { a.join(); },
         {{"welcome", "prepare"},
          {"refused", "report, finish 2"},
          {"notice", "say"},
          {"steps", "step report 1"},
          {"job over", "report, finish 7"},
          {"agents' message", "report, finish 68"},
          {"system failed", "unable 68, report, finish 68"},
          {"signal", "leaving 15, say, left, report, finish 143"},
          {"time", "say"}}},
        {"preparing",
         [](AgentHarness& a) { a.welcome(); },
         {{"down", "say, close"},
          {"refused", "report, finish 2"},
          {"notice", "say"},
          {"steps", "step report 1"},
          {"job over", "report, finish 7"},
          {"agents' message", "report, finish 68"},
          {"port", "ready 0"},
          {"system failed", "unable 68, report, finish 68"},
          {"signal", "leaving 15, say, left, report, finish 143"}}},
        {"waiting",
         [](AgentHarness& a) { a.wait(); },
         {{"down", "say, close"},
          {"refused", "report, finish 2"},
          {"notice", "say"},
          {"steps", "step report 1"},
          {"assignment", "start 2"},
          {"job over", "report, finish 7"},
          {"agents' message", "report, finish 68"},
          {"system failed", "unable 68, report, finish 68"},
          {"signal", "leaving 15, say, left, report, finish 143"}}},
        {"starting",
         [](AgentHarness& a) { a.begin(); },
         {{"down", "say, sweep KILL"},
          {"refused", "sweep KILL"},
          {"notice", "say"},
          {"steps", "order steps ask"},
          {"stop", "say, sweep KILL"},
          {"stop of a hang", "say, trace"},
          {"stop for growth", "say, sweep KILL"},
          {"job over", "sweep KILL"},
          {"agents' message", "sweep KILL"},
          {"start failed", "failed 2"},
          {"silent", "silent for 600s"},
          {"store used", "store used by 1"},
          {"who runs", "running 0"},
          {"checkpoint", "checkpoint"},
          {"system failed", "unable 68, sweep KILL"},
          {"judged unfit", "leaving 15, say, sweep KILL"},
          {"judged vain", "in vain 3"},
          {"signal", "leaving 15, say, sweep KILL"}}},
        {"running",
         [](AgentHarness& a) { a.run(); },
         {{"down", "say, TERM to 0+1"},
          {"refused", "TERM to 0+1"},
          {"notice", "say"},
          {"steps", "order steps ask"},
          {"stop", "say, TERM to 0+1"},
          {"stop of a hang", "say, trace"},
          {"stop for growth", "say, TERM to 0+1"},
          {"job over", "TERM to 0+1"},
          {"agents' message", "TERM to 0+1"},
          {"checkpoint", "checkpoint"},
          {"hung", "failed 2"},
          {"silent", "silent for 600s"},
          {"store used", "store used by 1"},
          {"who runs", "running 2"},
          {"exit 0", "first_exit"},
          {"exit 1", "failed 2"},
          {"system failed", "unable 68, TERM to 0+1"},
          {"judged unfit", "leaving 15, say, TERM to 0+1"},
          {"judged vain", "in vain 3"},
          {"signal", "leaving 15, say, TERM to 0+1"}}},
        {"finished",
         [](AgentHarness& a) { a.finish_workers(); },
         {{"down", "say, sweep KILL"},
          {"refused", "sweep TERM"},
          {"notice", "say"},
          {"store used", "store used by 1"},
          {"steps", "step report 1"},
          {"stop", "say, sweep KILL"},
          {"stop of a hang", "say, sweep KILL"},
          {"stop for growth", "say, sweep KILL"},
          {"job over", "sweep TERM"},
          {"agents' message", "sweep TERM"},
          {"system failed", "unable 68, sweep TERM"},
          {"judged unfit", "leaving 15, say, sweep TERM"},
          {"judged vain", "in vain 3"},
          {"signal", "leaving 15, say"}}},
        {"ending",
         [](AgentHarness& a) { a.stop(); },
         {{"down", "say"},
          {"notice", "say"},
          {"system failed", "unable 68"},
          {"steps", "step report 1"},
          {"started", "TERM to 0"},
          {"seen", "say"},
          {"judged unfit", "leaving 15, say"},
          {"judged vain", "in vain 3"},
          {"signal", "leaving 15, say"},
          {"time", "say, KILL to 0+1"}}},
        {"sweeping",
         [](AgentHarness& a) { a.sweep(); },
         {{"down", "say"},
          {"notice", "say"},
          {"system failed", "unable 68"},
          {"steps", "step report 1"},
          {"swept clean", "close, prepare"},
          {"judged unfit", "leaving 15, say"},
          {"judged vain", "in vain 3"},
          {"signal", "leaving 15, say"},
          {"time", "sweep KILL"}}},
        {"killing families",
         [](AgentHarness& a) { a.kill_families(); },
         {{"down", "say"},
          {"notice", "say"},
          {"system failed", "unable 68"},
          {"steps", "step report 1"},
          {"swept clean", "close, prepare"},
          {"judged unfit", "leaving 15, say"},
          {"judged vain", "in vain 3"},
          {"signal", "leaving 15, say"},
          {"time", "say"}}},
        {"waiting again",
         [](AgentHarness& a) { a.wait_again(); },
         {{"down", "say, close"},
          {"refused", "report, finish 2"},
          {"notice", "say"},
          {"steps", "step report 1"},
          {"assignment", "start 2"},
          {"job over", "report, finish 7"},
          {"agents' message", "report, finish 68"},
          {"system failed", "unable 68, report, finish 68"},
          {"judged unfit", "leaving 15, say, left, report, finish 65"},
          {"judged vain", "in vain 3"},
          {"signal", "leaving 15, say, left, report, finish 66"}}},
        {"seeking again",
         [](AgentHarness& a) { a.seek_again(); },
         {{"up", "hello"},
          {"refused", "report, finish 2"},
          {"notice", "say"},
          {"steps", "step report 1"},
          {"job over", "report, finish 7"},
          {"agents' message", "report, finish 68"},
          {"system failed", "report, finish 68"},
          {"judged unfit", "say, report, finish 65"},
          {"signal", "say, report, finish 66"},
          {"time", "say"}}},
        {"leaving",
         [](AgentHarness& a) { a.leave(); },
         {{"notice", "say"},
          {"steps", "step report 1"},
          {"started", "TERM to 0"},
          {"signal", "KILL to 0+1"},
          {"time", "look at 0"}}},
        {"over", [](AgentHarness& a) { a.be_over(); }, {}},
    };
    return kStates;
}

TEST(AgentTable, HoldsForEachPair) {
    for (const State& state : states()) {
        for (const auto& [name, happen] : events()) {
            AgentHarness agent;
            state.reach(agent);
            const auto expected = state.effects.find(name);
            EXPECT_EQ(happen(agent), expected == state.effects.end() ? "-" : expected->second)
                << "state " << state.name << ", event " << name;
        }
    }
}

TEST(AgentTable, NamesOnlyEventsThatExist) {
    for (const State& state : states()) {
        for (const auto& [name, effects] : state.effects) {
            EXPECT_TRUE(
                std::any_of(events().begin(), events().end(), [&](const auto& event) { return event.first == name; }))
                << state.name << ": " << name;
        }
    }
}

}  // namespace
}  // namespace ddl::core
