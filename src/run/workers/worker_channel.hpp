// Where workers that link the library talk to their agent: a Unix socket with a path, and one with the same
// text as its abstract name.
//
// Owned by Driver. Turns what workers say into core's events and tells them what core decides. A connection of
// another user than root, of another round or with damaged messages is closed; a worker that never calls is served just
// as well without. A worker whose library this release cannot serve is reported to core, which ends the job.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/result.hpp"
#include "core/agent/agent.hpp"
#include "core/agent/raised_errors.hpp"
#include "net/loop.hpp"
#include "net/timer.hpp"
#include "os/fd.hpp"
#include "wire/job_status.hpp"
#include "wire/part_request.hpp"
#include "wire/progress_page.hpp"
#include "wire/worker_message.hpp"

namespace ddl::run {

struct SharedPage {
    int local_rank = 0;
    int pid = 0;
    wire::ProgressPage* page = nullptr;
};

struct StepSpan {
    std::optional<std::int64_t> first;
    std::optional<std::int64_t> last;
};

// An exception has ended the main thread of a Python process.
struct UncaughtError {
    Instant at{};
    std::string text;
};

class WorkerChannel {
public:
    using Sink = std::function<void(core::AgentEvent)>;

    WorkerChannel(net::Loop& loop, Sink sink);
    ~WorkerChannel();

    // Error: the socket cannot be made.
    [[nodiscard]] Result<void> open(const std::string& path);
    // Also listens at this abstract name, for the workers of other Slurm tasks, whose snapshots this agent keeps.
    [[nodiscard]] Result<void> open_for_other_tasks(const std::string& name);
    // Listens at the path again if it was removed: then true.
    [[nodiscard]] Result<bool> restore_path();
    void close();                                    // nobody can call any more
    [[nodiscard]] const std::string& path() const {  // empty: not open
        return path_;
    }

    // Hellos are taken for that round, whose local rank 0 has this rank.
    void begin_round(std::uint64_t generation, int base_rank, int workers);
    // The agent has had a stop signal. Workers that have had one too may go on until stop_round().
    void await_last_snapshot();
    void stop_round();
    // The same before these workers are sent RoundBroken.
    void break_round(const std::vector<int>& local_ranks);
    // Adds what the worker had said of the error that it has ended of.
    void on_worker_ended(core::WorkerEnded& ended);
    // What that process has reported. The report ends with its connection, so at its exit or exec.
    [[nodiscard]] std::optional<UncaughtError> uncaught_error(int pid) const;
    // The memory that this worker shares with its agent; null: it has none (yet, or any more). Good until the next
    // event.
    [[nodiscard]] wire::ProgressPage* page(int local_rank) const;
    // Of all; a worker's helpers may have their own.
    [[nodiscard]] std::vector<SharedPage> pages() const;
    [[nodiscard]] StepSpan steps() const;  // that workers have asked about in this round, ended ones included
    // The newest that workers have told of. That of ended workers counts until their successors make steps without it.
    [[nodiscard]] std::optional<wire::SnapshotStatus> snapshot() const;
    void when_page_or_limit_comes(std::function<void()> came) {
        page_or_limit_came_ = std::move(came);
    }
    void when_stack_comes(std::function<void(int local_rank, const wire::StackTaken&)> came) {
        stack_came_.push_back(std::move(came));
    }
    // Takes a connection that opens as a session, with the bytes behind the magic: `ddlaunch status` and its relatives.
    void when_asked(std::function<void(os::Fd, std::string_view)> asked) {
        asked_ = std::move(asked);
    }
    // Answers a request of wire/job_note.hpp, which it is given without its magic.
    void when_noted(std::function<std::string(std::string_view)> noted) {
        noted_ = std::move(noted);
    }
    // Answers a request of the current round about snapshots, on the given connection.
    void when_asked_for_parts(std::function<void(int, const wire::PartRequest&, os::Fd)> asked) {
        asked_for_parts_ = std::move(asked);
    }
    // Does nothing when that worker has no connection; one that does not read is closed.
    void tell(int local_rank, const wire::WorkerMessage& message);

private:
    struct Worker;

    struct Snapshot {
        std::uint64_t taken_at = 0;  // as in wire::SnapshotNews
        std::uint64_t step = 0;
    };
    struct Listener {
        os::Fd fd;
        std::unique_ptr<net::Watch> watch;
    };

    [[nodiscard]] Result<void> listen(const std::string& name, std::optional<Listener>& listener);
    void arrived(int listener);
    void readable(int fd);
    [[nodiscard]] bool take_request(int fd, std::string_view bytes, os::Fd& passed);
    void send_answer(int fd, std::string_view rest);
    void answer_part_request(int fd, const wire::PartRequest& request, os::Fd passed);
    void refuse_library(Worker& worker, std::string_view release);
    static void take_memory(Worker& worker, os::Fd descriptor);
    void heard(Worker& worker, const wire::WorkerMessage& message);
    void hello(Worker& worker, const wire::WorkerHello& hello);
    [[nodiscard]] Snapshot newest_snapshot() const;
    void answer_raised();
    void set_stop_phase(wire::StopPhase phase);
    void drop(int fd);

    net::Loop& loop_;
    Sink sink_;
    core::RaisedErrors raised_;
    net::Timer raised_timer_;
    std::vector<std::function<void(int, const wire::StackTaken&)>> stack_came_;
    std::function<void(os::Fd, std::string_view)> asked_;
    std::function<std::string(std::string_view)> noted_;
    std::function<void(int, const wire::PartRequest&, os::Fd)> asked_for_parts_;
    std::function<void()> page_or_limit_came_;
    StepSpan steps_of_ended_;
    Snapshot snapshot_of_ended_;
    std::string path_;
    std::optional<Listener> at_path_;
    std::optional<Listener> at_abstract_name_;
    std::optional<Listener> for_other_tasks_;
    std::map<int, std::unique_ptr<Worker>> workers_;  // by descriptor
    std::uint64_t generation_ = 0;
    int base_rank_ = 0;
    int count_ = 0;
    wire::StopPhase stop_phase_ = wire::StopPhase::kRunning;
};

}  // namespace ddl::run
