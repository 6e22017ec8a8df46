#include "os/guard.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstring>
#include <new>
#include <thread>
#include <vector>

#include "os/cgroup.hpp"
#include "os/clock.hpp"
#include "os/family.hpp"
#include "os/helper_process.hpp"
#include "os/kernel.hpp"
#include "os/leftovers.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

using namespace std::chrono_literals;

constexpr auto kFirstPause = 1ms;
constexpr auto kLongestPause = 500ms;
constexpr auto kPatience = 600s;  // with members that even SIGKILL does not end; nothing is left to try then

struct Session {
    pid_t leader;
    std::uint64_t noted_at;  // ticks since boot: whoever starts later with the same number is somebody else
};

std::uint64_t ticks_since_boot() {
    static const auto kPerSecond = static_cast<std::uint64_t>(::sysconf(_SC_CLK_TCK));
    const auto tick = std::chrono::nanoseconds(std::chrono::seconds(1)) / kPerSecond;
    return static_cast<std::uint64_t>(now().time_since_epoch() / tick);
}

void become_background_process() {
    ::setsid();
    ::prctl(PR_SET_NAME, "ddl-guard");
    if (::chdir("/") != 0) {
        // Only a courtesy to whoever wants to unmount the directory we were started in.
    }
}

// A read that fails is no sign of the agent's end as long as it is there.
void wait_for_the_end_of(pid_t agent, const Fd& pipe) {
    char nothing = 0;
    for (ssize_t count = -1; count != 0 && ::getppid() == agent;) {
        count = ::read(pipe.get(), &nothing, 1);
        if (count < 0) {
            std::this_thread::sleep_for(kFirstPause);
        }
    }
}

std::vector<pid_t> still_the_same(const std::vector<Session>& sessions) {
    std::vector<pid_t> leaders;
    for (const Session& session : sessions) {
        const auto leader = read_process(session.leader);
        if (!leader || leader->start_ticks <= session.noted_at) {
            leaders.push_back(session.leader);
        }
    }
    return leaders;
}

void empty_families(const std::string& nonce, const std::vector<Session>& sessions) {
    FamilyQuery query;
    query.nonce = nonce;
    query.adopted_strangers = false;
    const auto give_up_at = std::chrono::steady_clock::now() + kPatience;
    std::chrono::milliseconds pause = kFirstPause;
    for (int empty_sweeps = 0; empty_sweeps < 2 && std::chrono::steady_clock::now() < give_up_at;) {
        query.sessions = still_the_same(sessions);
        empty_sweeps = sweep(query, SIGKILL).empty() ? empty_sweeps + 1 : 0;
        if (empty_sweeps < 2) {
            std::this_thread::sleep_for(pause);
            pause = std::min<std::chrono::milliseconds>(2 * pause, kLongestPause);
        }
    }
}

}  // namespace

// Written by the agent; read by the guard when the agent is gone.
struct Guard::Notes {
    static constexpr std::size_t kMost = 1000;  // the latest; the sessions of former rounds are empty

    std::atomic<bool> dismissed;
    std::atomic<std::size_t> count;  // of all that were ever noted
    std::array<Session, kMost> sessions;
};

[[noreturn]] void Guard::watch(Fd pipe, pid_t agent, const Estate& estate, const Notes& notes) {
    become_background_process();
    wait_for_the_end_of(agent, keep_only(std::move(pipe)));
    if (!notes.dismissed) {
        const std::size_t count = std::min(notes.count.load(), Notes::kMost);
        kill_cgroup(estate.cgroup);
        empty_families(estate.nonce, {notes.sessions.begin(), notes.sessions.begin() + count});
        remove_cgroup(estate.cgroup);
        remove_private_directory(estate.directory);
        remove_mpi_directory(mpi_directory_of(estate.socket));
        remove_socket(estate.socket);
    }
    ::_exit(0);
}

Result<Guard> Guard::start(const Estate& estate) {
    std::array<int, 2> ends{};
    void* const shared = ::mmap(nullptr, sizeof(Notes), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED || ::pipe2(ends.data(), O_CLOEXEC) != 0) {
        return fail(std::string("cannot create a pipe to the guard process: ") + std::strerror(errno));
    }
    SharedNotes notes(new (shared) Notes, [](Notes* all) { ::munmap(all, sizeof(Notes)); });
    Fd read_end(ends[0]);
    Fd write_end(ends[1]);
    const pid_t agent = ::getpid();
    const pid_t pid = fork_helper();
    const int error = errno;
    if (pid == 0) {
        write_end.reset();
        watch(std::move(read_end), agent, estate, *notes);
    }
    if (pid < 0) {
        return fail(std::string("cannot start the guard process: ") + std::strerror(error));
    }
    return Guard(pid, watch_child(pid), std::move(write_end), std::move(notes));
}

void Guard::note_session(pid_t session) {
    if (session != ::getsid(0)) {  // the agent's own session holds more than workers
        const std::size_t count = notes_->count;
        notes_->sessions[count % Notes::kMost] = {session, ticks_since_boot()};
        notes_->count = count + 1;
    }
}

void Guard::let_go() {
    if (pipe_) {
        notes_->dismissed = true;
        pipe_.reset();
    }
}

void Guard::dismiss() {
    if (!pidfd_) {
        return;
    }
    let_go();
    await_helper(pid_, pidfd_, OnTimeout::kKill);
    pidfd_.reset();
}

}  // namespace ddl::os
