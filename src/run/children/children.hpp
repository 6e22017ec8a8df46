// Starts, watches and reaps the children of this process: workers, helpers and commands.
//
// The agent has one Children object and uses it on the main thread, because a parent-death signal is tied to the thread
// that forked. The object also knows the children that the process had before its exec, such as the tee of `exec >
// >(tee log)`, and never signals them. Every other child is an orphan that was reparented to the agent, which is a
// subreaper. Only Child's wait functions and ~Children() block.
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

// The event loop calls this callback after the child has been reaped. The callback may destroy the Child.
using OnExit = std::function<void(os::ExitStatus)>;

// A handle for a child process. Destroying the handle kills the process, which is then reaped without a callback.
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
    // Returns a pidfd that becomes readable when the process ends, or -1 once the process has been reaped.
    [[nodiscard]] int exit_fd() const;
    void kill(int signal) const;  // Does nothing if the process has already been reaped.
    // Blocks until the process is reaped, but at most for `limit`. Returns nullopt on timeout. OnExit is not called.
    std::optional<os::ExitStatus> wait(Duration limit);
    // Waits like wait(), and returns whether the process ended in time. On timeout the process is abandoned: it is
    // neither killed nor waited for again.
    bool wait_or_abandon(Duration limit);
    // Has `look` called just before OnExit, while /proc still shows the process as a zombie.
    void before_reaping(std::function<void()> look) {
        before_reaping_ = std::move(look);
    }

private:
    friend class Children;

    Children& owner_;
    pid_t pid_;
    OnExit on_exit_;
    std::function<void()> before_reaping_;
    std::optional<os::ExitStatus> status_;
};

struct Helper {
    std::unique_ptr<Child> process;
    os::Fd socket;  // The parent's end of a SOCK_SEQPACKET socket pair to the helper.
};

class Children {
public:
    explicit Children(net::Loop& loop);
    Children(const Children&) = delete;
    Children& operator=(const Children&) = delete;
    ~Children();  // Waits up to a second for killed processes to end. Every Child must have been destroyed before.

    [[nodiscard]] net::Loop& loop() const {
        return loop_;
    }

    [[nodiscard]] std::expected<std::unique_ptr<Child>, os::SpawnFailure> spawn(const os::SpawnRequest& request,
                                                                                OnExit on_exit = nullptr);
    // Forks and runs `body` in the child, so `body` must not need a lock that another thread may hold. The child has
    // all signals blocked and /dev/null as its standard streams. Its only other descriptors are its end of the socket
    // and those in `kept`, which are renumbered to kFirstKept, kFirstKept + 1, and so on.
    [[nodiscard]] Result<Helper> fork(const char* name, const std::function<void(os::Fd)>& body,
                                      OnExit on_exit = nullptr, const std::vector<int>& kept = {});
    static constexpr int kFirstKept = 4;
    // Starts watching a child that was created elsewhere, such as a worker that the preloader has forked.
    [[nodiscard]] std::unique_ptr<Child> adopt(os::Child process, OnExit on_exit);

    // Reaps all children that have ended. Call this on SIGCHLD.
    void reap_ended();
    // Reaps only orphans, and returns how many are alive.
    [[nodiscard]] int reap_orphans() const;
    // Returns the pids of the children that were started, adopted or inherited. Orphans are not included.
    [[nodiscard]] std::vector<pid_t> known() const;
    // Whether this process may receive orphans that do not come from the job. That happens if it has inherited a child,
    // or is the init process of a container. In that case it marks its own descendants, to tell them apart.
    [[nodiscard]] bool may_get_foreign_orphans() const {
        return may_get_foreign_orphans_;
    }

private:
    friend class Child;
    struct Entry {
        Child* handle = nullptr;  // Null if the Child object has been destroyed.
        os::Fd pidfd;
        std::unique_ptr<net::Watch> watch;
    };

    // Reaps the process if it has ended. Returns its handle, or null if it still runs or has no handle.
    Child* reap(pid_t pid);
    void on_ended(pid_t pid);
    void wait(pid_t pid, Instant deadline);

    net::Loop& loop_;
    std::map<pid_t, Entry> running_;
    std::vector<pid_t> inherited_;
    bool may_get_foreign_orphans_;
};

}  // namespace ddl::run
