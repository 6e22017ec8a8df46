// Creates libtorch process groups: ddlaunch::libtorch::make_gloo_group(world) and, where USE_C10D_NCCL is defined,
// make_nccl_group(world). Under run_elastic, pass the Round in place of the World. When the round breaks, for example
// because a rank is lost, these functions and the group's collectives throw.
//
// Header only, for libtorch 2.16; docs/library/cpp.md has the compiler flags. Every rank of the group must make the
// call. The call waits up to the timeout for all ranks to arrive, and as long again for them to connect. It throws
// StoreError (kTimeout names the missing ranks) or libtorch's exceptions, and may then be repeated. A rank that
// Options::colouring assigns to no group gets nullptr. A round keeps its groups alive until it ends.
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
#define USE_C10D_GLOO  // without this macro, libtorch's Gloo header declares nothing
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
    // The group's name. Groups that different threads create at the same time need different names.
    std::string name = "world";
    // Splits the ranks into groups by colour, as MPI_Comm_split does. If it is empty, all ranks form one group.
    Colouring colouring;
    // The time limit for connecting, and afterwards for each collective.
    std::chrono::milliseconds timeout = std::chrono::minutes(5);
    // Gloo only: the numeric local address to listen on. If it is empty, the address that routes to the store is used.
    std::string address;
    // NCCL only: the CUDA device. -1 selects the device of the local rank, or the only device that this rank sees.
    int device = -1;
    // NCCL only: whether several ranks may use the same device.
    bool share_devices = false;
};

namespace detail {

using ddlaunch::detail::Meeting;

// A Gloo process group whose abort() works; ProcessGroupGloo::abort() does nothing. This class must not touch Gloo's
// own objects: libtorch ships without Gloo's headers, so any Gloo headers that the program is compiled with belong to a
// different version.
class AbortableGloo final : public c10d::ProcessGroupGloo {
public:
    using ProcessGroupGloo::ProcessGroupGloo;

    void abort() override {
        if (getSize() == 1 || aborted_.exchange(true)) {
            return;
        }
        close_connections();
        std::this_thread::sleep_for(kPause);
        // Gloo does not fail a transfer that was in progress, so the thread that runs it blocks until the timeout. The
        // destructor would wait for that thread, so a background thread keeps the group alive until all work has ended.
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

    // Closes the group's connections by letting a receive time out on purpose. Gloo reacts to such a timeout by closing
    // all connections and failing the operations that wait on them.
    void close_connections() {
        try {
            std::vector<at::Tensor> never_sent{at::empty({1})};
            recvAnysource(never_sent, std::numeric_limits<int>::max())->wait(std::chrono::milliseconds(1));
        } catch (const std::exception&) {  // the receive is meant to time out
        }
    }

    // Fails all queued and running operations with RoundBroken. Returns whether libtorch's threads still hold any.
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
    // Pass true because the backend goes on using the meeting's key prefix, so no later meeting may reuse it.
    meeting.leave({ddlaunch::detail::address_key(rank)}, true);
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
        // Tell the ddlaunch library when libtorch's watchdog aborts this group.
        group->registerAbortHook(kAbortHookId, ddl_foreign_nccl_aborted);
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

// Creates a Gloo process group, over a new connection to the job's store. From this call on the process ignores
// SIGPIPE, unless the program has installed a handler for it.
[[nodiscard]] inline c10::intrusive_ptr<c10d::ProcessGroupGloo> make_gloo_group(const World& world,
                                                                                const Options& options = {}) {
    return detail::make_gloo(world, world.connect_store(ddlaunch::detail::connect_within(options.timeout)), options);
}

// Creates a Gloo process group for the ranks of `round`, over the round's store. The group is aborted if the round
// breaks.
[[nodiscard]] inline c10::intrusive_ptr<c10d::ProcessGroupGloo> make_gloo_group(Round& round,
                                                                                const Options& options = {}) {
    const Store& store = round.store(ddlaunch::detail::connect_within(options.timeout));
    auto group = detail::make_gloo(round.world(), store, options);
    if (group) {
        round.on_broken([group] {
            try {
                group->abort();
            } catch (const std::exception&) {
                // The error can be ignored: if the worker stays blocked, its agent restarts it.
            }
        });
    }
    return group;
}

#ifdef USE_C10D_NCCL
using ProcessGroupNCCL = c10d::nccl2::ProcessGroupNCCL;

// Creates an NCCL process group and makes this rank's CUDA device the current one; getBoundDeviceId() returns that
// device. Throws nccl::Error if the rank has no device. Call shutdown() after the last collective, because the
// destructor aborts a group that is still open.
[[nodiscard]] inline c10::intrusive_ptr<ProcessGroupNCCL> make_nccl_group(const World& world,
                                                                          const Options& options = {}) {
    return detail::make_nccl(world, world.connect_store(ddlaunch::detail::connect_within(options.timeout)), options);
}

// Creates an NCCL process group for the ranks of `round`. The group is shut down when the round ends, unless the
// program still holds a pointer to it.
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
