#include "worker/nccl/supervised_comm.hpp"

#include <unistd.h>

#include <algorithm>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <utility>
#include <vector>

#include "worker/agent_notes.hpp"
#include "worker/exit_handler.hpp"
#include "worker/nccl/device.hpp"
#include "worker/nccl/outer_group.hpp"
#include "worker/nccl/result_watch.hpp"
#include "worker/quiet_thread.hpp"
#include "worker/rounds.hpp"
#include "worker/timed_wait.hpp"

namespace ddl::worker::nccl {
namespace {

using namespace std::chrono_literals;

// From this version on, ncclCommAbort inside a group leaves the freeing to ncclGroupEnd.
constexpr int kGroupedAbortVersion = 22200;
// Where interrupting an NCCL call is not safe, the call first gets this long to return by itself.
constexpr auto kCallGrace = 250ms;
// These waits for an abort and a teardown must exceed 500 ms: NCCL's teardown joins a thread that polls at that rate.
constexpr auto kAbortWait = 1s;
constexpr auto kTeardownWait = 2s;
// This limits how long a destructor waits for a close. A rank that exits with an error closes alone while its peers
// wait for it in a collective, so its close would not finish.
constexpr auto kCloseWait = 2s;
constexpr auto kUnexplainedExitWait = 5s;
constexpr int kMaxGroupDepth = 16;

struct Registry {
    std::mutex mutex;
    std::condition_variable changed;
    std::vector<SupervisedComm*> all;
    Deadline::Clock::time_point last_left_closing;
    std::optional<int> exit_status;
};

// The registry is never destroyed, because a teardown may still be running while the process exits.
Registry& registry() {
    static auto* const instance = new Registry;
    return *instance;
}

// Paces a polling loop: it yields at first, and then sleeps for growing times of up to 1 ms. This keeps the latency low
// for a collective that takes microseconds, and still notices a failure within a millisecond.
class Backoff {
public:
    void pause() {
        if (turns_++ < 100) {
            std::this_thread::yield();
        } else {
            std::this_thread::sleep_for(pause_);
            pause_ = std::min<std::chrono::microseconds>(pause_ * 2, 1ms);
        }
    }

private:
    std::chrono::microseconds pause_{20};
    long turns_ = 0;
};

void note_launch(ResultChecks::Handles handles) {
    ResultWatch::add_training_thread();
    ResultWatch()->on_launches(1, handles);
}

std::string within(std::chrono::milliseconds timeout) {
    return " within " + std::to_string(timeout.count()) + " ms";
}

}  // namespace

SupervisedComm::SupervisedComm(const ddl_nccl_calls& calls, std::string label, int device,
                               std::chrono::milliseconds timeout)
    : calls_(calls),
      label_(std::move(label)),
      device_(device),
      timeout_(timeout),
      aborts_in_two_steps_(library_version(calls) >= kGroupedAbortVersion),
      process_(::getpid()) {
    const Lock lock(registry().mutex);
    registry().all.push_back(this);
}

SupervisedComm::~SupervisedComm() {
    const Lock lock(registry().mutex);
    std::erase(registry().all, this);
    for (std::thread* thread : {&watchdog_, &background_}) {
        if (thread->joinable()) {
            thread->detach();
        }
    }
}

// ---- the user's thread ------------------------------------------------------------------------------------------

template <class Step>
void SupervisedComm::guard(const Step& step, bool end_groups) {
    try {
        step();
    } catch (const Error& error) {
        recover(error, end_groups);
        ResultWatch()->on_call_failed();
        throw;
    }
}

// Runs `step` under guard(), and reports an error to ResultChecks as a failed check. `step` must throw if the
// communicator is aborted.
template <class Step>
void SupervisedComm::guard_check(const Step& step) {
    ResultWatch::add_training_thread();
    try {
        guard(step);
    } catch (const Error&) {
        ResultWatch()->on_check_failed();
        throw;
    }
}

void SupervisedComm::recover(const Error& error, bool end_groups) {
    Lock lock(registry().mutex);
    failed_ = true;
    if (!aborted_at_ && (error.code() == Errc::kNccl || error.code() == Errc::kTimeout)) {
        mark_aborted();
        if (!invalid_argument_) {
            abort_others(error.what());
        }
    }
    if (!aborted_at_) {
        return;
    }
    await_interruption(lock);
    // The exception skips the caller's ncclGroupEnd. An open group would swallow this thread's later collectives.
    lock.unlock();
    if (end_groups) {
        forget_open_group();
        for (int depth = 0; depth < kMaxGroupDepth && calls_.group_end() != kInvalidUsage; ++depth) {
        }
    }
    lock.lock();
    if (!exposed_) {
        allow_free();
    }
}

// Calls `work` with the handle, and keeps the handle from being freed meanwhile. Returns true if NCCL reports that the
// operation is still in progress.
template <class Work>
bool SupervisedComm::use(const char* what, bool timed, const Work& work) {
    Lock lock(registry().mutex);
    require_open(what);
    user_ = std::this_thread::get_id();
    const auto outer_deadline = call_deadline_;
    if (timed && !outer_deadline) {
        call_deadline_ = Deadline(timeout_).end();
    }
    // Only a blocking communicator needs its ncclGroupEnd supervised. For a non-blocking one that call returns at once,
    // and wait() enforces the deadline.
    if (timed && blocking_) {
        note_use_in_group(*this);
    }
    const auto leave = [&] {
        lock.lock();
        --calls_inside_;
        call_deadline_ = outer_deadline;
        if (aborted_at_) {
            registry().changed.notify_all();
        }
    };
    ++calls_inside_;
    lock.unlock();
    int result = kSuccess;
    try {
        result = work(comm_);
    } catch (...) {
        leave();
        throw;
    }
    leave();
    if (aborted_at_) {
        throw overdue_ ? overdue_error(what) : aborted_error(what);
    }
    blocking_ = blocking_ && result != kInProgress;
    if (result == kSuccess || result == kInProgress) {
        return result == kInProgress;
    }
    invalid_argument_ = result == kInvalidArgument;
    lock.unlock();
    throw nccl_error(calls_, result, label_ + ": " + what);
}

bool SupervisedComm::in_progress(const char* what) {
    abort_if_round_is_broken();
    return use(what, false, [this](ncclComm* comm) {
        int state = kSuccess;
        const int result = calls_.async_error(comm, &state);
        return result == kSuccess ? state : result;
    });
}

void SupervisedComm::call(const char* what, int (*work)(const void*, ncclComm*), const void* context) {
    const DeviceScope device(calls_, device_);
    const auto launch = [&] {
        if (!use(what, true, [&](ncclComm* comm) { return work(context, comm); })) {
            return;
        }
        const Deadline deadline(timeout_);
        for (Backoff backoff; in_progress(what); backoff.pause()) {
            if (deadline.passed()) {
                throw overdue_error(what);
            }
        }
    };
    guard(launch, true);
    note_launch(ResultChecks::Handles::kSupervised);
}

void SupervisedComm::wait(int (*query)(void*), void* stream, std::chrono::milliseconds timeout) {
    const TimedWait timed;
    const DeviceScope device(calls_, device_);
    guard_check([&] {
        const Deadline deadline(timeout);
        for (Backoff backoff;; backoff.pause()) {
            // An empty stream alone does not prove success: it is also empty before NCCL has launched the work, and
            // after an abort. So the communicator's state is checked before and after the query.
            const int state = in_progress("wait") ? kCudaNotReady : query(stream);
            if (state == kSuccess && !in_progress("wait")) {
                return;
            }
            if (state != kSuccess && state != kCudaNotReady) {
                check_cuda(calls_, state, label_ + ": wait");
            }
            if (deadline.passed()) {
                throw Error(Errc::kTimeout, label_ + ": the work on the stream is not done" + within(timeout));
            }
        }
    });
    ResultWatch()->on_wait_passed();
}

void SupervisedComm::check() {
    const DeviceScope device(calls_, device_);
    guard_check([this] { in_progress("check"); });
    ResultWatch()->on_check_passed();
}

ncclComm* SupervisedComm::get() {
    abort_if_round_is_broken();
    const Lock lock(registry().mutex);
    if (!is_open()) {
        return nullptr;
    }
    exposed_ = true;
    note_launch(ResultChecks::Handles::kUnseen);
    return comm_;
}

// ---- initialising and closing -----------------------------------------------------------------------------------

void SupervisedComm::start_step(const char* what, std::function<int()> step) {
    const Lock lock(registry().mutex);
    if (aborted_at_) {
        throw aborted_error(what);
    }
    background_result_.reset();
    background_ = start_quiet_thread([this, self = shared_from_this(), work = std::move(step)] {
        calls_.set_device(device_);
        const int result = work();
        Lock own(registry().mutex);
        --calls_inside_;
        background_result_ = result;
        if (closing_until_) {
            mark_aborted();  // has no effect if the close has succeeded
        }
        registry().changed.notify_all();
        // Older versions of NCCL keep a non-blocking call's state in thread-local storage, and an abort reads it. So
        // after a failure this thread stays alive until the watchdog has finished.
        registry().changed.wait(own, [&] { return result == kSuccess || blocking_ || !watching_; });
    });
    ++calls_inside_;
}

// Waits for the thread of start_step(). Returns false at the deadline, and leaves the thread running in that case.
bool SupervisedComm::finish_step(const char* what, const Deadline& deadline) {
    Lock lock(registry().mutex);
    registry().changed.wait_until(lock, deadline.end(), [this] { return background_result_ || aborted_at_; });
    const std::optional<int> result = background_result_;
    const bool was_aborted = aborted_at_.has_value();
    lock.unlock();
    result == kSuccess ? background_.join() : background_.detach();
    if (was_aborted) {
        refuse_aborted(what);
    }
    if (result && result != kSuccess) {
        throw nccl_error(calls_, *result, label_ + ": " + what);
    }
    return result.has_value();
}

// If `result` is kInProgress, polls the communicator until the call has ended or is aborted. Returns the last result.
int SupervisedComm::until_ready(ncclComm* comm, int result) {
    if (result != kInProgress) {
        return result;
    }
    {
        const Lock lock(registry().mutex);
        blocking_ = false;
    }
    for (Backoff backoff; result == kInProgress && !aborted(); backoff.pause()) {
        if (const int asked = calls_.async_error(comm, &result); asked != kSuccess) {
            return asked;
        }
    }
    // NCCL 2.18 joins the thread of a non-blocking call only at the next group, so run an empty group.
    if (result == kSuccess) {
        calls_.group_start();
        calls_.group_end();
    }
    return result;
}

bool SupervisedComm::open(const Set& set, const std::function<int(int, ncclComm**)>& init, const Deadline& deadline) {
    constexpr char kWhat[] = "initialisation";
    const auto token = std::make_shared<const int>();
    for (int index = 0; const auto& each : set) {
        each->start_watchdog();
        each->start_step(kWhat, [own = each.get(), init, index] {
            const int started = init(index, &own->comm_);
            const int result = own->until_ready(own->comm_, started);
            watch_exit();
            return result;
        });
        ++index;
    }
    // Wait until all ranks of the set are done, or until one has failed: the others would wait for that rank in vain.
    Lock lock(registry().mutex);
    for (const auto& each : set) {
        each->set_ = token;
    }
    SupervisedComm* failed = nullptr;
    registry().changed.wait_until(lock, deadline.end(), [&] {
        bool are_done = true;
        for (const auto& each : set) {
            are_done = are_done && each->background_result_;
            failed = each->aborted_at_ || each->background_result_.value_or(kSuccess) != kSuccess ? each.get() : failed;
        }
        return are_done || failed != nullptr;
    });
    lock.unlock();
    if (failed != nullptr) {
        failed->finish_step(kWhat, deadline);  // throws the error of the rank that has failed
    }
    if (!std::ranges::all_of(set, [&](const auto& each) { return each->finish_step(kWhat, deadline); })) {
        return false;
    }
    lock.lock();
    note_if_all_idle();
    for (const auto& each : set) {
        each->stage_ = Stage::kOpen;
        each->user_ = std::this_thread::get_id();
    }
    return true;
}

bool SupervisedComm::has_handle() const {
    return __atomic_load_n(&comm_, __ATOMIC_ACQUIRE) != nullptr;
}

int SupervisedComm::finalize_and_destroy(ncclComm* comm) {
    int result = kSuccess;
    calls_.async_error(comm, &result);
    result = until_ready(comm, result);
    result = result == kSuccess ? until_ready(comm, calls_.finalize(comm)) : result;
    {
        const Lock lock(registry().mutex);
        if (result != kSuccess || aborted_at_) {
            return result;
        }
        stage_ = Stage::kDestroying;
        call_deadline_.reset();
        registry().changed.notify_all();
    }
    if (result = calls_.destroy(comm); result != kSuccess && result != kInProgress) {
        return result;
    }
    const Lock lock(registry().mutex);
    stage_ = Stage::kGone;
    if (!aborted_at_ && !ResultWatch()->has_unreported_abort()) {
        note_if_all_idle();
    }
    return kSuccess;
}

// Decides whether to leave a close that has been started to the background. Returns true if so, and false if the caller
// must go on waiting for it. When several destructors run in a row, only the first waits for kCloseWait. In newer
// versions of NCCL a close also waits for this process's other ranks of the communicator. The same thread may be about
// to close those, so it does not wait at all then.
bool SupervisedComm::leave_closing(Wait wait, const Deadline& deadline) {
    Lock lock(registry().mutex);
    const auto sibling = std::ranges::find_if(
        registry().all, [this](const SupervisedComm* each) { return set_ && each->set_ == set_ && each->is_open(); });
    const bool is_last = sibling == registry().all.end();
    if (is_last && wait == Wait::kToTheEnd) {
        return false;
    }
    const auto now = Clock::now();
    const bool in_vain = !is_last && (*sibling)->user_ == user_;
    const auto limit = in_vain || now < registry().last_left_closing + kCloseWait ? now : now + kCloseWait;
    if ((is_last && limit >= deadline.end()) ||
        registry().changed.wait_until(lock, limit, [this] { return background_result_ || aborted_at_; })) {
        return false;
    }
    registry().last_left_closing = limit > now ? limit : registry().last_left_closing;
    closing_until_ = deadline.end();
    call_deadline_ = stage_ == Stage::kOpen ? closing_until_ : std::nullopt;
    registry().changed.notify_all();
    return true;
}

void SupervisedComm::close() {
    close_within(timeout_);
}

void SupervisedComm::close_within(std::chrono::milliseconds timeout, Wait wait) {
    guard([&] {
        Lock lock(registry().mutex);
        exposed_ = false;
        require_open("close");
        is_closing_ = true;
        lock.unlock();
        const Deadline deadline(timeout);
        start_step("close", [this] { return finalize_and_destroy(comm_); });
        if (leave_closing(wait, deadline)) {
            return;
        }
        if (!finish_step("close", deadline)) {
            throw Error(Errc::kTimeout, label_ + ": close: not done" + within(timeout) +
                                            "; NCCL waits for unfinished work, for the other ranks of this node, and "
                                            "for CUDA graphs that use the communicator");
        }
        lock.lock();
        stop_watchdog(lock, Clock::now() + kAbortWait);
    });
}

void SupervisedComm::end(bool unwinding) noexcept {
    // A forked child must leave the communicator alone: it lacks NCCL's threads, but shares the parent's sockets.
    if (::getpid() != process_) {
        return;
    }
    Lock lock(registry().mutex);
    const std::optional<int> exit_status = registry().exit_status;
    if (stage_ == Stage::kGone || closing_until_ || exit_status.value_or(0) != 0) {
        return;
    }
    if (!unwinding && !failed_ && !aborted_at_) {
        lock.unlock();
        try {
            return close_within(timeout_, exit_status ? Wait::kToTheEnd : Wait::kBriefly);
        } catch (const std::exception&) {  // the code below aborts a communicator that failed to close
        }
        lock.lock();
    }
    mark_aborted_on_request();
    allow_free();
    await_interruption(lock);
    // In a round, do not wait for the teardown: a surviving worker has little time to leave a broken round. The next
    // make_communicator waits for the teardown instead.
    stop_watchdog(lock, in_round_ ? Clock::now() : *aborted_at_ + kAbortWait);
}

void SupervisedComm::stop_watchdog(Lock& lock, Clock::time_point limit) {
    registry().changed.notify_all();
    if (registry().changed.wait_until(lock, limit, [this] { return !watching_; }) && watchdog_.joinable()) {
        std::thread ended = std::move(watchdog_);
        lock.unlock();
        ended.join();
        lock.lock();
    }
}

// ---- the end of the process -------------------------------------------------------------------------------------

// Registers the exit handler that waits for teardowns, during which the exit handlers of NCCL and CUDA must not run.
// Their handlers are registered by now, so this handler runs before them.
void SupervisedComm::watch_exit() {
    static const pid_t owner = ::getpid();
    [[maybe_unused]] static const bool is_registered =
        call_at_exit([](int status, void* /*unused*/) { ::getpid() == owner ? on_exit(status) : void(); });
}

// Runs when the process exits, and only the exit status tells whether this rank has failed. A rank that has succeeded
// waits for the closes that are still running in the background. Its peers may merely be slower, and NCCL's threads in
// this process may still carry their data.
void SupervisedComm::on_exit(int status) {
    Lock lock(registry().mutex);
    registry().exit_status = status;
    for (auto say_at = Clock::now() + kUnexplainedExitWait; status == 0;) {
        const auto closing = std::ranges::find_if(registry().all, [](const SupervisedComm* each) {
            return each->closing_until_ > Clock::now() && !each->background_result_ && !each->aborted_at_;
        });
        if (closing == registry().all.end()) {
            break;
        }
        if (Clock::now() >= say_at) {
            say_at = Clock::time_point::max();
            tell_user(LogLevel::kWarning,
                      (*closing)->label_ + ": this rank has finished, and waits for the others to close it too");
        }
        registry().changed.wait_for(lock, 100ms);
    }
    lock.unlock();
    await_teardowns(Deadline(kTeardownWait));
}

// ---- handles that the program owns ------------------------------------------------------------------------------

ncclComm* SupervisedComm::release() {
    Lock lock(registry().mutex);
    require_open("release");
    stage_ = Stage::kGone;
    stop_watchdog(lock, Clock::now() + kAbortWait);
    return comm_;
}

void SupervisedComm::expose() {
    const Lock lock(registry().mutex);
    exposed_ = true;
    note_launch(ResultChecks::Handles::kUnseen);
}

ncclComm* SupervisedComm::lend() {
    expose();
    const Lock lock(registry().mutex);
    lent_ = true;
    return comm_;
}

void SupervisedComm::disown() noexcept {
    Lock lock(registry().mutex);
    if (lent_) {
        stage_ = Stage::kGone;
        stop_watchdog(lock, Clock::now() + kAbortWait);
    }
}

std::shared_ptr<SupervisedComm> SupervisedComm::find_lent(ncclComm* comm) {
    const Lock lock(registry().mutex);
    for (SupervisedComm* each : registry().all) {
        if (each->lent_ && each->stage_ == Stage::kOpen && each->comm_ == comm) {
            return each->shared_from_this();
        }
    }
    return nullptr;
}

std::shared_ptr<SupervisedComm> SupervisedComm::take_back(const ddl_nccl_calls& calls, ncclComm* comm) {
    const auto lent = find_lent(comm);
    if (!lent) {
        return adopt(calls, comm, "communicator", std::chrono::hours(1));
    }
    const Lock lock(registry().mutex);
    lent->lent_ = false;
    return lent;
}

std::shared_ptr<SupervisedComm> SupervisedComm::adopt(const ddl_nccl_calls& calls, ncclComm* comm,
                                                      const std::string& label, std::chrono::milliseconds timeout) {
    Lock lock(registry().mutex);
    for (const SupervisedComm* each : registry().all) {
        // Only open communicators count, because NCCL may have reused the address of an aborted one.
        if (each->is_open() && each->comm_ == comm) {
            throw Error(Errc::kInvalid, label + ": ddlaunch has this handle already, as " + each->label_);
        }
    }
    lock.unlock();
    int device = 0;
    if (const int result = calls.device_of(comm, &device); result != kSuccess) {
        throw nccl_error(calls, result, label);
    }
    auto adopted = std::make_shared<SupervisedComm>(calls, label, device, timeout);
    adopted->start_watchdog();
    watch_exit();
    lock.lock();
    adopted->comm_ = comm;
    adopted->stage_ = Stage::kOpen;
    adopted->user_ = std::this_thread::get_id();
    return adopted;
}

// ---- aborting ---------------------------------------------------------------------------------------------------

void SupervisedComm::join(ddlaunch::Round& round) {
    auto token = std::make_shared<const int>();
    {
        const Lock lock(registry().mutex);
        round_ = token;
        in_round_ = true;
    }
    ResultWatch::note_communicator_of_round();
    round.on_broken([token = std::move(token)] { abort_round(); });
}

// Aborts all communicators of the current round; a process is in one round at a time. All of them are marked as aborted
// before any kernel ends, so that no wait() mistakes an aborted stream for a finished one.
void SupervisedComm::abort_round() {
    const Lock lock(registry().mutex);
    for (SupervisedComm* each : registry().all) {
        if (!each->round_.expired()) {
            each->mark_aborted();
        }
    }
}

// The agent marks a broken round in shared memory before its message about that arrives. This checks the mark, because
// a peer may have aborted already and sent garbage.
void SupervisedComm::abort_if_round_is_broken() {
    if (ResultWatch()->is_round_broken()) {
        abort_round();
    }
}

void SupervisedComm::request_abort() noexcept {
    const Lock lock(registry().mutex);
    mark_aborted_on_request();
}

void SupervisedComm::abandon() noexcept {
    const Lock lock(registry().mutex);
    lent_ = false;
    mark_aborted();
    allow_free();
}

void SupervisedComm::abort() noexcept {
    Lock lock(registry().mutex);
    mark_aborted_on_request();
    if (!aborted_at_) {
        return;
    }
    await_interruption(lock);
    // Free the handle now only if no other thread can be using it. Another thread may be inside an NCCL group that
    // holds the handle, which is then freed at that thread's next call.
    if (user_ == std::this_thread::get_id() && calls_inside_ == 0 && !exposed_) {
        allow_free();
        stop_watchdog(lock, *aborted_at_ + kAbortWait);
    }
}

bool SupervisedComm::aborted() const {
    abort_if_round_is_broken();
    const Lock lock(registry().mutex);
    // On the thread that uses the communicator, this call counts as a check for aborts, as Round::broken() does.
    if (user_ == std::this_thread::get_id() && stage_ == Stage::kOpen) {
        aborted_at_ ? ResultWatch()->on_check_failed() : ResultWatch()->on_check_passed();
    }
    return aborted_at_.has_value();
}

void SupervisedComm::refuse_aborted(const char* what) const {
    const Lock lock(registry().mutex);
    if (aborted_at_) {
        throw aborted_error(what);
    }
}

void SupervisedComm::defer(const Error& error) {
    const Lock lock(registry().mutex);
    if (aborted_at_) {
        deferred_ = error;
    }
}

bool SupervisedComm::is_open() const {
    return stage_ == Stage::kOpen && !aborted_at_ && !is_closing_;
}

void SupervisedComm::require_open(const char* what) const {
    if (aborted_at_) {
        throw deferred_.value_or(aborted_error(what));
    }
    if (!is_open()) {
        throw Error(Errc::kInvalid, label_ + ": " + what + ": the communicator is closed");
    }
}

Error SupervisedComm::aborted_error(const char* what) const {
    return {Errc::kAborted, label_ + ": " + what + ": the communicator was aborted" + abort_cause_};
}

Error SupervisedComm::overdue_error(const char* what) const {
    return {Errc::kTimeout, label_ + ": " + what + ": the NCCL call is not done" + within(timeout_)};
}

void SupervisedComm::mark_aborted(const std::string& cause, bool is_deliberate) {
    if (!aborted_at_ && stage_ != Stage::kGone) {
        if (stage_ != Stage::kOpening && !is_deliberate) {
            ResultWatch()->on_abort();
        }
        aborted_at_ = Clock::now();
        abort_cause_ = cause;
        if (closing_until_) {
            allow_free();
        }
        for (SupervisedComm* each : registry().all) {
            if (set_ && each->set_ == set_) {
                each->mark_aborted(cause, is_deliberate && each->user_ == user_);
            }
        }
        registry().changed.notify_all();
    }
}

// Marks an abort that the program has asked for. If the request comes from the thread that uses the communicator, the
// state is not put in doubt, because that thread knows which results it has waited for.
void SupervisedComm::mark_aborted_on_request() {
    mark_aborted("", user_ == std::this_thread::get_id());
}

void SupervisedComm::note_if_all_idle() {
    const auto is_at_work = [](const SupervisedComm* each) {
        return each->stage_ == Stage::kOpen && !each->aborted_at_;
    };
    if (std::none_of(registry().all.begin(), registry().all.end(), is_at_work)) {
        ResultWatch()->on_idle();
    }
}

// Aborts all open communicators of the process after `failure`. A communicator that is still initialising is left
// alone, because it has no kernels that other work could be waiting for.
void SupervisedComm::abort_others(const std::string& failure) {
    for (SupervisedComm* each : registry().all) {
        if (each->stage_ == Stage::kOpen) {
            each->mark_aborted(" after this failure: " + failure);
        }
    }
}

void SupervisedComm::allow_free() {
    if (!may_free_since_) {
        may_free_since_ = Clock::now();
        registry().changed.notify_all();
    }
}

void SupervisedComm::await_interruption(Lock& lock) {
    registry().changed.wait_until(lock, *aborted_at_ + kAbortWait, [this] { return interrupted_ || !watching_; });
}

void SupervisedComm::await_teardowns(const Deadline& limit, const ddlaunch::Round* round) {
    Lock lock(registry().mutex);
    while (round == nullptr || !ddlaunch::detail::RoundAccess::is_broken(*round)) {
        Clock::time_point last;
        for (const SupervisedComm* each : registry().all) {
            if (each->watching_ && each->may_free_since_) {
                last = std::max(last, *each->may_free_since_ + kTeardownWait);
            }
        }
        last = std::min(last, limit.end());
        if (last <= Clock::now()) {
            return;
        }
        registry().changed.wait_until(lock, std::min(last, Clock::now() + 25ms));
    }
}

// ---- the watchdog's thread --------------------------------------------------------------------------------------

void SupervisedComm::start_watchdog() {
    const Lock lock(registry().mutex);
    watchdog_ = start_quiet_thread([this, self = shared_from_this()] {
        calls_.set_device(device_);
        Lock own(registry().mutex);
        watch(own);
        tear_down(own);
        watching_ = false;
        registry().changed.notify_all();
    });
    watching_ = true;
}

// Sleeps until the communicator is aborted or gone, and aborts it if a call is overdue. While idle, the thread sleeps
// for `timeout_`. A call that starts during that sleep is not due before the sleep ends, so call() never has to wake
// this thread.
void SupervisedComm::watch(Lock& lock) {
    while (!aborted_at_ && stage_ != Stage::kGone) {
        if (call_deadline_ && Clock::now() >= *call_deadline_) {
            overdue_ = true;
            mark_aborted();
            return abort_others(overdue_error("a call").what());
        }
        const Deadline idle(std::max<std::chrono::milliseconds>(timeout_, 10ms));
        registry().changed.wait_until(lock, call_deadline_.value_or(idle.end()));
    }
}

void SupervisedComm::tear_down(Lock& lock) {
    std::condition_variable& changed = registry().changed;
    const auto unused = [this] {
        return stage_ == Stage::kGone || (calls_inside_ == 0 && may_free_since_);
    };
    if (!aborts_in_two_steps_ || !blocking_ || stage_ == Stage::kOpening) {
        changed.wait(lock, [&] { return !lent_ || unused(); });
        changed.wait_for(lock, kCallGrace, [this] { return calls_inside_ == 0; });
    }
    while (!has_handle() && calls_inside_ > 0) {
        changed.wait_for(lock, 5ms);
    }
    const bool ours = has_handle() && (stage_ == Stage::kOpening || stage_ == Stage::kOpen);
    const bool two_steps = ours && aborts_in_two_steps_;
    if (two_steps) {
        lock.unlock();
        calls_.group_start();
        calls_.abort(comm_);
        lock.lock();
    }
    interrupted_ = true;
    changed.notify_all();
    if (ours && !two_steps) {
        lock.unlock();
        calls_.abort(comm_);
        lock.lock();
    }
    changed.wait(lock, unused);
    // Ending the NCCL group frees the handle. For a handle that now belongs to the program alone, the group is left
    // open and vanishes with this thread, so that NCCL never frees the handle.
    if (two_steps && stage_ != Stage::kGone) {
        lock.unlock();
        calls_.group_end();
        lock.lock();
    }
}

}  // namespace ddl::worker::nccl
