#include "ddlaunch/elastic.hpp"

#include <sys/eventfd.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <condition_variable>
#include <cstdio>
#include <exception>
#include <mutex>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "worker/agent_link.hpp"
#include "worker/collectives/process_channel.hpp"
#include "worker/dead_context.hpp"
#include "worker/keyboard_interrupt.hpp"
#include "worker/nccl/result_watch.hpp"
#include "worker/quiet_thread.hpp"
#include "worker/round_alarm.hpp"
#include "worker/rounds.hpp"
#include "worker/store_host.hpp"
#include "worker/throw_watch.hpp"
#include "worker/world_variables.hpp"

namespace ddlaunch {

using ddl::worker::AgentLink;
using ddl::worker::ResultWatch;
using ddl::worker::RoundAlarm;
using ddl::worker::RoundCollectives;
using ddl::worker::RoundLimits;
using ddl::worker::ThrowWatch;

namespace {

// An error that is certainly the process's own waits only until the agent has noted its time.
constexpr std::chrono::milliseconds kUntilNoted{250};

// The agent's message follows its mark in the shared memory at once, unless the agent is stopped.
constexpr std::chrono::milliseconds kUntilTold{1000};

// Of the exception that is being handled.
ddl::wire::Raised current_error() {
    try {
        throw;
    } catch (const ddl::worker::TrainFailed& failed) {
        return failed.raised;
    } catch (const std::logic_error& error) {
        return {error.what(), true};
    } catch (const std::exception& error) {
        return {error.what(), false};
    } catch (...) {
        return {};
    }
}

// Two calls would take each other's messages.
class OnlyCall {
public:
    OnlyCall() {
        if (pid_t other = 0; !caller_.compare_exchange_strong(other, ::getpid())) {
            throw std::logic_error(other == ::getpid()
                                       ? "run_elastic is running in this process already; use the round of that call"
                                       : "run_elastic cannot run in a process that was forked inside run_elastic");
        }
    }
    ~OnlyCall() {
        caller_ = 0;
    }
    OnlyCall(const OnlyCall&) = delete;
    OnlyCall& operator=(const OnlyCall&) = delete;

    [[nodiscard]] static bool in_forked_child() {
        return caller_ != ::getpid();
    }

private:
    static inline std::atomic<pid_t> caller_{0};
};

}  // namespace

struct Round::State {
    World world;
    AgentLink* agent = nullptr;               // null: none; sends are whole and need no lock
    std::optional<Store> store;               // the training function's thread only
    std::shared_ptr<const RoundAlarm> alarm;  // null: no agent
    std::atomic<bool> broken{false};
    std::thread::id thread = std::this_thread::get_id();

    std::mutex mutex;  // for all below
    std::string why;
    std::vector<std::function<void()>> aborts;
    bool left = false;  // what the aborts refer to may be gone
    bool has_abort_of_program = false;
    std::condition_variable told;

    [[nodiscard]] bool is_broken() const noexcept {
        return broken.load() || (agent != nullptr && ddl::worker::progress_page().says_broken(world.generation));
    }

    // False: the round is broken already.
    bool add_abort(std::function<void()>& abort, bool is_of_program) {
        const std::lock_guard<std::mutex> lock(mutex);
        has_abort_of_program = has_abort_of_program || is_of_program;
        if (!broken.load()) {
            aborts.push_back(std::move(abort));
        }
        return !broken.load();
    }

    void break_now(const std::string& reason) {
        std::vector<std::function<void()>> now;
        {
            const std::lock_guard<std::mutex> lock(mutex);
            if (has_abort_of_program && ResultWatch::finds_foreign_communicator()) {
                ResultWatch()->on_foreign_launches(0);
            }
            ResultWatch()->on_round_broken();
            why = reason;
            broken.store(true);
            if (!left) {
                now.swap(aborts);
            }
        }
        told.notify_all();
        alarm->ring();
        for (auto abort = now.rbegin(); abort != now.rend(); ++abort) {
            (*abort)();
        }
    }
};

Round::Round(std::shared_ptr<State> state) : state_(std::move(state)) {
}

const World& Round::world() const noexcept {
    return state_->world;
}

Store& Round::store(const StoreOptions& options) {
    if (!state_->store) {
        state_->store = state_->world.connect_store(options);
        std::function<void()> interrupt = [store = *state_->store]() mutable {
            store.interrupt();
        };
        if (!state_->add_abort(interrupt, false)) {
            interrupt();
        }
    }
    return *state_->store;
}

void Round::on_broken(std::function<void()> abort) {
    if (!state_->add_abort(abort, true)) {
        abort();
    }
}

bool Round::broken() const noexcept {
    const bool is_broken = state_->is_broken();
    if (ResultWatch::is_training_thread()) {
        is_broken ? ResultWatch()->on_check_failed() : ResultWatch()->on_check_passed();
    }
    return is_broken;
}

void Round::check() const {
    if (ResultWatch::is_training_thread() && !state_->is_broken() && ResultWatch()->has_unreported_abort()) {
        ResultWatch()->on_check_failed();
        throw RoundBroken(
            "an NCCL communicator was aborted, as after a timeout: the results of its collectives are garbage");
    }
    if (broken()) {
        detail::RoundAccess::throw_if_broken(*this);
    }
}

bool detail::RoundAccess::is_broken(const Round& round) {
    return round.state_->is_broken();
}

bool detail::RoundAccess::is_in_its_thread(const Round& round) {
    return round.state_->thread == std::this_thread::get_id();
}

void detail::RoundAccess::throw_if_broken(const Round& round) {
    if (Round::State& state = *round.state_; state.is_broken()) {
        std::unique_lock<std::mutex> lock(state.mutex);
        state.told.wait_for(lock, kUntilTold, [&state] { return state.broken.load(); });
        throw RoundBroken("the round is broken: " + state.why);
    }
}

void Round::checkpoint_written() {
    if (state_->agent != nullptr) {
        state_->agent->send(ddl::wire::CheckpointWritten{state_->world.generation});
    }
}

// One call of run_elastic: what it has told the agent, and the thread that listens to it.
class ElasticRun {
public:
    ElasticRun(AgentLink& agent, World world, const ElasticOptions& options)
        : agent_(agent), options_(options), wake_(::eventfd(0, EFD_CLOEXEC)), world_(std::move(world)) {
        if (!wake_) {
            throw std::system_error(errno, std::generic_category(), "run_elastic: eventfd");
        }
        try {
            watcher_ = ddl::worker::start_quiet_thread([this] { watch(); });
        } catch (const std::system_error& error) {
            throw std::system_error(error.code(), "run_elastic cannot start its thread");
        }
    }

    ~ElasticRun() {
        ::eventfd_write(wake_.get(), 1);
        watcher_.join();
        RoundAlarm::set_current(nullptr);
        agent_.hello(world_, false);
    }
    ElasticRun(const ElasticRun&) = delete;
    ElasticRun& operator=(const ElasticRun&) = delete;

    // Without an agent that could tell of anything. Rank 0 may have served the store: the program may end as it likes
    // afterwards, so the others leave first.
    static void run_alone(const std::function<void(Round&)>& function, World world) {
        {
            auto state = std::make_shared<Round::State>();
            state->world = std::move(world);
            Round round(std::move(state));
            const RoundCollectives collectives;
            ResultWatch::add_training_thread();
            function(round);
        }
        ddl::worker::leave_last();
    }

    void run(const std::function<void(Round&)>& function) {
        if (!agent_.hello(world_, true)) {
            throw RoundBroken("the connection to ddlaunch's agent has ended");
        }
        for (auto state = begin(); !enter(function, state); state = begin()) {
            state->store.reset();
            release(state->world.generation);
            next_place();
        }
    }

private:
    // Empty: this process can take part in another round.
    std::string why_not_kept() {
        if (ddl::worker::has_dead_cuda_context(std::exchange(last_error_, {}))) {
            return "its CUDA context has failed, which only a new process cures";
        }
        const std::string remedy = ResultWatch()->doubt();
        return remedy.empty() ? ""
                              : "an aborted NCCL collective may have touched its state; to keep the process, " + remedy;
    }

    void release(std::uint64_t generation) {
        const std::string why = why_not_kept();
        if (why.empty()) {
            agent_.send(ddl::wire::Released{generation});
            return;
        }
        std::fflush(stdout);  // the agent answers with SIGKILL
        agent_.send(ddl::wire::StateInDoubt{generation, why});
        std::unique_lock<std::mutex> lock(mutex_);
        told_.wait(lock, [this] { return gone_; });
        throw RoundBroken("this process cannot go on: " + why);
    }

    std::shared_ptr<Round::State> begin() {
        auto state = std::make_shared<Round::State>();
        state->world = world_;
        state->agent = &agent_;
        state->alarm = std::make_shared<RoundAlarm>(world_.master_addr, world_.master_port);
        RoundAlarm::set_current(state->alarm);
        const std::lock_guard<std::mutex> lock(mutex_);
        ResultWatch::begin_round(world_.generation);
        current_ = state;
        if (last_broken_ && last_broken_->generation == world_.generation) {
            state->break_now(last_broken_->why);  // told before this process got here
        }
        return state;
    }

    // True when the function has returned by itself.
    bool enter(const std::function<void(Round&)>& function, const std::shared_ptr<Round::State>& state) {
        Round round(state);
        const RoundCollectives collectives;
        ThrowWatch throws;
        try {
            RoundLimits limits;
            ThrowWatch::call(function, round);
            if (OnlyCall::in_forked_child()) {
                return true;
            }
            leave(*state);
            if (!state->is_broken()) {
                limits.training_is_done();
                return true;
            }
        } catch (...) {
            if (OnlyCall::in_forked_child() || !std::current_exception()) {  // none: the thread is cancelled
                throw;
            }
            // They may hold connections, whose end the peers are not to see before the agent has heard of the cause.
            const auto aborts = leave(*state);
            const ddl::wire::Raised raised = current_error();
            if (is_own(raised, *state)) {
                throws.rethrow();
            }
            last_error_ = raised.error;
        }
        return false;
    }

    // Nothing of the round is touched by the watcher from here on. Returns the aborts that were not called.
    std::vector<std::function<void()>> leave(Round::State& state) {
        std::unique_lock<std::mutex> lock(mutex_);
        // A round that is only marked as broken still has its aborts to call.
        told_.wait(lock, [&] { return !aborting_ && (state.broken.load() || !state.is_broken() || gone_); });
        pass_on_ = false;
        const std::lock_guard<std::mutex> of_state(state.mutex);
        state.left = true;
        return std::exchange(state.aborts, {});
    }

    bool is_own(const ddl::wire::Raised& raised, const Round::State& state) {
        if (state.broken.load()) {
            return false;
        }
        agent_.send(raised);
        std::unique_lock<std::mutex> lock(mutex_);
        told_.wait_for(lock, raised.own ? kUntilNoted : options_.notice_timeout,
                       [&] { return pass_on_ || state.broken.load() || gone_; });
        return raised.own || pass_on_ || !state.broken.load();
    }

    void next_place() {
        std::unique_lock<std::mutex> lock(mutex_);
        while (!told_.wait_for(lock, ddl::worker::kLookForInterrupt, [this] { return place_.has_value() || gone_; })) {
            ddl::worker::throw_if_interrupted();
        }
        if (!place_) {
            throw RoundBroken("the connection to ddlaunch's agent has ended");
        }
        ddl::worker::set_variables(std::exchange(place_, std::nullopt)->environment);
        world_ = World::from_environment();
    }

    // ---- the watcher thread ----

    void watch() {
        for (;;) {
            auto message = agent_.receive(wake_.get());
            if (message && !*message) {
                return;
            }
            if (!message) {
                const std::lock_guard<std::mutex> lock(mutex_);
                gone_ = true;
                told_.notify_all();
                return;
            }
            if (const auto* broken = std::get_if<ddl::wire::RoundBroken>(&**message)) {
                break_round(*broken);
            } else if (auto* place = std::get_if<ddl::wire::Place>(&**message)) {
                const std::lock_guard<std::mutex> lock(mutex_);
                place_ = std::move(*place);
                told_.notify_all();
            } else if (std::holds_alternative<ddl::wire::PassOn>(**message)) {
                const std::lock_guard<std::mutex> lock(mutex_);
                pass_on_ = true;
                told_.notify_all();
            }
        }
    }

    void break_round(const ddl::wire::RoundBroken& message) {
        std::shared_ptr<Round::State> state;
        {
            const std::lock_guard<std::mutex> lock(mutex_);
            last_broken_ = message;
            if (!current_ || current_->world.generation != message.generation) {
                return;
            }
            state = current_;
            aborting_ = true;
        }
        state->break_now(message.why);
        const std::lock_guard<std::mutex> lock(mutex_);
        aborting_ = false;
        told_.notify_all();
    }

    AgentLink& agent_;
    ElasticOptions options_;
    ddl::os::Fd wake_;
    World world_;             // the training function's thread only
    std::string last_error_;  // likewise
    std::thread watcher_;

    std::mutex mutex_;  // for all below
    std::condition_variable told_;
    std::shared_ptr<Round::State> current_;
    std::optional<ddl::wire::RoundBroken> last_broken_;
    std::optional<ddl::wire::Place> place_;
    bool aborting_ = false;
    bool pass_on_ = false;
    bool gone_ = false;
};

void run_elastic(const std::function<void(Round&)>& function, const ElasticOptions& options) {
    const OnlyCall only_call;
    World world = World::from_environment();
    AgentLink* const agent = world.launched ? AgentLink::of_process() : nullptr;
    if (agent != nullptr) {
        const auto end = [](const ElasticRun* run) {
            if (!OnlyCall::in_forked_child()) {  // the thread and the connection are the parent's
                delete run;
            }
        };
        const std::unique_ptr<ElasticRun, decltype(end)> run(new ElasticRun(*agent, std::move(world), options), end);
        run->run(function);
    } else {
        ElasticRun::run_alone(function, std::move(world));
    }
}

}  // namespace ddlaunch
