// Connects the ranks of a group through a library, such as Gloo, whose connect call cannot be interrupted. gloo.hpp and
// c10d.hpp include this header; programs do not use it directly.
//
// The connect call runs in a background thread, so that the caller can give up when the deadline passes or the store is
// interrupted. The abandoned thread then runs until the library's own timeout. Waking it by closing Gloo's pairs (its
// connections to the peers) would be worse: that resets the connections, and a peer that accepts a reset connection
// terminates.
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

// Ignores SIGPIPE, unless the program has installed its own handler. Gloo writes to its sockets with writev(), which
// raises SIGPIPE if the peer has died.
inline void survive_broken_pipes() {
    struct sigaction action {};
    if (::sigaction(SIGPIPE, nullptr, &action) == 0 && action.sa_handler == SIG_DFL) {
        std::signal(SIGPIPE, SIG_IGN);
    }
}

inline std::string address_key(int rank) {
    return "address/" + std::to_string(rank);
}

// Returns the address on which this rank listens: `given` if it is set, else the local address that routes to the
// store. On the store's own host, the host name may resolve to a loopback address (127.0.1.1 on Debian), which other
// nodes cannot reach. The function then uses the route to the first rank that has a non-loopback address.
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

// Runs a function in another thread. If this object is destroyed first, the thread is detached and keeps running.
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

    // Waits up to `time` for the function to end, and returns whether it has. Rethrows the function's exception, if
    // any. Do not call this again after it has returned true or thrown.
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

// Runs `connect` in a background thread, and returns when it has finished on all ranks. Otherwise a fast rank could
// exit while a slower rank is still connecting to it. `connect` must own everything it uses, because its thread may
// outlive this call. Throws the exception of `connect`, or StoreError.
inline void connect_together(Meeting& meeting, std::function<void()> connect) {
    using std::chrono::milliseconds;
    const auto left = [deadline = std::chrono::steady_clock::now() + meeting.timeout()] {
        const auto rest = std::chrono::ceil<milliseconds>(deadline - std::chrono::steady_clock::now());
        if (rest.count() <= 0) {
            throw StoreError(StoreErrc::kTimeout, "connecting");
        }
        return rest;
    };
    // A worker has 0.15 s to leave its round after the coordinator is lost, so the store is checked much more often.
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
