#include "core/agent/worker_ending.hpp"

#include <algorithm>

#include "base/text.hpp"

namespace ddl::core {
namespace {

constexpr auto kTeardownNotice = std::chrono::seconds(10);  // between two lines; commands::Starter listens for them
constexpr auto kLookPause = std::chrono::milliseconds(500);
constexpr auto kFirstSweepPause = std::chrono::milliseconds(2);
constexpr auto kLongestSweepPause = std::chrono::milliseconds(100);
// So long nobody wonders what a node that has no workers any more waits for.
constexpr auto kUnexplained = std::chrono::seconds(2);

struct Leftovers {
    std::vector<int> at_once;  // local ranks whose families are killed without a grace
    bool others = false;       // there may be families that have one
    // The local ranks that have succeeded, if no round follows and nobody has told this node to stop.
    std::vector<int> succeeded;
};

bool is_last(WorkerEnding::Next next) {
    return next == WorkerEnding::Next::kVerdict || next == WorkerEnding::Next::kFinish;
}

// Workers that failed, and those that have to run again after all, leave nothing that would be worth waiting for. But
// who signals this agent may signal all processes of the job, as schedulers do: then a worker has not failed either.
Leftovers leftovers(const WorkerEnding::View& view, bool last_round) {
    const WorkerGroup& group = view.round.workers();
    Leftovers result;
    for (int rank = 0; rank < static_cast<int>(group.size()); ++rank) {
        const WorkerGroup::State state = group.state(rank);
        const bool asked = view.signalled && view.round.died_of_stop_signal(rank);
        if (state == WorkerGroup::State::kStopped || (last_round && state == WorkerGroup::State::kSucceeded) || asked) {
            result.others = true;
            if (state == WorkerGroup::State::kSucceeded && !view.signalled) {
                result.succeeded.push_back(rank);
            }
        } else if (state == WorkerGroup::State::kSucceeded || state == WorkerGroup::State::kFailed) {
            result.at_once.push_back(rank);
        }
    }
    return result;
}

// "rank 3", "ranks 2, 3"
std::string ranks_text(const LocalRound& round, const std::vector<int>& local_ranks) {
    constexpr std::size_t kNamed = 8;
    const std::size_t count = local_ranks.size();
    std::vector<std::string> ranks;
    for (std::size_t i = 0; i < std::min(count, kNamed); ++i) {
        ranks.push_back(std::to_string(round.rank_of(local_ranks[i])));
    }
    const std::string more = count > kNamed ? " and " + std::to_string(count - kNamed) + " more" : "";
    return (count == 1 ? "rank " : "ranks ") + join(ranks, ", ") + more;
}

const char* name_of(WorkerEnding::GraceFlag flag) {
    return flag == WorkerEnding::GraceFlag::kRestartGrace ? "--restart-grace" : "--shutdown-timeout";
}

}  // namespace

WorkerEnding::WorkerEnding(const View& view, const Order& order)
    : next_(order.next),
      flag_(order.flag),
      may_stay_(!is_last(order.next) && !order.ends_processes && !view.round.workers().staying().empty()),
      force_(order.grace > Duration::zero() ? Force::kGrace : Force::kNoGrace),
      began_at_(view.context.now),
      deadline_(began_at_ + order.grace),
      waiters_deadline_(began_at_ + order.grace_of_waiters.value_or(order.grace)),
      has_told_of_grace_(order.announced) {
    if (order.grace_of_waiters) {
        look_at_ = began_at_ + kLookPause;
    }
    if (still_to_end(view).empty()) {
        turn_to_families(view);
    } else if (may_stay_) {
        break_round(view, order);
    } else if (force_ == Force::kNoGrace) {
        kill(view);
    } else {
        say_at_ = view.context.now + kUnexplained + (look_at_ ? 2 * kLookPause : Duration());
        view.context.emit(SignalWorkers{still_to_end(view), order.signal});
    }
}

std::vector<int> WorkerEnding::still_to_end(const View& view) const {
    return may_stay_ ? view.round.workers().working() : view.round.workers().running();
}

void WorkerEnding::break_round(const View& view, const Order& order) {
    const bool orphaned = next_ == Next::kSeek && view.context.leased();
    deadline_ = std::max(deadline_, view.context.now + (orphaned ? kOrphanReleaseLimit : kReleaseLimit));
    survivors_ = view.round.workers().staying();
    std::vector<int> others = still_to_end(view);
    std::erase_if(others, [this](int rank) { return std::ranges::binary_search(survivors_, rank); });
    view.context.emit(BreakRound{survivors_, order.why});
    if (!others.empty()) {
        view.context.emit(SignalWorkers{others, force_ == Force::kNoGrace ? SIGKILL : order.signal});
    }
}

void WorkerEnding::kill(const View& view) {
    if (killed()) {
        return;
    }
    force_ = Force::kKilled;
    look_at_.reset();
    send_kill(view);
}

void WorkerEnding::send_kill(const View& view) {
    deadline_ = view.context.now + view.context.settings.teardown_timeout;
    say_at_ = view.context.now + kUnexplained;
    if (awaited_ == Awaited::kWorkers) {
        signal_workers(view.context, still_to_end(view));
    } else {
        sweeps_.next_at.reset();
        sweep(view, SIGKILL);
    }
}

void WorkerEnding::hurry(const View& view) {
    if (is_slow()) {
        ends_dumps_ = true;
        send_kill(view);
        deadline_ = view.context.now + kLookPause;
    }
    kill(view);
}

void WorkerEnding::signal_workers(AgentContext& context, std::vector<int> local_ranks) {
    awaited_ = Awaited::kWorkers;
    sweeps_.next_at.reset();
    send_signal(context, std::move(local_ranks), killed() ? SIGKILL : SIGTERM);
}

void WorkerEnding::send_signal(AgentContext& context, std::vector<int> local_ranks, int signal) {
    std::erase_if(survivors_, [&local_ranks](int rank) { return std::ranges::count(local_ranks, rank) > 0; });
    context.emit(SignalWorkers{std::move(local_ranks), signal, false, ends_dumps_});
}

void WorkerEnding::finish_instead(const View& view) {
    next_ = Next::kFinish;
    if (std::exchange(may_stay_, false) && view.round.workers().any_running()) {
        signal_workers(view.context, still_to_end(view));
    }
}

void WorkerEnding::seek_instead(const View& view, bool may_be_replaced) {
    next_ = Next::kSeek;
    others_save_ = false;
    if (awaits_release()) {
        deadline_ = std::min(deadline_, view.context.now + kOrphanReleaseLimit);
    } else if (may_be_replaced) {
        kill(view);
    }
}

void WorkerEnding::restore_grace(const AgentContext& context) {
    if (next_ == Next::kSeek && may_stay_ && !killed()) {
        deadline_ = context.now + std::max<Duration>(context.settings.restart_grace, kReleaseLimit);
    }
}

void WorkerEnding::extend_for_last_round(Instant until, GraceFlag flag) {
    if (next_ == Next::kReadyAgain && !may_stay_ && !killed()) {
        deadline_ = std::max(deadline_, until);
        flag_ = flag;
        look_at_.reset();
        only_waits_ = false;
    }
}

// It was being started when the end was decided.
void WorkerEnding::on_late_start(AgentContext& context, int local_rank) {
    signal_workers(context, {local_rank});
}

// One that had reported an error before the round broke is among the round's failures.
void WorkerEnding::on_worker_ended(const View& view, const WorkerEnded& event) {
    if (std::erase(survivors_, event.local_rank) > 0 && (event.signalled || event.status != 0) && !event.error_age) {
        const std::string how = event.signalled ? " was killed by " + signal_name(event.status)
                                                : " exited with code " + std::to_string(event.status);
        view.context.say(Severity::kWarning, ranks_text(view.round, {event.local_rank}) + how +
                                                 (event.message.empty() ? "" : " (" + event.message + ")") +
                                                 " while it was leaving the broken round, so its process is not kept");
    }
    on_worker_gone(view);
}

void WorkerEnding::on_worker_gone(const View& view) {
    if (awaited_ == Awaited::kWorkers && still_to_end(view).empty()) {
        turn_to_families(view);
    }
}

// SIGKILL, because a handler of SIGTERM would save that state.
void WorkerEnding::on_state_in_doubt(const View& view, const WorkerReleased& event) {
    if (std::ranges::count(told_doubts_, event.doubt) == 0) {
        told_doubts_.push_back(event.doubt);
        view.context.say(Severity::kWarning, "restarting " + ranks_text(view.round, {event.local_rank}) +
                                                 ", like any other such rank: " + event.doubt);
    }
    send_signal(view.context, {event.local_rank}, SIGKILL);
}

// A worker may be a shell around the program, which dies of the signal at once while the program saves its work.
void WorkerEnding::turn_to_families(const View& view) {
    awaited_ = Awaited::kFamilies;
    is_dying_ = false;
    sweeps_.empty_in_a_row = 0;
    sweeps_.pause = kFirstSweepPause;
    if (view.round.clean()) {
        awaited_ = Awaited::kNobody;
    } else if (killed()) {
        say_at_ = view.context.now + kUnexplained;
        sweep(view, SIGKILL);
    } else if (force_ == Force::kGrace && leftovers(view, is_last(next_)).others) {
        say_at_ = view.context.now + kUnexplained;
        sweep(view, SIGTERM);
    } else {
        kill(view);
    }
}

void WorkerEnding::sweep(const View& view, int signal) const {
    const Leftovers left = leftovers(view, is_last(next_));
    view.context.emit(SweepFamilies{signal, killed() ? std::vector<int>{} : left.at_once, ends_dumps_, left.succeeded});
}

void WorkerEnding::look_for_saves(const View& view) {
    look_at_ = view.context.now + kLookPause;
    const WorkerGroup& group = view.round.workers();
    const std::vector<int> running = still_to_end(view);
    const std::vector<int> staying = may_stay_ ? group.staying() : std::vector<int>();
    LookForSaves look;
    for (int rank = 0; rank < static_cast<int>(group.size()); ++rank) {
        if (group.state(rank) == WorkerGroup::State::kStopped || std::ranges::count(running, rank) > 0) {
            look.workers.push_back({rank, group.pid(rank), std::ranges::count(staying, rank) == 0});
        }
    }
    view.context.emit(std::move(look));
}

// What such a worker has started outside its process group keeps the rest of the grace.
void WorkerEnding::on_saves_seen(const View& view, const SavesSeen& event) {
    if (!look_at_) {
        return;
    }
    only_waits_ = !event.may_save && !event.waiting.empty();
    std::vector<int> ranks = event.waiting;
    std::erase_if(ranks, [this, &view](int rank) {
        return std::ranges::count(killed_waiters_, rank) > 0 ||
               view.round.workers().runs(rank) != (awaited_ == Awaited::kWorkers);
    });
    if (!only_waits_ || others_save_ || view.context.now < waiters_deadline_ || ranks.empty()) {
        return;
    }
    say_who_is_killed(view, ranks_text(view.round, ranks), why_killed(ranks, "no save is under way"));
    killed_waiters_.insert(killed_waiters_.end(), ranks.begin(), ranks.end());
    if (awaited_ == Awaited::kWorkers) {
        send_signal(view.context, ranks, SIGKILL);
    } else {
        view.context.emit(SweepFamilies{0, ranks, false, leftovers(view, is_last(next_)).succeeded});
    }
}

void WorkerEnding::on_swept(const Swept& event, Instant now) {
    if (awaited_ != Awaited::kFamilies) {
        return;
    }
    constexpr int kEmptyIsGone = 2;
    sweeps_.empty_in_a_row = event.remaining == 0 ? sweeps_.empty_in_a_row + 1 : 0;
    if ((event.remaining == 0 && event.certain) || sweeps_.empty_in_a_row >= kEmptyIsGone) {
        awaited_ = Awaited::kNobody;
        return;
    }
    sweeps_.example = event.example;
    sweeps_.example_dumps = event.dumps_core;
    sweeps_.next_at = now + sweeps_.pause;
    sweeps_.pause = std::min<Duration>(2 * sweeps_.pause, kLongestSweepPause);
}

std::optional<std::string> WorkerEnding::on_time(const View& view) {
    AgentContext& context = view.context;
    if (deadline_ <= context.now && !killed()) {
        const std::string who =
            awaited_ == Awaited::kWorkers ? ranks_text(view.round, still_to_end(view)) : sweeps_.example;
        if (!who.empty() && !is_dying_) {
            say_who_is_killed(view, who, why_killed(still_to_end(view), "the time is up"));
        }
        kill(view);
    }
    if (context.due(look_at_)) {
        look_for_saves(view);
    }
    if (context.due(sweeps_.next_at)) {
        sweep(view, killed() ? SIGKILL : 0);
    }
    if (context.due(say_at_)) {
        look_at_the_rest(view);
    }
    if (context.now < deadline_) {
        return std::nullopt;
    }
    constexpr auto kLate = std::chrono::seconds(1);
    if (std::exchange(deadline_, context.now + kLate) + kLate <= context.now) {
        return std::nullopt;  // this process was stopped itself: it has yet to hear what has ended meanwhile
    }
    is_overdue_ = true;
    say_at_.reset();
    if (awaited_ == Awaited::kWorkers) {
        look_at_the_rest(view);
        return std::nullopt;
    }
    return give_up(view, sweeps_.example, sweeps_.example_dumps);
}

void WorkerEnding::look_at_the_rest(const View& view) {
    if (const std::vector<int> running = still_to_end(view); !running.empty()) {
        view.context.emit(LookAtWorker{running.front()});
    } else if (killed()) {
        say_who_is_dying(view, sweeps_.example, sweeps_.example_dumps);
    } else {
        say_who_is_waited_for(view);
    }
}

std::optional<std::string> WorkerEnding::on_worker_seen(const View& view, const WorkerSeen& event) {
    if (!view.round.workers().runs(event.local_rank)) {
        return std::nullopt;
    }
    const std::string who = ranks_text(view.round, {event.local_rank}) + " (pid " +
                            std::to_string(view.round.workers().pid(event.local_rank)) + ", " + event.doing + ")";
    if (is_overdue_) {
        return give_up(view, who, event.dumps_core);
    }
    is_dying_ = (event.dumps_core || event.is_exiting) && still_to_end(view).size() == 1;
    if (killed() || event.dumps_core || event.is_exiting) {
        say_who_is_dying(view, who, event.dumps_core);
    } else if (!std::exchange(has_told_of_grace_, true)) {
        say_who_is_waited_for(view);
    }
    return std::nullopt;
}

std::optional<std::string> WorkerEnding::give_up(const View& view, const std::string& who, bool dumps_core) {
    if (!dumps_core || std::exchange(ends_dumps_, true)) {
        return who;
    }
    view.context.say(Severity::kWarning,
                     "cutting short the core dump of " + who + "; raise --teardown-timeout to keep it");
    is_overdue_ = false;
    send_kill(view);
    return std::nullopt;
}

// Within the grace the time has yet to begin.
void WorkerEnding::say_who_is_dying(const View& view, const std::string& who, bool dumps_core) {
    AgentContext& context = view.context;
    const Instant limit = deadline_ + (killed() ? Duration() : context.settings.teardown_timeout);
    const auto left = std::chrono::ceil<std::chrono::seconds>(limit - context.now);
    context.say(Severity::kWarning, "waiting for " + who +
                                        (dumps_core ? " to dump core" : " to release its memory and devices") + "; " +
                                        std::to_string(left.count()) + " s left (--teardown-timeout)" +
                                        (view.signalled && killed() ? "; send another signal to stop waiting" : ""));
    has_told_of_teardown_ = killed();
    say_at_ = context.now + kTeardownNotice;
}

void WorkerEnding::say_who_is_waited_for(const View& view) const {
    const auto left = std::chrono::ceil<std::chrono::seconds>(deadline_ - view.context.now);
    const std::string limit = "; SIGKILL in " + std::to_string(left.count()) + " s (" + name_of(flag_) + ")";
    if (awaited_ == Awaited::kFamilies) {
        view.context.say(Severity::kInfo,
                         "the workers have ended; waiting for their child processes: " + sweeps_.example + limit);
        return;
    }
    const std::vector<int> running = still_to_end(view);
    view.context.say(Severity::kInfo, ranks_text(view.round, running) + (running.size() == 1 ? " has" : " have") +
                                          " been asked to stop and may be saving work" + limit +
                                          (view.signalled ? ", or immediately on another signal" : ""));
}

std::string WorkerEnding::why_killed(const std::vector<int>& local_ranks, const char* otherwise) const {
    return std::ranges::find_first_of(local_ranks, survivors_) == local_ranks.end()
               ? otherwise
               : "the function of run_elastic has not left the broken round (it may wait in a communicator that the "
                 "round has not adopted, or compute without check())";
}

void WorkerEnding::say_who_is_killed(const View& view, const std::string& who, const std::string& why) const {
    const auto lasted = std::chrono::floor<std::chrono::duration<int, std::deci>>(view.context.now - began_at_);
    view.context.say(Severity::kWarning, "sending SIGKILL to " + who + " after " + decimal(seconds(lasted)) + " s: " +
                                             why + "; " + name_of(flag_) + " sets how long workers may take to end");
}

}  // namespace ddl::core
