// Starts, watches and reaps the children of this process: workers, helpers and commands.
//
// The agent has one, on its main thread, to which parent-death signals are bound. It also knows the children that the
// process had before its exec, such as the tee of `exec > >(tee log)`, and never signals them. Every other child is an
// orphan that came to the agent as subreaper. Only the waits of Child and the destructor block.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "net/loop.hpp"
#include "os/process.hpp"

namespace ddl::run {

class Children;

// Runs from the loop, after the child was reaped. It may destroy the Child.
using OnExit = std::function<void(os::ExitStatus)>;

// Destroying it kills the process, which is then reaped without a callback.
class Child {
public:
    Child(Children& owner, pid_t pid, OnExit on_exit) : owner_(owner), pid_(pid), on_exit_(std::move(on_exit)) {
    }
    Child(const Child&) = delete;
    Child& operator=(const Child&) = delete;
    ~Child();

    [[nodiscard]] pid_t pid() const {
        return pid_;
    }
    [[nodiscard]] int exit_fd() const;  // readable once it has ended; -1 once it is reaped
    void kill(int signal) const;        // unless it is reaped
    // Blocks until it is reaped, or for `limit`. OnExit is not called.
    std::optional<os::ExitStatus> wait(Duration limit);
    // The same, but then forgets the process and returns false. It is neither killed nor waited for again.
    bool wait_or_abandon(Duration limit);

private:
    friend class Children;

    Children& owner_;
    pid_t pid_;
    OnExit on_exit_;
    std::optional<os::ExitStatus> status_;
};

struct Helper {
    std::unique_ptr<Child> process;
    os::Fd socket;  // SOCK_SEQPACKET
};

class Children {
public:
    explicit Children(net::Loop& loop);
    Children(const Children&) = delete;
    Children& operator=(const Children&) = delete;
    ~Children();  // after every Child; waits up to a second for those that were killed

    [[nodiscard]] net::Loop& loop() const {
        return loop_;
    }

    [[nodiscard]] Expected<std::unique_ptr<Child>, os::SpawnFailure> spawn(const os::SpawnRequest& request,
                                                                           OnExit on_exit = nullptr);
    // Runs `body` in a copy of this process, so it must need no lock that another thread may hold. The copy has all
    // signals blocked, /dev/null as its streams, and no other descriptor than its end of the socket and those in
    // `kept`, which it finds from kFirstKept on.
    [[nodiscard]] Result<Helper> fork(const char* name, const std::function<void(os::Fd)>& body,
                                      OnExit on_exit = nullptr, const std::vector<int>& kept = {});
    static constexpr int kFirstKept = 4;
    // For a child that the preloader has made.
    [[nodiscard]] std::unique_ptr<Child> adopt(os::Child process, OnExit on_exit);

    // For SIGCHLD: reaps whatever has ended.
    void reap_ended();
    // Reaps only orphans, and returns how many are alive.
    [[nodiscard]] int reap_orphans() const;
    // All children but orphans.
    [[nodiscard]] std::vector<pid_t> known() const;
    // Whether orphans can come from elsewhere: from an inherited child, or from anywhere in a container whose init this
    // process is. Its own descendants are marked then.
    [[nodiscard]] bool may_get_foreign_orphans() const {
        return may_get_foreign_orphans_;
    }

private:
    friend class Child;
    struct Entry {
        Child* handle = nullptr;  // null: it was destroyed
        os::Fd pidfd;
        std::unique_ptr<net::Watch> watch;
    };

    Child* reap(pid_t pid);  // its handle, if it has one and has ended
    void on_ended(pid_t pid);
    void wait(pid_t pid, Instant deadline);

    net::Loop& loop_;
    std::map<pid_t, Entry> running_;
    std::vector<pid_t> inherited_;
    bool may_get_foreign_orphans_;
};

}  // namespace ddl::run
