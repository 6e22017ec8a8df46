// libtorch's process groups: ddlaunch::libtorch::make_gloo_group(world) and, where USE_C10D_NCCL is defined,
// make_nccl_group(world). Under run_elastic they take the round; when it breaks, connecting and collectives throw.
//
// Header only, for libtorch 2.16; docs/library/cpp.md has the compiler flags. Every rank of the group makes the call.
// It blocks at most the timeout until all have come, and as long again until all are connected. It throws StoreError
// (kTimeout names the missing ranks) or what libtorch throws, and may be called again then. A rank without colour gets
// nullptr. A round keeps its groups until it ends.
//
//   const auto group = ddlaunch::libtorch::make_gloo_group(round);  // once in each round
//   std::vector<at::Tensor> tensors{gradient};
//   group->allreduce(tensors)->wait();  // with Gloo, throws when a rank is lost
//   gradient.sum().item();              // with NCCL, wait for the device,
//   round.check();                      // and then check
//
// - A failed collective can leave tensors half written, so broadcast into a copy of your state.
// - Round::check() also throws after libtorch's watchdog has aborted an NCCL group.
// - With Gloo, a broken round interrupts only wait() on a collective. A worker that is blocked in a future, send() or
//   recv() is restarted.
// - Without a round, make the group once, and call its shutdown() after the last collective.
#pragma once

#ifndef USE_C10D_GLOO
#define USE_C10D_GLOO  // or libtorch's header is empty
#endif

#include <atomic>
#include <chrono>
#include <exception>
#include <limits>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <torch/csrc/distributed/c10d/ProcessGroupGloo.hpp>
#include <vector>

#include <ddlaunch/c10d_store.hpp>
#include <ddlaunch/elastic.hpp>
#include <ddlaunch/group_connecting.hpp>

#ifdef USE_C10D_NCCL
#include <torch/csrc/distributed/c10d/nccl2/ProcessGroupNCCL.hpp>

#include <ddlaunch/detail/foreign_nccl.h>
#include <ddlaunch/detail/c10d_nccl.hpp>
#include <ddlaunch/nccl.hpp>
#endif

namespace ddlaunch::libtorch {

struct Options {
    std::string name = "world";  // groups that different threads make at once need different names
    Colouring colouring;         // empty: one group of all ranks
    std::chrono::milliseconds timeout = std::chrono::minutes(5);  // to connect, and for each collective afterwards
    std::string address;         // Gloo: numeric local address to listen on; empty: the one that leads to the store
    int device = -1;             // NCCL: as in nccl::Options
    bool share_devices = false;  // NCCL: as in nccl::Options
};

namespace detail {

using ddlaunch::detail::Meeting;

// ProcessGroupGloo's own abort() does nothing. This one touches no object of Gloo: libtorch comes without Gloo's
// headers, so those that the program is compiled with belong to another version.
class AbortableGloo final : public c10d::ProcessGroupGloo {
public:
    using ProcessGroupGloo::ProcessGroupGloo;

    void abort() override {
        if (getSize() == 1 || aborted_.exchange(true)) {
            return;
        }
        close_connections();
        std::this_thread::sleep_for(kPause);
        // Gloo forgets a transfer that was under way, and its thread waits for the timeout. The destructor would wait
        // for that thread, so the group is kept until then.
        if (fail_unfinished()) {
            std::thread([self = c10::intrusive_ptr<AbortableGloo>::reclaim_copy(this)] {
                while (self->fail_unfinished()) {
                    std::this_thread::sleep_for(kPause);
                }
            }).detach();
        }
    }

private:
    static constexpr std::chrono::milliseconds kPause{20};

    struct Finishing : c10d::Work {
        using Work::finish;
    };

    // When a receive times out, Gloo closes all connections and fails what waits for them.
    void close_connections() {
        try {
            std::vector<at::Tensor> never_sent{at::empty({1})};
            recvAnysource(never_sent, std::numeric_limits<int>::max())->wait(std::chrono::milliseconds(1));
        } catch (const std::exception&) {  // that timeout
        }
    }

    // Whether libtorch's threads still have work.
    bool fail_unfinished() {
        const std::lock_guard<std::mutex> lock(workMutex_);
        auto works = workInProgress_;
        works.insert(works.end(), workQueue_.begin(), workQueue_.end());
        std::erase_if(works, [](const auto& work) { return !work; });
        for (const auto& work : works) {
            if (!work->isCompleted()) {
                (*work.*&Finishing::finish)(std::make_exception_ptr(RoundBroken("the process group was aborted")));
            }
        }
        return !works.empty();
    }

    std::atomic<bool> aborted_{false};
};

template <class Backend>
c10::intrusive_ptr<Backend> connect(Meeting& meeting, c10::intrusive_ptr<typename Backend::Options> settings,
                                    std::optional<at::Device> device = {}) {
    const Group& group = meeting.group();
    settings->timeout = meeting.timeout();
    settings->group_name = group.name;
    settings->global_ranks_in_group.assign(group.members.begin(), group.members.end());
    const auto store = c10::make_intrusive<StoreAdapter>(meeting.space().prefixed("c10d"), meeting.timeout());
    const auto made = std::make_shared<c10::intrusive_ptr<Backend>>();
    ddlaunch::detail::connect_together(meeting, [made, store, group, settings, device] {
#ifdef USE_C10D_NCCL
        if (device) {
            c10::cuda::set_device(device->index());
        }
#endif
        *made = c10::make_intrusive<Backend>(store, group.rank, group.size(), settings);
        (*made)->setBoundDeviceId(device);  // this is where NCCL connects
    });
    const int rank = group.members[static_cast<std::size_t>(group.rank)];
    meeting.leave({ddlaunch::detail::address_key(rank)}, true);  // the backend keeps its store
    return *made;
}

inline c10::intrusive_ptr<AbortableGloo> make_gloo(const World& world, const Store& store, const Options& options) {
    ddlaunch::detail::survive_broken_pipes();
    Meeting meeting(world, store, "Gloo group", options.name, options.colouring, options.timeout);
    if (meeting.group().rank < 0) {
        return nullptr;
    }
    meeting.wait_for_all();
    const auto settings = c10d::ProcessGroupGloo::Options::create();
    const std::string address = ddlaunch::detail::listen_address(world, meeting, options.address);
    settings->devices.push_back(c10d::ProcessGroupGloo::createDeviceForHostname(address));
    return connect<AbortableGloo>(meeting, settings);
}

#ifdef USE_C10D_NCCL
inline c10::intrusive_ptr<BoundedNccl> make_nccl(const World& world, const Store& store, const Options& options) {
    Meeting meeting(world, store, "NCCL group", options.name, options.colouring, options.timeout);
    if (meeting.group().rank < 0) {
        return nullptr;
    }
    nccl::detail::Request request;
    request.timeout = options.timeout;
    request.device = options.device;
    request.share_devices = options.share_devices;
    const auto index = static_cast<c10::DeviceIndex>(
        nccl::detail::claim_device(nccl::detail::bound_calls(), request, world, &store,
                                   ddlaunch::detail::label("NCCL group", meeting.group()), [&meeting] {
                                       at::globalContext().lazyInitDevice(at::kCUDA);
                                       meeting.wait_for_all();
                                   }));
    c10::cuda::set_device(index);
    meeting.sign(ddlaunch::detail::kEnteredList);
    try {
        auto group = connect<BoundedNccl>(meeting, BoundedNccl::Options::create(), at::Device(at::kCUDA, index));
        ddl_foreign_nccl_launched(0);
        group->registerAbortHook(kAbortHookId, ddl_foreign_nccl_aborted);  // for libtorch's watchdog
        return group;
    } catch (const StoreError& error) {
        if (error.code() != StoreErrc::kTimeout) {
            throw;
        }
        meeting.sign_if_possible(ddlaunch::detail::kTimedOutList);
        meeting.give_up(meeting.find_stalled_ranks());
    }
}
#endif

}  // namespace detail

// Makes a connection of its own to the job's store. Ignores SIGPIPE from now on unless the program handles it.
[[nodiscard]] inline c10::intrusive_ptr<c10d::ProcessGroupGloo> make_gloo_group(const World& world,
                                                                                const Options& options = {}) {
    return detail::make_gloo(world, world.connect_store(ddlaunch::detail::connect_within(options.timeout)), options);
}

// The same for the ranks of a round, over its store.
[[nodiscard]] inline c10::intrusive_ptr<c10d::ProcessGroupGloo> make_gloo_group(Round& round,
                                                                                const Options& options = {}) {
    const Store& store = round.store(ddlaunch::detail::connect_within(options.timeout));
    auto group = detail::make_gloo(round.world(), store, options);
    if (group) {
        round.on_broken([group] {
            try {
                group->abort();
            } catch (const std::exception&) {  // a worker that stays blocked is replaced by its agent
            }
        });
    }
    return group;
}

#ifdef USE_C10D_NCCL
using ProcessGroupNCCL = c10d::nccl2::ProcessGroupNCCL;

// Makes this rank's device the current one; getBoundDeviceId() tells which. Throws nccl::Error if there is none.
// Call shutdown() after the last collective, because the destructor aborts a group that is still open.
[[nodiscard]] inline c10::intrusive_ptr<ProcessGroupNCCL> make_nccl_group(const World& world,
                                                                          const Options& options = {}) {
    return detail::make_nccl(world, world.connect_store(ddlaunch::detail::connect_within(options.timeout)), options);
}

// The same for the ranks of a round. The group is shut down when the round ends, unless the program still holds it.
[[nodiscard]] inline c10::intrusive_ptr<ProcessGroupNCCL> make_nccl_group(Round& round, const Options& options = {}) {
    const Store& store = round.store(ddlaunch::detail::connect_within(options.timeout));
    auto group = detail::make_nccl(round.world(), store, options);
    if (group) {
        round.on_broken([kept = std::make_shared<detail::GroupOfRound>(group)] { kept->round_broke(); });
    }
    return group;
}
#endif

}  // namespace ddlaunch::libtorch
