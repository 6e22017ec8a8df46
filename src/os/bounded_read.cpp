#include "os/bounded_read.hpp"

#include <pthread.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <map>
#include <mutex>
#include <system_error>
#include <thread>

#include "os/procfs.hpp"

namespace ddl::os {
namespace {

struct Reading {
    std::function<void()> read;
    std::atomic<pid_t> thread = 0;
    std::atomic<bool> has_ended = false;
    std::mutex mutex;
    std::condition_variable ended;

    void run() {
        thread = static_cast<pid_t>(::syscall(SYS_gettid));
        read();
        const std::lock_guard lock(mutex);
        has_ended = true;
        ended.notify_one();
    }
};

// Starts the reading thread with all signals blocked. Returns false if no thread could be created.
bool start_reading(const std::shared_ptr<Reading>& reading) {
    sigset_t all;
    sigset_t before;
    ::sigfillset(&all);
    ::pthread_sigmask(SIG_SETMASK, &all, &before);
    bool has_started = true;
    try {
        std::thread([reading] { reading->run(); }).detach();
    } catch (const std::system_error&) {
        has_started = false;
    }
    ::pthread_sigmask(SIG_SETMASK, &before, nullptr);
    return has_started;
}

}  // namespace

bool run_bounded(pid_t pid, std::function<void()> read) {
    constexpr auto kLookPause = std::chrono::milliseconds(5);
    // This caps the whole wait, because a thread on a contended lock wakes up often, and so never looks stuck.
    constexpr int kMaxLooks = 400;
    thread_local std::map<pid_t, std::shared_ptr<Reading>> blocked;
    std::erase_if(blocked, [](const auto& entry) { return entry.second->has_ended.load(); });
    if (blocked.contains(pid)) {
        return false;
    }
    const auto reading = std::make_shared<Reading>();
    reading->read = std::move(read);
    if (!start_reading(reading)) {
        reading->read();
        return true;
    }
    const int max_asleep = blocked.empty() ? 20 : 2;
    std::unique_lock lock(reading->mutex);
    ThreadActivity before;
    for (int looks = 0, asleep = 0; looks < kMaxLooks && asleep < max_asleep; ++looks) {
        if (reading->ended.wait_for(lock, kLookPause, [&reading] { return reading->has_ended.load(); })) {
            return true;
        }
        const ThreadActivity now = read_activity(reading->thread).value_or(ThreadActivity());
        asleep = (now.state == 'S' || now.state == 'D') && now.sleeps == before.sleeps ? asleep + 1 : 0;
        before = now;
    }
    blocked.emplace(pid, reading);
    return false;
}

}  // namespace ddl::os
