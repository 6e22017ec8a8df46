// Controls the preloader, a Python process that imports a program's packages once and then forks the workers.
//
// If the user gives a list of modules, the preloader starts at once. In auto mode, the first round's workers start
// fresh (without the preloader) and record their imports, and the preloader starts in the background when those imports
// pause. A spare node gets the record from the coordinator. A round waits for an unfinished preloader only if the
// preloader expects to be ready sooner than fresh workers would be.
//
// run::Workers owns this object and uses it on the main thread only. Only the destructor waits for the process. Each
// forked worker has its own socket and does not run the program until it is told to, so either side can safely cancel a
// start by closing that socket. python/preload/server.py has the other side and describes the messages.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/log_level.hpp"
#include "net/timer.hpp"
#include "plan/launch_plan.hpp"
#include "run/children/children.hpp"
#include "run/preload/preload_folder.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {

class ImportRelay;

class Preloader {
public:
    struct Options {
        std::string nonce;
        std::string directory;  // The agent's directory for temporary files.
        std::optional<std::size_t> descriptor_limit;
        ImportRelay* relay = nullptr;  // Null for --dry-run, which never begins a round.
    };
    struct Request {
        int local_rank = 0;
        os::SpawnRequest spawn;
    };
    // Reports the result of preloading. `outcome` says what is loaded, or is "nothing: " followed by the reason.
    using Tell = std::function<void(LogLevel, const std::string& outcome)>;
    // Reports that a forked worker is about to exit, because a preloaded module differs from what the worker's own
    // import would have produced.
    using Differs = std::function<void(const std::string& why)>;
    // Receives the forked workers, in the order of the requests. They are children of this process. An entry without a
    // pid means that the worker was not forked.
    using Forked = std::function<void(std::vector<os::Child>)>;

    // Prepares the preloading, and starts the preloader if the user has listed modules. If the job cannot be preloaded,
    // `tell` gets the reason at once.
    Preloader(Children& children, const plan::LaunchPlan& plan, Options options, Tell tell, Differs differs);
    ~Preloader();
    Preloader(const Preloader&) = delete;
    Preloader& operator=(const Preloader&) = delete;

    // Begins a round, and returns whether its workers may be started with fork(). `keeps_workers` says that some of
    // this node's workers are still running from the last round. `may_fork` is false if the workers need a hook that
    // the preloader has not loaded.
    [[nodiscard]] bool begin_round(const wire::Assignment& round, bool keeps_workers, bool may_fork);
    // Asks the preloader to fork the workers; its imports need not have finished. The event loop calls `forked` once,
    // unless cancel() comes first. The descriptors in the requests must stay open until then.
    void fork(std::vector<Request> requests, Forked forked);
    void cancel();
    void read_news();  // Processes the workers' pending notifications now, without waiting for the event loop.
    // Returns the spawn request for a worker that starts without the preloader. If the worker is to record its imports
    // or to dump PyTorch's flight recorder, the request's environment is extended for that.
    [[nodiscard]] os::SpawnRequest observed(os::SpawnRequest request, int local_rank);

    // Returns the preloader's pid, or -1 if it is not running.
    [[nodiscard]] pid_t pid() const {
        return process_ ? process_->pid() : -1;
    }
    // Returns how long the preloader had spent on imports before the last call of fork().
    [[nodiscard]] Duration head_start() const {
        return head_start_;
    }

private:
    struct Fork {
        Request request;
        os::Fd socket;
        std::unique_ptr<net::Watch> watch;  // Watches `socket` until the fork has answered.
        pid_t pid = -1;
    };

    // Starts the preloader. After a failed attempt with a list of modules, `argument` is the number of imports that
    // succeeded (see Server in python/preload/server.py).
    void start(const std::string& argument = "");
    void stop();
    void say_outcome(const std::string& outcome, bool disappoints, bool is_final);
    void say_nothing(const std::string& why, bool is_final);
    void give_up(const std::string& why, bool is_final = true);
    void observe_anew();
    void yield_to_workers(bool yields) const;
    void on_news(char kind, const std::string& text);
    void on_record(const std::string& record);
    void on_pause();
    void import_record();
    void on_message();
    void on_importing(std::chrono::seconds longest_wait);
    void limit_list();
    void await_imports();
    void miss_round();
    void on_ready(const std::string& summary);
    void on_answer(Fork& fork);
    void ask_for_forks();
    void await_forks();
    void release_forks();

    Children& children_;
    ImportRelay* relay_;
    Tell tell_;
    Differs differs_;
    bool is_listed_;
    bool may_restart_;
    // Whether the workers run python/preload/recorder.py, which dumps PyTorch's flight recorder on request.
    bool dumps_;
    std::optional<PreloadFolder> folder_;  // Unset if this job is not preloaded.
    // Replaces folder_ if the job is not preloaded, but its workers need recorder.py.
    std::optional<PreloadFolder> recorder_folder_;
    os::SpawnRequest request_;
    std::unique_ptr<Child> process_;
    os::Fd socket_;
    std::unique_ptr<net::Watch> watch_;
    net::Timer import_limit_;
    net::Timer fork_limit_;
    net::Timer pause_;
    std::optional<int> group_rank_;  // Unset until this node's first round.
    bool is_only_node_ = false;      // The latest round has no other node.
    bool keeps_workers_ = false;     // Some workers of the previous round keep running in this round.
    bool has_missed_round_ = false;  // Some round had to start fresh workers because the preloader was not ready.
    bool importing_ = false;
    // The user's list of modules could not be preloaded, and a new preloader would fail too.
    bool is_list_refused_ = false;
    bool observing_ = false;  // Workers record their imports in this round.
    // A round may have failed because its workers were forks, so the rest of the job has fresh workers.
    bool is_distrusted_ = false;
    int starts_ = 0;  // How often the preloader has been started in this round.
    bool has_told_success_ = false;
    bool has_told_failure_ = false;
    int importing_workers_ = 0;
    std::uintmax_t record_size_ = 0;  // The size of the record of imports when the preloader was started.
    Instant began_{};
    // How long a round may wait for the running imports. 0 means that fresh workers would be quicker.
    std::chrono::seconds longest_wait_{};
    Duration import_time_{};
    Duration head_start_{};
    std::string why_no_more_;  // Why the previous preloader process could not import the rest of the user's list.
    std::vector<Fork> forks_;
    Forked forked_;
};

// For --dry-run: tries to preload the listed modules, blocks until the outcome is known, and returns it as text.
// Returns an empty string if the program is not Python.
[[nodiscard]] std::string try_preload(const plan::LaunchPlan& plan);

}  // namespace ddl::run
