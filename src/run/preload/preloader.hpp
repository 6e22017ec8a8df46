// The agent's end of the preloader: a Python process that imports a program's packages once and forks the workers.
//
// With a list, the process starts at once. With auto the first round's workers start fresh and record their imports,
// and the process starts in the background when those pause. A spare gets the record from the job. A round
// waits for unfinished imports only if the process expects to be ready before fresh workers would.
//
// Owned by run::Workers; main thread only. Nothing but the destructor waits for the process. Each fork has a socket of
// its own and does not run the program before it is told to, so a closed socket safely calls a start off, from either
// side. The other end, and the messages, are in python/preload/server.py.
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
        std::string directory;  // the agent's, for temporary files
        std::optional<std::size_t> descriptor_limit;
        ImportRelay* relay = nullptr;  // null: for --dry-run, without any round
    };
    struct Request {
        int local_rank = 0;
        os::SpawnRequest spawn;
    };
    // `outcome`: what is loaded, or "nothing: " and why.
    using Tell = std::function<void(LogLevel, const std::string& outcome)>;
    // A fork is about to end, because a fresh worker would have imported a module otherwise.
    using Differs = std::function<void(const std::string& why)>;
    // In the order of the requests. They are children of this process; one without a pid was not started.
    using Forked = std::function<void(std::vector<os::Child>)>;

    // Starts the process, or tells at once why not.
    Preloader(Children& children, const plan::LaunchPlan& plan, Options options, Tell tell, Differs differs);
    ~Preloader();
    Preloader(const Preloader&) = delete;
    Preloader& operator=(const Preloader&) = delete;

    // Whether fork() may be called. `keeps_workers`: some of this node's workers live on from the last round.
    [[nodiscard]] bool begin_round(const wire::Assignment& round, bool keeps_workers);
    // May be called while the imports run. `forked` is called once, from the loop, unless cancel() comes first.
    // The descriptors of the requests must stay open until then.
    void fork(std::vector<Request> requests, Forked forked);
    void cancel();
    void read_news();  // of the workers, at once
    // For a worker that starts as usual: the same request, or one that makes it write the record.
    [[nodiscard]] os::SpawnRequest observed(os::SpawnRequest request, int local_rank);

    [[nodiscard]] pid_t pid() const {  // -1: there is no process
        return process_ ? process_->pid() : -1;
    }
    [[nodiscard]] Duration head_start() const {  // how long the imports had run before the last fork()
        return head_start_;
    }

private:
    struct Fork {
        Request request;
        os::Fd socket;
        std::unique_ptr<net::Watch> watch;  // until it has answered
        pid_t pid = -1;
    };

    void start(const std::string& argument = "");  // see Server in python/preload/server.py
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
    bool dumps_;                                    // python/preload/recorder.py runs in the workers
    std::optional<PreloadFolder> folder_;           // none: this job is not preloaded
    std::optional<PreloadFolder> recorder_folder_;  // instead, if only that is needed
    os::SpawnRequest request_;
    std::unique_ptr<Child> process_;
    os::Fd socket_;
    std::unique_ptr<net::Watch> watch_;
    net::Timer import_limit_;
    net::Timer fork_limit_;
    net::Timer pause_;
    std::optional<int> group_rank_;  // unset: this node has had no round
    bool is_only_node_ = false;      // the last round had no other node
    bool keeps_workers_ = false;     // in this round
    bool has_missed_round_ = false;  // a round has started fresh because the process was not ready
    bool importing_ = false;
    bool is_list_refused_ = false;  // another process would fare no better
    bool observing_ = false;        // in this round
    bool has_differed_ = false;     // likewise
    int starts_ = 0;                // likewise
    bool has_told_success_ = false;
    bool has_told_failure_ = false;
    int importing_workers_ = 0;
    std::uintmax_t record_size_ = 0;  // when the process was started
    Instant began_{};
    std::chrono::seconds longest_wait_{};  // of a round for the present imports; 0: fresh workers are quicker
    Duration import_time_{};
    Duration head_start_{};
    std::string why_no_more_;  // of the process before this one
    std::vector<Fork> forks_;
    Forked forked_;
};

// For --dry-run: imports a list, and blocks until it is known what comes of it. Empty if Python is not used.
[[nodiscard]] std::string try_preload(const plan::LaunchPlan& plan);

}  // namespace ddl::run
