#include "commands/hosts/starter.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/message_layout.hpp"
#include "base/text.hpp"
#include "core/rounds/restart_policy.hpp"
#include "os/clock.hpp"
#include "plan/make_plan.hpp"
#include "wire/starter_job.hpp"

namespace ddl::commands {
namespace {

constexpr auto kAgentTimeout = std::chrono::seconds(15);  // beyond the agents' own grace
constexpr auto kTimeToBegin = std::chrono::seconds(15);   // after which it is said who has not begun
constexpr auto kLastWords = std::chrono::seconds(2);      // on their way when the last agent has left
constexpr auto kTimeToLeave = std::chrono::seconds(4);    // of one that is reached and has nothing left to do

// What agents may take to end their workers and leave.
Duration time_to_end(const plan::RemotePlan& plan) {
    const Duration now = std::chrono::system_clock::now().time_since_epoch();
    return core::grace_before_limit(plan.shutdown_timeout, plan.ends_at.value_or(now) - now) + kAgentTimeout;
}

}  // namespace

Starter::Starter(const plan::RemotePlan& plan, os::SignalSource signals, const run::Console& console,
                 run::ConsoleOutputs outputs)
    : plan_(plan),
      signals_(std::move(signals)),
      console_(console),
      outputs_(outputs),
      host_console_{{&outputs.out, &outputs.err}, {run::ConsoleLines(outputs.out), run::ConsoleLines(outputs.err)}},
      rest_timer_(loop_),
      start_timer_(loop_) {
    const auto resume = [this] {
        for (const auto& session : sessions_) {
            session->resume();
        }
    };
    outputs_.out.attach(loop_, resume);
    outputs_.err.attach(loop_, resume);
}

Starter::~Starter() {
    outputs_.out.detach();
    outputs_.err.detach();
}

int Starter::run(const std::vector<std::string>& environment) {
    signal_watch_ = loop_.watch_readable(signals_.fd(), [this] { signal_ready(); });
    start_all(environment);
    loop_.post([this] { finish_when_all_ended(); });
    loop_.run();
    signal_watch_.reset();
    host_console_.lines[0].end_line();
    host_console_.lines[1].end_line();
    if (failure_) {
        return *failure_;
    }
    std::vector<HostEnd> ends;
    for (const auto& session : sessions_) {
        ends.push_back(session->end());
    }
    const HostEnd end = job_end(ends);
    if (!end.report.empty()) {
        console_.print(parse_plain_report(end.report));
    }
    return end.code;
}

void Starter::start_all(const std::vector<std::string>& environment) {
    std::vector<std::string> variables = plan_.environment;
    if (!plan_.first_name.empty()) {
        variables.push_back(std::string(wire::kFirstHostVariable) + "=" + plan_.first_name);
    }
    common_job_ = wire::encode_starter_fields({"", plan_.program, variables});
    for (const plan::RemoteHost& host : plan_.hosts) {
        const int number = static_cast<int>(sessions_.size());
        auto session = std::make_unique<HostSession>(loop_, number, host, host_console_, [this, number] {
            session_changed(*sessions_[static_cast<std::size_t>(number)]);
        });
        if (const Result<void> started = session->start(plan_.directory, common_job_, environment); !started) {
            console_.error("host " + host.name + ": " + started.error().message);
            failure_ = plan::kUsageError;
            end_all(wire::kStopByte);
            return;
        }
        sessions_.push_back(std::move(session));
    }
    start_timer_.start(kTimeToBegin, [this] { name_beginners(); });
}

// MPICH's mpirun stays after its ssh has failed.
void Starter::name_beginners() {
    for (const auto& session : sessions_) {
        if (!session->greeted() && !session->over() && !session->complaint().empty()) {
            console_.warn("host " + session->name() + " has not joined yet: " + session->complaint());
        }
    }
}

void Starter::signal_ready() {
    while (const std::optional<os::CaughtSignal> signal = signals_.next()) {
        const core::PlatformSignals::Meaning meaning = platform_signals_.next(signal->number);
        if (meaning == core::PlatformSignals::Meaning::kReminder) {
            continue;
        }
        const bool is_for_workers = signal->number == SIGUSR1 || signal->number == SIGUSR2 || signal->number == SIGXCPU;
        if (is_for_workers && meaning == core::PlatformSignals::Meaning::kAsUsual) {
            host_console_.lines[1].end_line();
            console_.warn(signal_name(signal->number) + " is not forwarded to remote workers: send it to the agents " +
                          "on their hosts; the job goes on");
            continue;
        }
        if (stop_signals_.next(signal->number, os::now()) != core::StopSignals::Meaning::kNothingNew) {
            if (!lacking_host_.empty()) {  // no second try for who wants to stop
                lacking_host_.clear();
                failure_ = core::kExitSignalBase + signal->number;
            }
            const char stop =
                meaning == core::PlatformSignals::Meaning::kKillWarning ? wire::kWarningByte : wire::kStopByte;
            end_all(signal->number == SIGINT ? wire::kInterruptByte : stop);
        }
    }
}

void Starter::session_changed(const HostSession& session) {
    if (session.over() && stops_ == 0 && !over_) {
        complain(session);
    }
    if (session.farewell() && session.farewell()->settled) {
        job_is_over(session.farewell()->last);
    }
    finish_when_all_ended();
}

void Starter::complain(const HostSession& session) {
    const HostEnd end = session.end();
    const bool unreached = end.signalled || end.code == kSessionLost;
    if (session.lacks_first_host()) {
        lacking_host_ = session.name();
        host_console_.muted = true;
        failure_ = plan::kUsageError;
        end_all(wire::kStopByte);
    } else if (!session.greeted()) {
        const std::string said = session.complaint();
        host_console_.lines[1].end_line();
        console_.error("host " + session.name() + (unreached ? " was not reached: " : " cannot take part: ") +
                       (said.empty() ? "exit code " + std::to_string(end.code) : said) +
                       (end.code == 127 ? "; use --remote-path to give ddlaunch's path on that host" : ""));
        failure_ = unreached ? core::kExitTooFewNodes : plan::kUsageError;
        end_all(wire::kStopByte);
    } else if (unreached && !session.farewell()) {
        host_console_.lines[1].end_line();
        console_.warn("host " + session.name() + ": the remote session ended with exit code " +
                      std::to_string(end.code));
    }
}

// ---- who has lost the job -----------------------------------------------------------------------------------------

void Starter::job_is_over(bool all_have_left) {
    if (all_have_left || !over_) {
        const Duration wait = all_have_left ? Duration(kLastWords) : time_to_end(plan_);
        rest_timer_.start(wait, [this] { look_for_lost_ones(); });
    }
    over_ = true;
    all_have_left_ = all_have_left_ || all_have_left;
}

void Starter::look_for_lost_ones() {
    const Instant now = os::now();
    const bool full = outputs_.out.full() || outputs_.err.full();  // then nobody can be heard
    std::vector<HostSession*> silent;
    Instant look_at = full ? now + kLastWords : now;
    for (const auto& session : sessions_) {
        if (!session->over() && !session->farewell()) {
            silent.push_back(session.get());
            look_at = std::max<Instant>(look_at, session->last_heard() + (all_have_left_ ? kLastWords : kAgentTimeout));
        }
    }
    if (silent.empty()) {
        return;
    }
    if (look_at <= now && told_) {
        leave(silent);
        return;
    }
    if (look_at <= now) {
        told_ = true;
        look_at = now + kTimeToLeave;
        for (HostSession* session : silent) {
            session->send(wire::kOverByte);
        }
    }
    rest_timer_.start(look_at - now, [this] { look_for_lost_ones(); });
}

void Starter::leave(const std::vector<HostSession*>& silent) {
    std::vector<std::string> names;
    for (HostSession* session : silent) {
        names.push_back(session->name());
        session->abandon();
        session->kill(SIGTERM);
    }
    host_console_.lines[1].end_line();
    const auto limit = [](const char* name, Duration duration) {
        return std::string(name) + " (" + std::to_string(static_cast<long>(seconds(duration))) + " s)";
    };
    const std::string workers = plan_.waits_out_interruptions ? "when their agent stops waiting for the coordinator"
                                                              : "within " + limit("lease_timeout", plan_.lease_timeout);
    console_.warn("the job is over, but " + join(names, ", ") +
                  (names.size() == 1 ? " does not answer" : " do not answer") +
                  "; processes left there will stop by themselves: workers " + workers + ", the agent within " +
                  limit("rejoin_timeout", plan_.rejoin_timeout) + " after that");
    loop_.stop();
}

// Who has not begun never will: its job or its connection ends here.
void Starter::end_all(char byte) {
    ++stops_;
    for (const auto& session : sessions_) {
        if (stops_ > 2) {
            session->kill(SIGKILL);
        } else if (session->greeted()) {
            session->send(byte);
        } else {
            session->abandon();
            session->kill(SIGTERM);
        }
    }
    start_timer_.start(kTimeToLeave, [this] { kill_beginners(); });
    loop_.set_alarm(os::now() + time_to_end(plan_), [this] { give_up(); });
}

// Open MPI 5 does not end by a SIGTERM that finds it between reaching a host and starting the agent there.
void Starter::kill_beginners() {
    for (const auto& session : sessions_) {
        if (!session->greeted()) {
            session->kill(SIGKILL);
        }
    }
}

// An agent that waits for a dying worker says so more often than kAgentTimeout.
void Starter::give_up() {
    for (const auto& session : sessions_) {
        if (!session->over() && os::now() < session->last_heard() + kAgentTimeout) {
            loop_.set_alarm(session->last_heard() + kAgentTimeout, [this] { give_up(); });
            return;
        }
    }
    std::vector<std::string> names;
    for (const auto& session : sessions_) {
        if (!session->over()) {
            names.push_back(session->name());
            session->kill(SIGKILL);
        }
    }
    console_.warn("not waiting any longer for " + join(names, ", ") + "; ddlaunch there will exit by itself");
}

void Starter::finish_when_all_ended() {
    if (std::all_of(sessions_.begin(), sessions_.end(), [](const auto& session) { return session->over(); })) {
        loop_.stop();
    }
}

}  // namespace ddl::commands
