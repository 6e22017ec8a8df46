// Keeps a program alive until its last snapshot when a scheduler signals the workers as well as their agent.
//
// While a Snapshots object runs, the library catches SIGTERM, SIGUSR1 and SIGUSR2, unless the program handles, ignores
// or blocks them. A handler that the program installs later replaces the library's.
//
//  - SIGTERM still ends the process, but later: when the agent ends its workers, or after one second if the agent has
//    had no signal of its own.
//  - SIGUSR1 and SIGUSR2 do nothing here. The agent answers them with a snapshot.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <thread>

namespace ddl::state {

class DeferredSignals {
public:
    // Returns the instance that all engines of this process share. When its last owner releases it, the signals get
    // their default action back.
    [[nodiscard]] static std::shared_ptr<DeferredSignals> share();

    // Returns how many signals the library has caught. If a system call was interrupted and this count has changed, the
    // cause was a deferred signal.
    [[nodiscard]] static std::uint32_t count() noexcept;

    DeferredSignals();
    DeferredSignals(const DeferredSignals&) = delete;
    DeferredSignals& operator=(const DeferredSignals&) = delete;
    ~DeferredSignals();

private:
    void watch();

    std::mutex mutex_;
    std::condition_variable closing_changed_;
    bool is_closing_ = false;
    std::thread thread_;
};

}  // namespace ddl::state
