// Effects of agent and coordinator as short texts, so that tables of expectations can be read.
#pragma once

#include <string>
#include <vector>

#include "base/text.hpp"
#include "core/agent/agent.hpp"
#include "core/rounds/coordinator_events.hpp"

namespace ddl::core {

// "ready", "failed 3", "assignment 2", "job_over 7": the message and the one value that matters most.
inline std::string text_of(const wire::Message& message) {
    struct Text {
        std::string operator()(const wire::Hello&) const {
            return "hello";
        }
        std::string operator()(const wire::Ready& m) const {
            return "ready " + std::to_string(m.ended.counter);
        }
        std::string operator()(const wire::Failed& m) const {
            return "failed " + std::to_string(m.death.rank);
        }
        std::string operator()(const wire::FirstExit&) const {
            return "first_exit";
        }
        std::string operator()(const wire::Finished&) const {
            return "finished";
        }
        std::string operator()(const wire::Leaving& m) const {
            return "leaving " + std::to_string(m.signal);
        }
        std::string operator()(const wire::Welcome&) const {
            return "welcome";
        }
        std::string operator()(const wire::Refused&) const {
            return "refused";
        }
        std::string operator()(const wire::Notice&) const {
            return "notice";
        }
        std::string operator()(const wire::Assignment& m) const {
            return "assignment " + std::to_string(m.generation.counter);
        }
        std::string operator()(const wire::Stop& m) const {
            return m.reason == wire::StopReason::kFailure ? "stop failure" : "stop membership";
        }
        std::string operator()(const wire::JobOver& m) const {
            return "job_over " + std::to_string(m.exit_code);
        }
        std::string operator()(const wire::Beat& m) const {
            return "beat " + std::to_string(m.number);
        }
        std::string operator()(const wire::Lease& m) const {
            return "lease " + std::to_string(m.number) + " for " + decimal(seconds(m.limit)) + "s";
        }
        std::string operator()(const wire::Propose& m) const {
            return "propose " + std::to_string(m.config.generation.number());
        }
        std::string operator()(const wire::Accepted& m) const {
            return m.agreed ? "accepted" : "not accepted";
        }
        std::string operator()(const wire::CheckpointDone&) const {
            return "checkpoint";
        }
        std::string operator()(const wire::CheckpointWish& m) const {
            return "wish " + decimal(seconds(m.left)) + "s";
        }
        std::string operator()(const wire::StepReport& m) const {
            return "step report " + std::to_string(m.number) + (m.passed ? " passed" : "");
        }
        std::string operator()(const wire::StepOrder& m) const {
            constexpr const char* kActions[] = {"ask", "propose", "agree", "withdraw", "done"};
            return std::string("steps ") + kActions[static_cast<int>(m.action)] +
                   (m.step == 0 ? "" : " " + std::to_string(m.step));
        }
        std::string operator()(const wire::DoNotRetry& m) const {
            return "in vain " + std::to_string(m.rank);
        }
        std::string operator()(const wire::Silent& m) const {
            return "silent for " + decimal(seconds(m.lasted)) + "s";
        }
        std::string operator()(const wire::Unable& m) const {
            return "unable " + std::to_string(m.exit_code);
        }
        std::string operator()(const wire::StillRunning& m) const {
            return "running " + std::to_string(m.count);
        }
        std::string operator()(const wire::StoreClients& m) const {
            return "store used by " + std::to_string(m.addresses.size());
        }
        std::string operator()(const wire::AdvanceSignal& m) const {
            return (m.is_stop ? "stopping at " : "warned by ") + signal_name(m.signal).substr(3);
        }
        std::string operator()(const wire::WhoRuns&) const {
            return "who runs";
        }
        std::string operator()(const wire::RoundProgress&) const {
            return "progress";
        }
        std::string operator()(const wire::ControlChunk&) const {
            return "aside";
        }
        std::string operator()(const wire::Resume&) const {
            return "resume";
        }
        std::string operator()(const wire::JobKey&) const {
            return "job key";
        }
        std::string operator()(const wire::KeyRefused&) const {
            return "key refused";
        }
        std::string operator()(const wire::JobStopped&) const {
            return "job stopped";
        }
        std::string operator()(const wire::Retire& m) const {
            return m.successor.name.empty() ? "left" : "retire for " + m.successor.name;
        }
        std::string operator()(const wire::Seek&) const {
            return "seek";
        }
        std::string operator()(const wire::VoteRequest& m) const {
            return std::string(m.trial ? "trial " : "request ") + std::to_string(m.term);
        }
        std::string operator()(const wire::Vote& m) const {
            return std::string(m.granted ? "vote " : "no vote ") + std::to_string(m.term);
        }
        std::string operator()(const wire::Redirect& m) const {
            return "redirect to " + m.leader.name;
        }
    };
    return std::visit(Text{}, message);
}

inline std::string ranks_text(const std::vector<int>& ranks) {
    std::vector<std::string> texts;
    for (const int rank : ranks) {
        texts.push_back(std::to_string(rank));
    }
    return join(texts, "+");
}

inline std::string text_of(const AgentEffect& effect) {
    struct Text {
        std::string operator()(const ToCoordinator& e) const {
            return text_of(e.message);
        }
        std::string operator()(const DropSession&) const {
            return "drop session";
        }
        std::string operator()(const CheckHardware&) const {
            return "check hardware";
        }
        std::string operator()(const PrepareStore&) const {
            return "prepare";
        }
        std::string operator()(const CloseStore&) const {
            return "close";
        }
        std::string operator()(const StartWorkers& e) const {
            return "start " + std::to_string(e.assignment.generation.counter) +
                   (e.kept.empty() ? "" : " keep " + ranks_text(e.kept));
        }
        std::string operator()(const SignalWorkers& e) const {
            return signal_name(e.signal).substr(3) + " to " + ranks_text(e.local_ranks);
        }
        std::string operator()(const PauseWorkers& e) const {
            return e.paused ? "pause" : "continue";
        }
        std::string operator()(const BreakRound& e) const {
            return "break " + ranks_text(e.local_ranks);
        }
        std::string operator()(const TakeTraces&) const {
            return "trace";
        }
        std::string operator()(const OrderSteps& e) const {
            return "order " + text_of(wire::Message(e.order));
        }
        std::string operator()(const LookAtWorker& e) const {
            return "look at " + std::to_string(e.local_rank);
        }
        std::string operator()(const LookForSaves&) const {
            return "look for saves";
        }
        std::string operator()(const WriteSnapshots&) const {
            return "write snapshots";
        }
        std::string operator()(const LookAtStore&) const {
            return "look at store";
        }
        std::string operator()(const SweepFamilies& e) const {
            return e.signal == 0 ? "look" : "sweep " + signal_name(e.signal).substr(3);
        }
        std::string operator()(const Say&) const {
            return "say";
        }
        std::string operator()(const Report&) const {
            return "report";
        }
        std::string operator()(const Finish& e) const {
            return "finish " + std::to_string(e.exit_code);
        }
    };
    return std::visit(Text{}, effect);
}

inline std::string text_of(const CoordinatorEffect& effect) {
    struct Text {
        std::string operator()(const SendTo& e) const {
            return std::to_string(static_cast<int>(e.peer)) + ":" + text_of(e.message);
        }
        std::string operator()(const DropPeer& e) const {
            return "drop " + std::to_string(static_cast<int>(e.peer));
        }
        std::string operator()(const Say&) const {
            return "say";
        }
        std::string operator()(const ExamineJob& e) const {
            return e.inspects ? "inspect" : "check";
        }
        std::string operator()(const CoordinationEnded&) const {
            return "ended";
        }
        std::string operator()(const CommitRound& e) const {
            return "agree on " + std::to_string(e.record.generation.number());
        }
        std::string operator()(const TermLost&) const {
            return "term lost";
        }
        std::string operator()(const HandedOver&) const {
            return "handed over";
        }
    };
    return std::visit(Text{}, effect);
}

// "hello, say"; "-" for nothing.
template <class Effect>
std::string text_of(const std::vector<Effect>& effects) {
    std::vector<std::string> texts;
    for (const Effect& effect : effects) {
        texts.push_back(text_of(effect));
    }
    return texts.empty() ? "-" : join(texts, ", ");
}

}  // namespace ddl::core
