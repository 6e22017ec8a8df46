// Wraps one NCCL communicator so that calls on it have deadlines and can be aborted, although NCCL's calls block.
//
// Collectives run on the caller's thread. Initialising and closing run in a short-lived thread, for which the caller
// stops waiting at the deadline. A watchdog thread sleeps until a call is overdue or an abort is requested, and then
// aborts the communicator in two steps:
//
//   interrupt   ncclGroupStart, ncclCommAbort   sets NCCL's abort flags: kernels end and blocked calls return
//   free        ncclGroupEnd                    may block without limit; runs once no thread can be using the handle
//
// NCCL before 2.22 does both steps at once, so with those versions a blocked call races with the freeing. One mutex
// guards all communicators of the process. It is never held during a call into NCCL or CUDA.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "ddlaunch/detail/nccl_library.hpp"
#include "worker/deadline.hpp"
#include "worker/nccl/results.hpp"
#include "worker/process_wide.hpp"

namespace ddl::worker::nccl {

class DDL_PROCESS_WIDE SupervisedComm final : public ddlaunch::nccl::detail::Supervisor,
                                              public std::enable_shared_from_this<SupervisedComm> {
public:
    using Set = std::vector<std::shared_ptr<SupervisedComm>>;
    // Says how long the caller waits for the communicator to close. An unfinished close continues in the background,
    // and the process waits for it when it exits with status 0.
    enum class Wait { kToTheEnd, kBriefly };

    // `label` starts the text of each error.
    SupervisedComm(const ddl_nccl_calls& calls, std::string label, int device, std::chrono::milliseconds timeout);
    ~SupervisedComm() override;

    // Registers this communicator with `round`. When the round breaks, all its communicators are aborted together.
    void join(ddlaunch::Round& round);

    // Initialises `set`, which holds this process's ranks of one communicator. From now on they are aborted together.
    // `init` runs in one thread per rank and may outlive this call, so it must own everything that it uses. Returns
    // false at the deadline, and throws kNccl or kAborted. After either failure, the caller must call abandon().
    [[nodiscard]] static bool open(const Set& set, const std::function<int(int index, ncclComm**)>& init,
                                   const Deadline& deadline);
    // Starts to supervise a handle that the program has created and may still use directly. Throws kNccl, or kInvalid
    // if the handle is already supervised.
    [[nodiscard]] static std::shared_ptr<SupervisedComm> adopt(const ddl_nccl_calls& calls, ncclComm* comm,
                                                               const std::string& label,
                                                               std::chrono::milliseconds timeout);
    [[nodiscard]] int device() const {
        return device_;
    }
    // Whether NCCL's initialisation got as far as waiting for other ranks.
    [[nodiscard]] bool has_handle() const;
    // Aborts the communicator and lets the watchdog thread free it. Does not block.
    void abandon() noexcept;
    // Throws Error with kAborted if the communicator has been aborted. `what` names the operation in the message.
    void refuse_aborted(const char* what) const;
    // If the communicator is aborted, makes its next use throw `error`. This is for a caller that cannot throw.
    void defer(const Error& error);

    // Records that the program has the raw handle, and may launch work on it without this class noticing.
    void expose();
    // Returns the handle, which the program owns from now on. Until take_back() or disown(), an abort interrupts the
    // communicator's calls but does not free it.
    [[nodiscard]] ncclComm* lend();
    void disown() noexcept;
    // Returns the supervisor that has lent the handle `comm` to the program, or null if there is none.
    [[nodiscard]] static std::shared_ptr<SupervisedComm> find_lent(ncclComm* comm);
    // Takes `comm` back from the program. Returns the supervisor that lent it, or a new one if it was not lent.
    [[nodiscard]] static std::shared_ptr<SupervisedComm> take_back(const ddl_nccl_calls& calls, ncclComm* comm);
    void close_within(std::chrono::milliseconds timeout, Wait wait = Wait::kToTheEnd);

    // Waits for aborted communicators to free their memory. The wait ends at `limit`, or earlier if `round` breaks. No
    // communicator is waited for beyond two seconds after its freeing was allowed.
    static void await_teardowns(const Deadline& limit, const ddlaunch::Round* round = nullptr);

    [[nodiscard]] ncclComm* get() override;
    void call(const char* what, int (*work)(const void*, ncclComm*), const void* context) override;
    void wait(int (*query)(void*), void* stream, std::chrono::milliseconds timeout) override;
    void check() override;
    void close() override;
    [[nodiscard]] ncclComm* release() override;
    void end(bool unwinding) noexcept override;
    void request_abort() noexcept override;
    void abort() noexcept override;
    [[nodiscard]] bool aborted() const override;

private:
    using Clock = Deadline::Clock;
    using Lock = std::unique_lock<std::mutex>;
    // In kDestroying, ncclCommDestroy is running. In kGone, the handle is destroyed or belongs to the program alone.
    enum class Stage { kOpening, kOpen, kDestroying, kGone };

    static void watch_exit();
    static void on_exit(int status);
    static void abort_round();
    static void abort_if_round_is_broken();

    // These functions run on the thread that uses the communicator.
    template <class Step>
    void guard(const Step& step, bool end_groups = false);
    template <class Step>
    void guard_check(const Step& step);
    void recover(const Error& error, bool end_groups);
    template <class Work>
    bool use(const char* what, bool timed, const Work& work);
    bool in_progress(const char* what);
    void start_step(const char* what, std::function<int()> step);
    bool finish_step(const char* what, const Deadline& deadline);
    bool leave_closing(Wait wait, const Deadline& deadline);
    void stop_watchdog(Lock& lock, Clock::time_point limit);

    // These functions run on the short-lived thread that initialises or closes the communicator.
    int until_ready(ncclComm* comm, int result);
    int finalize_and_destroy(ncclComm* comm);

    // These functions start the watchdog thread or run on it.
    void start_watchdog();
    void watch(Lock& lock);
    void tear_down(Lock& lock);

    // These functions must be called with the mutex held.
    [[nodiscard]] bool is_open() const;
    void require_open(const char* what) const;
    [[nodiscard]] Error aborted_error(const char* what) const;
    [[nodiscard]] Error overdue_error(const char* what) const;
    void mark_aborted(const std::string& cause = "", bool is_deliberate = false);
    void mark_aborted_on_request();
    static void note_if_all_idle();
    void abort_others(const std::string& failure);
    void allow_free();
    void await_interruption(Lock& lock);

    const ddl_nccl_calls calls_;
    const std::string label_;
    const int device_;
    const std::chrono::milliseconds timeout_;
    const bool aborts_in_two_steps_;
    const pid_t process_;

    ncclComm* comm_ = nullptr;  // NCCL sets this at the start of its initialisation, without holding our mutex
    Stage stage_ = Stage::kOpening;
    bool blocking_ = true;
    bool exposed_ = false;  // whether the program may have kept a copy of the raw handle
    bool lent_ = false;
    bool is_closing_ = false;
    bool in_round_ = false;
    std::weak_ptr<const void> round_;  // expires once the round that this communicator has joined can no longer break
    std::shared_ptr<const void> set_;  // a token that is shared by the communicators that were opened together
    std::thread::id user_;

    int calls_inside_ = 0;  // the number of NCCL calls that are using the handle now
    std::optional<Clock::time_point> call_deadline_;
    bool overdue_ = false;
    std::thread background_;
    std::optional<int> background_result_;
    // The deadline of a close that continues in the background. It is set only once the caller has stopped waiting.
    std::optional<Clock::time_point> closing_until_;
    bool failed_ = false;
    bool invalid_argument_ = false;

    std::optional<Clock::time_point> aborted_at_;
    std::string abort_cause_;
    std::optional<Error> deferred_;
    bool interrupted_ = false;
    std::optional<Clock::time_point> may_free_since_;
    bool watching_ = false;
    std::thread watchdog_;
};

}  // namespace ddl::worker::nccl
