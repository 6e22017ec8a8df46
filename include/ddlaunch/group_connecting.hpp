// Connects the ranks of a meeting with a library that cannot be interrupted while it connects. Included by gloo.hpp and
// c10d.hpp; programs have no use for it.
//
// The library connects in a thread of its own, and the caller leaves when the deadline passes or the store is
// interrupted. The thread is then left to the library's own timeout. Closing Gloo's pairs to wake it would be worse:
// that resets connections, and a peer that accepts a reset connection terminates.
#pragma once

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

#include <ddlaunch/group_meeting.hpp>
#include <ddlaunch/route.hpp>

namespace ddlaunch::detail {

// Gloo writes to peers that may be dead, with writev(). A handler of the program stays.
inline void survive_broken_pipes() {
    struct sigaction action {};
    if (::sigaction(SIGPIPE, nullptr, &action) == 0 && action.sa_handler == SIG_DFL) {
        std::signal(SIGPIPE, SIG_IGN);
    }
}

inline std::string address_key(int rank) {
    return "address/" + std::to_string(rank);
}

// Where this rank listens, unless an address is `given`. On the host of the store its name may mean a loopback address
// (Debian's 127.0.1.1), which is of no use to other nodes; then the route to the first rank that has a real one
// decides.
inline std::string listen_address(const World& world, Meeting& meeting, const std::string& given) {
    if (given.empty() && world.master_addr.empty()) {
        return "127.0.0.1";
    }
    std::string own = given.empty() ? local_address_towards(world.master_addr, world.master_port) : given;
    if (world.nodes == 1) {
        return own;
    }
    meeting.space().set(address_key(world.rank), own, meeting.timeout());
    if (!given.empty() || !is_loopback_address(own)) {
        return own;
    }
    for (const int rank : meeting.group().members) {
        const std::string other = meeting.space().get(address_key(rank), meeting.timeout());
        if (!is_loopback_address(other)) {
            return local_address_towards(other, world.master_port);
        }
    }
    return own;
}

// A call in another thread, which goes on if this object ends first.
class BackgroundCall {
public:
    explicit BackgroundCall(std::function<void()> call)
        : thread_([outcome = outcome_, work = std::move(call)] {
              try {
                  work();
              } catch (...) {
                  outcome->error = std::current_exception();
              }
              const std::lock_guard<std::mutex> lock(outcome->mutex);
              outcome->done = true;
              outcome->changed.notify_one();
          }) {
    }
    ~BackgroundCall() {
        if (thread_.joinable()) {
            thread_.detach();
        }
    }

    // Throws what the call has thrown. Not to be called again once the call has ended.
    bool ends_within(std::chrono::milliseconds time) {
        std::unique_lock<std::mutex> lock(outcome_->mutex);
        if (!outcome_->changed.wait_for(lock, time, [this] { return outcome_->done; })) {
            return false;
        }
        thread_.join();
        if (outcome_->error) {
            std::rethrow_exception(outcome_->error);
        }
        return true;
    }

private:
    struct Outcome {
        std::mutex mutex;
        std::condition_variable changed;
        bool done = false;
        std::exception_ptr error;
    };

    std::shared_ptr<Outcome> outcome_ = std::make_shared<Outcome>();
    std::thread thread_;
};

// Returns when `connect` has returned in all ranks, so that none breaks a slower one's connecting by ending early.
// `connect` must own all that it uses. Throws what it throws, or StoreError.
inline void connect_together(Meeting& meeting, std::function<void()> connect) {
    using std::chrono::milliseconds;
    const auto left = [deadline = std::chrono::steady_clock::now() + meeting.timeout()] {
        const auto rest = std::chrono::ceil<milliseconds>(deadline - std::chrono::steady_clock::now());
        if (rest.count() <= 0) {
            throw StoreError(StoreErrc::kTimeout, "connecting");
        }
        return rest;
    };
    // Well within the 0.15 s that a worker has to leave a round whose coordinator is lost.
    constexpr milliseconds kPollInterval(25);
    BackgroundCall call(std::move(connect));
    bool connected = false;
    in_time([&] {
        while (!call.ends_within(std::min(left(), kPollInterval))) {
            meeting.throw_if_store_is_lost();
        }
        connected = meeting.wait_until_ready(left());
    });
    if (!connected) {
        meeting.give_up(meeting.blame());
    }
}

}  // namespace ddlaunch::detail
