// The agent's end of the preloader: a Python process that imports heavy packages once and forks the workers.
//
// Owned by run::Workers; main thread only. Nothing but the destructor waits for the process. Each fork has a socket of
// its own and does not run the program before it is told to, so a closed socket safely calls a start off, from either
// side. The other end, and the messages, are in python/server.py.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/loop.hpp"
#include "net/timer.hpp"
#include "os/process.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::run {

struct PreloadNews {
    std::string modules;  // that are loaded; empty: workers start as usual
    std::string why;      // no more are; may be empty

    [[nodiscard]] std::string text() const;
};

class Preloader {
public:
    using Tell = std::function<void(const PreloadNews&)>;
    // In the order of the requests. They are children of this process; one without a pid was not started.
    using Forked = std::function<void(std::vector<os::Child>)>;

    // Starts the process, or tells at once why not.
    Preloader(net::Loop& loop, const plan::LaunchPlan& plan, const std::string& nonce,
              std::optional<std::size_t> descriptor_limit, Tell tell);
    ~Preloader();

    // Whether fork() may be called. A process that was lost after its imports is replaced.
    [[nodiscard]] bool begin_round();
    // May be called while the imports run. `forked` is called once, from the loop, unless cancel() comes first.
    // The descriptors of the requests must stay open until then.
    void fork(std::vector<os::SpawnRequest> requests, Forked forked);
    void cancel();

    [[nodiscard]] pid_t pid() const {  // -1: there is no process
        return process_.pid;
    }
    [[nodiscard]] Duration head_start() const {  // how long the imports had run before the last fork()
        return head_start_;
    }

private:
    struct Fork {
        os::SpawnRequest request;
        os::Fd socket;
        std::unique_ptr<net::Watch> watch;  // until it has answered
        pid_t pid = -1;
    };

    void start(const std::string& most = "");  // of the imports; empty: all
    void stop();
    void give_up(const std::string& why);
    void on_message();
    void on_answer(Fork& fork);
    void ask_for_forks();
    void await_forks();
    void release_forks();

    net::Loop& loop_;
    Tell tell_;
    os::SpawnRequest request_;
    os::Child process_;
    os::Fd socket_;
    std::unique_ptr<net::Watch> watch_;
    net::Timer import_limit_;
    net::Timer fork_limit_;
    bool imported_ = false;
    Instant began_{};
    Duration import_time_{};
    Duration head_start_{};
    std::string why_no_more_;  // of the process before this one
    std::vector<Fork> forks_;
    Forked forked_;
};

// For --dry-run: runs the imports, and blocks until it is known what comes of them. Empty if Python is not used.
[[nodiscard]] std::string try_preload(const plan::LaunchPlan& plan);

}  // namespace ddl::run
