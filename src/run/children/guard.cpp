#include "run/children/guard.hpp"

#include <sys/mman.h>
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
#include "os/leftovers.hpp"
#include "os/ports.hpp"
#include "os/procfs.hpp"
#include "os/unix_socket.hpp"

namespace ddl::run {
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
    return static_cast<std::uint64_t>(os::now().time_since_epoch() / tick);
}

void become_background_process() {
    ::setsid();
    if (::chdir("/") != 0) {
        // Only a courtesy to whoever wants to unmount the directory we were started in.
    }
}

// A read that fails is no sign of the agent's end as long as it is there.
void wait_for_the_end_of(pid_t agent, const os::Fd& socket) {
    char nothing = 0;
    for (ssize_t count = -1; count != 0 && ::getppid() == agent;) {
        count = ::read(socket.get(), &nothing, 1);
        if (count < 0) {
            std::this_thread::sleep_for(kFirstPause);
        }
    }
}

std::vector<pid_t> still_the_same(const std::vector<Session>& sessions) {
    std::vector<pid_t> leaders;
    for (const Session& session : sessions) {
        const auto leader = os::read_process(session.leader);
        if (!leader || leader->start_ticks <= session.noted_at) {
            leaders.push_back(session.leader);
        }
    }
    return leaders;
}

void empty_families(const std::string& nonce, const std::vector<Session>& sessions) {
    os::FamilyQuery query;
    query.nonce = nonce;
    query.adopted_strangers = false;
    const auto give_up_at = std::chrono::steady_clock::now() + kPatience;
    std::chrono::milliseconds pause = kFirstPause;
    for (int empty_sweeps = 0; empty_sweeps < 2 && std::chrono::steady_clock::now() < give_up_at;) {
        query.sessions = still_the_same(sessions);
        empty_sweeps = os::sweep(query, SIGKILL).empty() ? empty_sweeps + 1 : 0;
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

void Guard::watch(const os::Fd& socket, pid_t agent) const {
    become_background_process();
    wait_for_the_end_of(agent, socket);
    if (!notes_->dismissed) {
        const std::size_t count = std::min(notes_->count.load(), Notes::kMost);
        os::kill_cgroup(cleanup_.cgroup);
        empty_families(cleanup_.nonce, {notes_->sessions.begin(), notes_->sessions.begin() + count});
        os::remove_cgroup(cleanup_.cgroup);
        os::remove_private_directory(cleanup_.directory);
        os::remove_mpi_directory(os::mpi_directory_of(cleanup_.socket));
        os::remove_private_directory(os::staging_directory_of(cleanup_.socket));
        os::remove_unused_port_locks();
        os::remove_socket(cleanup_.socket);
    }
}

Result<std::unique_ptr<Guard>> Guard::start(Children& children, CleanupList cleanup) {
    void* const shared = ::mmap(nullptr, sizeof(Notes), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (shared == MAP_FAILED) {
        return fail(std::string("cannot share memory with the guard process: ") + std::strerror(errno));
    }
    auto guard = std::make_unique<Guard>(children, std::move(cleanup));
    guard->notes_.reset(new (shared) Notes, [](Notes* all) { ::munmap(all, sizeof(Notes)); });
    if (const Result<void> forked = guard->fork(); !forked) {
        return unexpected(forked.error());
    }
    return guard;
}

Result<void> Guard::fork() {
    Result<Helper> helper = children_.fork(
        "ddl-guard", [this, agent = ::getpid()](const os::Fd& socket) { watch(socket, agent); },
        [this](os::ExitStatus /*status*/) { replace(); });
    if (!helper) {
        return fail("cannot start the guard process: " + helper.error().message);
    }
    helper_ = std::move(*helper);
    return {};
}

void Guard::replace() {
    constexpr int kMaxKilled = 20;  // whoever kills that many will kill the next one, too
    const Result<void> forked = ++killed_ <= kMaxKilled ? fork() : fail("too many were killed");
    warn_(forked ? "the cleanup process (ddl-guard) was killed; a new one was started"
                 : "the cleanup process (ddl-guard) was killed and will not be restarted (" + forked.error().message +
                       "): if this agent is killed too, its workers' child processes may keep running");
}

void Guard::note_session(pid_t session) {
    if (session != ::getsid(0)) {  // the agent's own session holds more than workers
        const std::size_t count = notes_->count;
        notes_->sessions[count % Notes::kMost] = {session, ticks_since_boot()};
        notes_->count = count + 1;
    }
}

void Guard::let_go() {
    notes_->dismissed = true;
    helper_.socket.reset();
}

Guard::~Guard() {
    if (helper_.process) {
        let_go();
        helper_.process->wait(1s);
    }
}

}  // namespace ddl::run
