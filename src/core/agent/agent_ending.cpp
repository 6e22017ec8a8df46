// How a node ends its workers: politely, then not, then their families; and what comes after.

#include <algorithm>
#include <csignal>
#include <utility>

#include "base/text.hpp"
#include "core/agent/agent.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::core {
namespace {

// From KILL until a process that still exists is called unkillable (uninterruptible sleep).
constexpr auto kUnkillable = std::chrono::seconds(10);
constexpr auto kFirstSweepPause = std::chrono::milliseconds(2);
constexpr auto kLongestSweepPause = std::chrono::milliseconds(100);
// So long nobody wonders what a node that has no workers any more waits for.
constexpr auto kUnexplained = std::chrono::seconds(2);

struct Leftovers {
    std::vector<int> at_once;  // local ranks whose families are killed without a grace
    bool others = false;       // there may be families that have one
};

// Workers that failed, and those that have to run again after all, leave nothing that would be worth waiting for. But
// who signals this agent may signal all processes of the job, as schedulers do: then a worker has not failed either.
Leftovers leftovers(const WorkerGroup& group, const std::vector<std::pair<wire::Death, Instant>>& deaths,
                    bool last_round, bool signalled) {
    std::vector<int> asked_by_others;
    for (const auto& [death, at] : deaths) {
        const bool asked = death.status == SIGTERM || death.status == SIGINT;
        if (signalled && death.kind == wire::DeathKind::kSignalled && asked) {
            asked_by_others.push_back(death.local_rank);
        }
    }
    Leftovers result;
    for (int rank = 0; rank < static_cast<int>(group.size()); ++rank) {
        const WorkerGroup::State state = group.state(rank);
        const bool asked = std::find(asked_by_others.begin(), asked_by_others.end(), rank) != asked_by_others.end();
        if (state == WorkerGroup::State::kStopped || (last_round && state == WorkerGroup::State::kSucceeded) || asked) {
            result.others = true;
        } else if (state == WorkerGroup::State::kSucceeded || state == WorkerGroup::State::kFailed) {
            result.at_once.push_back(rank);
        }
    }
    return result;
}

}  // namespace

// For this node alone, as far as it can know.
void Agent::leave(const Departure& departure) {
    if (session_ && greeted_) {
        send(departure.word);
    }
    if (!over_) {
        leaving_ = true;
        wire::JobOver over;
        over.exit_code = departure.exit_code;
        over.origin = wire::ExitOrigin::kLauncher;
        over.why = departure.why;
        over.restart_count = restart_count_;
        over.doubtful = true;
        over_ = std::move(over);
    }
    if (state_ == State::kEnding) {
        finish_instead();
        say(Severity::kWarning,
            departure.cause + ": leaving once the workers have ended; a second signal kills at once");
        return;
    }
    const std::size_t running = group_.running().size();
    const std::string grace = std::to_string(static_cast<int>(seconds(departure.grace))) + " s grace";
    say(Severity::kWarning, running == 0 ? departure.cause + ": leaving"
                                         : departure.cause + ": ending " + std::to_string(running) +
                                               (running == 1 ? " worker, " : " workers, ") + grace +
                                               "; a second signal kills at once");
    end_workers(Next::kFinish, departure.grace, departure.word.signal);
}

void Agent::leave_by_signal(int signal, Duration grace) {
    const int exit_code = generation_.counter > 0 ? kExitStopped : kExitSignalBase + signal;
    const std::string name = signal_name(signal);
    leave({{signal, ""}, exit_code, "stopped by " + name, name, grace});
}

void Agent::finish_with(wire::JobOver over) {
    over_ = std::move(over);
    over_at_ = now_;
    leaving_ = false;
    if (state_ == State::kEnding) {
        finish_instead();
        return;
    }
    end_workers(Next::kFinish, settings_.shutdown_timeout, SIGTERM);
}

void Agent::launcher_over(int exit_code, std::string why) {
    wire::JobOver over;
    over.exit_code = exit_code;
    over.origin = wire::ExitOrigin::kLauncher;
    over.why = std::move(why);
    over.restart_count = restart_count_;
    over.doubtful = true;
    finish_with(std::move(over));
}

// The end has begun for another reason: now it is the last one, also for workers that would have stayed.
void Agent::finish_instead() {
    next_ = Next::kFinish;
    if (std::exchange(breaking_, false) && group_.any_running()) {
        ending_ = Ending::kWorkers;
        sweep_at_.reset();
        effects_.emplace_back(SignalWorkers{group_.running(), killed_ ? SIGKILL : SIGTERM});
    }
}

std::vector<int> Agent::still_to_end() const {
    return breaking_ ? group_.working() : group_.running();
}

void Agent::end_workers(Next next, Duration grace, int signal, const std::string& why) {
    if (notice_ && next != Next::kFinish) {
        end_notice();  // the round has ended before the checkpoint: this node was about to leave
        return;
    }
    notice_.reset();
    notice_until_.reset();
    polite_ = grace > Duration::zero();
    by_restart_grace_ = next == Next::kSeek;
    state_ = State::kEnding;
    ending_ = Ending::kWorkers;
    next_ = next;
    killed_ = false;
    held_stop_.reset();
    kill_at_ = now_ + grace;
    give_up_at_.reset();
    waiting_notice_at_.reset();
    seek_until_.reset();
    seek_notice_at_.reset();
    breaking_ = (next == Next::kReadyAgain || next == Next::kSeek) && !group_.staying().empty();
    if (still_to_end().empty()) {
        workers_gone();
    } else if (breaking_) {
        break_round(grace, signal, why);
    } else if (grace == Duration::zero()) {
        kill_workers();
    } else {
        if (!leaving_) {  // else a line has said it
            waiting_notice_at_ = now_ + kUnexplained;
        }
        effects_.emplace_back(SignalWorkers{group_.running(), signal});
    }
}

void Agent::break_round(Duration grace, int signal, const std::string& why) {
    const std::vector<int> staying = group_.staying();
    const bool orphaned = next_ == Next::kSeek && leased();
    kill_at_ = now_ + std::max<Duration>(grace, orphaned ? Duration(kOrphanReleaseLimit) : Duration(kReleaseLimit));
    std::vector<int> others = group_.working();
    std::erase_if(others, [&](int rank) { return std::find(staying.begin(), staying.end(), rank) != staying.end(); });
    effects_.emplace_back(BreakRound{staying, why});
    if (!others.empty()) {
        effects_.emplace_back(SignalWorkers{others, grace == Duration::zero() ? SIGKILL : signal});
    }
}

void Agent::kill_workers() {
    if (state_ != State::kEnding || killed_) {
        return;
    }
    killed_ = true;
    kill_at_.reset();
    give_up_at_ = now_ + kUnkillable;
    if (ending_ == Ending::kWorkers) {
        effects_.emplace_back(SignalWorkers{still_to_end(), SIGKILL});
    } else {
        sweep_at_.reset();
        sweep(SIGKILL);
    }
}

// A worker may be a shell around the program, which dies of the signal at once while the program saves its work.
void Agent::workers_gone() {
    ending_ = Ending::kFamilies;
    empty_sweeps_ = 0;
    sweep_pause_ = kFirstSweepPause;
    waiting_notice_at_.reset();
    const bool last_round = next_ == Next::kFinish || next_ == Next::kVerdict;
    if (clean_ || (settings_.keep_children && next_ == Next::kFinish && group_.all_succeeded())) {
        families_gone();
        return;
    }
    const bool grace = polite_ && leftovers(group_, deaths_, last_round, stop_signals_.any()).others;
    if (grace && !killed_) {
        waiting_notice_at_ = now_ + kUnexplained;
    } else if (!killed_) {
        killed_ = true;
        kill_at_.reset();
        give_up_at_ = now_ + kUnkillable;
    }
    sweep(killed_ ? SIGKILL : SIGTERM);
}

void Agent::sweep(int signal) {
    SweepFamilies effect{signal, {}};
    if (signal != SIGKILL) {
        const bool last_round = next_ == Next::kFinish || next_ == Next::kVerdict;
        effect.at_once = leftovers(group_, deaths_, last_round, stop_signals_.any()).at_once;
    }
    effects_.emplace_back(std::move(effect));
}

void Agent::on(const Swept& event) {
    if (!event.out_of_reach.empty()) {
        say(Severity::kWarning, "a worker left " + event.out_of_reach +
                                    ", which belongs to another user: it cannot be ended from here and goes on");
    }
    if (state_ != State::kEnding || ending_ != Ending::kFamilies) {
        return;
    }
    constexpr int kEmptyIsGone = 2;
    empty_sweeps_ = event.remaining == 0 ? empty_sweeps_ + 1 : 0;
    if ((event.remaining == 0 && event.certain) || empty_sweeps_ >= kEmptyIsGone) {
        families_gone();
        return;
    }
    last_example_ = event.example;
    sweep_at_ = now_ + sweep_pause_;
    sweep_pause_ = std::min<Duration>(2 * sweep_pause_, kLongestSweepPause);
}

void Agent::families_gone() {
    kill_at_.reset();
    give_up_at_.reset();
    sweep_at_.reset();
    waiting_notice_at_.reset();
    fence_at_.reset();
    clean_ = !group_.any_running();
    switch (next_) {
        case Next::kReadyAgain:
            state_ = State::kPreparing;
            effects_.emplace_back(CloseStore{});
            effects_.emplace_back(PrepareStore{});
            break;
        case Next::kVerdict:  // other nodes' workers may need the store while they save their state
            say_ready();
            break;
        case Next::kSeek:
            effects_.emplace_back(CloseStore{});
            seek();
            break;
        case Next::kFinish:
            if (leaving_ && session_ && greeted_) {
                send(wire::Retire{});
            }
            finish();
            break;
    }
}

void Agent::ending_time() {
    if (due(kill_at_, now_)) {
        kill_workers();
    }
    if (due(sweep_at_, now_)) {
        sweep(killed_ ? SIGKILL : 0);
    }
    if (due(waiting_notice_at_, now_) && kill_at_) {
        say_who_is_waited_for();
    }
    constexpr auto kLate = std::chrono::seconds(1);
    if (give_up_at_ && *give_up_at_ + kLate <= now_) {
        give_up_at_ = now_ + kLate;  // this process was stopped itself: it has yet to hear what has ended meanwhile
    }
    if (!due(give_up_at_, now_)) {
        return;
    }
    if (const std::vector<int> running = still_to_end(); !running.empty()) {
        give_up_at_ = now_ + kLate;
        effects_.emplace_back(LookAtWorker{running.front()});
    } else {
        give_up(last_example_);
    }
}

void Agent::say_who_is_waited_for() {
    const auto left = std::chrono::ceil<std::chrono::seconds>(*kill_at_ - now_);
    const std::string kill = "SIGKILL in " + std::to_string(left.count()) + " s";
    if (ending_ == Ending::kFamilies) {
        say(Severity::kInfo, "the workers have ended; waiting for what they left: " + last_example_ + "; " + kill);
        return;
    }
    constexpr std::size_t kNamed = 8;
    const std::vector<int> running = still_to_end();
    std::vector<std::string> ranks;
    for (std::size_t i = 0; i < std::min(running.size(), kNamed); ++i) {
        ranks.push_back(std::to_string(base_rank_ + running[i]));
    }
    const std::string more = running.size() > kNamed ? " and " + std::to_string(running.size() - kNamed) + " more" : "";
    say(Severity::kInfo, std::string(running.size() == 1 ? "rank " : "ranks ") + join(ranks, ", ") + more +
                             (running.size() == 1 ? " has" : " have") + " been told to end and may save work; " + kill +
                             (by_restart_grace_ ? " (--restart-grace)" : " (--shutdown-timeout)") +
                             ", or at the second Ctrl-C");
}

void Agent::on(const WorkerSeen& event) {
    if (state_ == State::kEnding && killed_ && group_.state(event.local_rank) == WorkerGroup::State::kRunning) {
        give_up("rank " + std::to_string(base_rank_ + event.local_rank) + " (pid " +
                std::to_string(group_.pid(event.local_rank)) + ", " + event.doing + ")");
    }
}

// A process that outlives SIGKILL sits in the kernel: nothing can be done about it from here.
void Agent::give_up(const std::string& who) {
    wire::JobOver over;
    over.exit_code = kExitInternal;
    over.origin = wire::ExitOrigin::kLauncher;
    over.why = who + " does not end although it was killed (uninterruptible sleep?)";
    over.restart_count = restart_count_;
    over.doubtful = true;
    over_ = std::move(over);
    finish();
}

void Agent::finish() {
    state_ = State::kOver;
    kill_at_.reset();
    give_up_at_.reset();
    sweep_at_.reset();
    seek_until_.reset();
    seek_notice_at_.reset();
    waiting_notice_at_.reset();
    fence_at_.reset();
    announce_end_at_.reset();
    look_at_store_.reset();
    stop_beats();
    for (wire::Death& death : over_->deaths) {  // the workers may have taken long to end
        death.age += now_ - over_at_;
    }
    effects_.emplace_back(Report{*over_, is_said_elsewhere() && !over_->doubtful});
    effects_.emplace_back(Finish{over_->exit_code});
}

}  // namespace ddl::core
