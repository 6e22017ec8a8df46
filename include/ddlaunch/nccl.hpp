// NCCL communicators for the ranks of a job: ddlaunch::nccl::make_communicator(world or round, options).
//
// Selects the rank's device, exchanges NCCL's unique ids over the job's store and initialises NCCL. The result behaves
// as after ncclCommInitRank. Every rank of the world (or of the colour, where a rule gives the colours) calls it.
// Communicators that threads make at once need different names; where the other ranks would wait in vain, the second
// thread is refused at once. If the program uses CUDA before the call, it must pass its device as Options::device.
//
// Blocks at most the timeout for each step: for colours that are told over the store, for the ranks to come, and for
// NCCL to initialise. It then takes up to a second to find the ranks at fault. The program links libnccl and the CUDA
// runtime, or uses DDL_NCCL_DLOPEN as <ddlaunch/nccl.h> describes. Errors: Error; StoreError where the store is lost;
// std::invalid_argument for contradictory colours.
//
// NCCL keeps a few sockets if it is aborted while it connects. A teardown that it does not finish in time goes on in
// the background.
//
// This header redefines ncclGroupStart and ncclGroupEnd in each file that includes it, so that a group around
// Communicator::call() has a deadline too. Other groups behave as in plain NCCL. <ddlaunch/nccl.h> redefines nothing.
#pragma once

#include <chrono>
#include <cstring>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <ddlaunch/detail/nccl_library.hpp>
#include <ddlaunch/elastic.hpp>
#include <ddlaunch/group.hpp>
#include <ddlaunch/group_meeting.hpp>
#include <ddlaunch/nccl_communicator.hpp>
#include <ddlaunch/store.hpp>
#include <ddlaunch/worker.hpp>

namespace ddlaunch::nccl {

struct Options {
    std::string name = "world";
    Colouring colouring;  // empty: one communicator of all ranks; `rule = rows_of(8)` gives groups of eight
    // To make the communicator, and later for call() and close().
    std::chrono::milliseconds timeout = std::chrono::minutes(5);
    // -1: the device of the local rank, or the only one that this rank sees, as under srun --gpus-per-task=1.
    // Under ddlaunch --gpus-per-worker, it is the first of the rank's own devices.
    int device = -1;
    // Fewer devices than local ranks: share them in turn instead of an error. NCCL takes several ranks on one device
    // only from 2.30 on, with NCCL_MULTI_RANK_GPU_ENABLE=1 and NCCL_NVLS_ENABLE=0. For more than two ranks, also lower
    // NCCL_MAX_CTAS, or NCCL hangs.
    bool share_devices = false;
    // Ranks that bootstrap through one root. 0: kRanksPerRoot if the library has ncclCommInitRankScalable (2.23), else
    // one root for all. Any other value is an error where the library can't. The same on all ranks.
    int ranks_per_root = 0;
    // Called when all ranks have come, with what aborts the communicator also while it is being made.
    std::function<void(const Aborter&)> on_start;
    // Passed to NCCL, with an unset `commName` filled in. `blocking = 0` gives a non-blocking communicator.
    ncclConfig_t config = NCCL_CONFIG_INITIALIZER;
};

namespace detail {

inline const ddl_nccl_calls& bound_calls() {
    const ddl_nccl_calls* const calls = ddl_bound_calls();
    // With `?:` and a throw, g++ 8 would return a reference to a temporary copy.
    if (calls == nullptr) {
        throw Error(Errc::kInvalid, kNotLoaded);
    }
    return *calls;
}

inline int library_version() {
    int version = 0;
    return bound_calls().version(&version) == ncclSuccess ? version : 0;
}

// It refers to `options`.
inline Request request_of(const Options& options) {
    Request request;
    request.name = options.name;
    request.colouring = options.colouring;
    request.timeout = options.timeout;
    request.device = options.device;
    request.share_devices = options.share_devices;
    request.ranks_per_root = options.ranks_per_root;
    request.config.assign(reinterpret_cast<const char*>(&options.config), sizeof options.config);
    if (options.on_start) {
        request.on_start = [&options](const std::shared_ptr<Supervisor>& made) {
            options.on_start(Aborter(made));
        };
    }
    return request;
}

inline Communicator make_with(const Options& options, const World& world, const Store* store, Round* round) {
    Made made = make_supervised(bound_calls(), request_of(options), world, store, round);
    return made.supervisor ? Communicator(std::move(made)) : Communicator();
}

inline std::vector<Communicator> make_set_with(const Options& options, int count, const int* devices,
                                               const World& world, Round* round) {
    std::vector<Communicator> comms;
    for (Made& made : make_supervised_set(bound_calls(), request_of(options), count, devices, world, nullptr, round)) {
        comms.emplace_back(std::move(made));
    }
    return comms;
}

inline Communicator adopt_with(ncclComm_t handle, const Options& options, Round* round) {
    if (handle == nullptr) {
        return {};
    }
    const ddl_nccl_calls& calls = bound_calls();
    Group group{options.name, {}, 0};
    int size = 0;
    DDL_NCCL_FUNCTION(ncclCommUserRank)(handle, &group.rank);  // the library reports a handle that is not usable
    DDL_NCCL_FUNCTION(ncclCommCount)(handle, &size);
    group.members.assign(static_cast<std::size_t>(size), -1);
    return Communicator(adopt_supervised(calls, handle, std::move(group), options.timeout, round));
}

}  // namespace detail

// The unique ids of a group's roots, in NCCL's order; the first ranks of the blocks make them. A root listens within
// the process that made it until all ranks have bootstrapped. For those who call NCCL's initialisation themselves.
// `space` belongs to this communicator and round alone. Throws Error or StoreError.
//
// In C++20, nvcc 12.9 crashes on any std::vector<ncclUniqueId>. This is a template so that only its callers have one.
template <typename Id = ncclUniqueId>
[[nodiscard]] std::vector<Id> exchange_ids(const Group& group, Store space, int roots,
                                           std::chrono::milliseconds timeout) {
    const std::string bytes = detail::exchange_id_bytes(detail::bound_calls(), group, std::move(space), roots, timeout);
    std::vector<Id> ids(bytes.size() / sizeof(Id));
    std::memcpy(ids.data(), bytes.data(), bytes.size());
    return ids;
}

// The communicator of this rank, ready for work, its device made the current one; an empty one for a rank without
// colour. If this throws, other communicators are not affected, and it may be called again.
[[nodiscard]] inline Communicator make_communicator(const World& world, const Store& store,
                                                    const Options& options = {}) {
    return detail::make_with(options, world, &store, nullptr);
}

// The same with a connection of its own to the job's store; without a launcher, a communicator of one rank.
[[nodiscard]] inline Communicator make_communicator(const World& world, const Options& options = {}) {
    return detail::make_with(options, world, nullptr, nullptr);
}

// The same for run_elastic: when the round breaks, this call and all calls of the communicator throw.
//
// An aborted kernel leaves garbage. So do one of the following in each step, before you update the state or queue the
// update's kernels. Otherwise the state cannot be trusted, and ddlaunch restarts the process when the round breaks.
// - Call Communicator::wait(), after call() or after plain calls in any thread. In C, return if ddl_nccl_wait() fails.
// - After plain calls, call cudaStreamSynchronize. Then call Round::check(), or leave if Communicator::aborted(). In C,
//   return if ddl_round_broken() is true or ddl_round_check() fails. The library accepts these checks only from the
//   thread of run_elastic, and from threads that have used call() or wait().
// Also without run_elastic, checkpoints are refused after an abort that wait() has not reported.
//
// A plain call can fail when the round breaks. If your macro for NCCL's errors exits or aborts, make it throw or return
// instead, or the survivor loses its process.
[[nodiscard]] inline Communicator make_communicator(Round& round, const Options& options = {}) {
    return detail::make_with(options, round.world(), nullptr, &round);
}

// For a process that drives `count` devices: one communicator, in which device i of the process with rank r (within its
// colour) has rank r * count + i. One thread of each process calls it, all with the same count. Afterwards a thread for
// each device may use its Communicator, or one thread all of them, between ncclGroupStart and ncclGroupEnd.
//
// `devices` has `count` numbers. Without it they are consecutive, from options.device or else from local rank * count;
// a process that sees only `count` devices takes those. With ddlaunch --gpus-per-worker=count, each process sees only
// its own devices, and --bind keeps it near them. A process without colour gets an empty vector.
//
// It replaces ncclCommInitAll, or the exchange of the id and the loop around ncclCommInitRank. For eight GPUs, start
// one process with a count of 8, or two with 4. Checkpoints, the store and ddl_barrier() count processes, so call them
// from one thread.
//
// For only some of the GPUs, pass those devices, a name, and a colouring rule that gives each process's rank a Colour.
// Processes with Colour::kNoColour need not call then.
//
// After an in-process restart, NCCL rank World::state_source * count has the state, unless state_source is -1. The GPUs
// of a process may be one step apart, so broadcast to all of them.
[[nodiscard]] inline std::vector<Communicator> make_communicators(const World& world, int count,
                                                                  const Options& options = {},
                                                                  const int* devices = nullptr) {
    return detail::make_set_with(options, count, devices, world, nullptr);
}
[[nodiscard]] inline std::vector<Communicator> make_communicators(Round& round, int count, const Options& options = {},
                                                                  const int* devices = nullptr) {
    return detail::make_set_with(options, count, devices, round.world(), &round);
}

// Takes over a blocking communicator that the program has made or split; an empty one for nullptr. The program may go
// on using the handle as that of get(), but must not destroy or abort it. Only the name and the timeout of the options
// count, and the members of group() are all -1. Any thread. Does not block. After an exception the handle is still the
// program's. Without a round it gives only the deadlines. examples/nccl_patterns/adopt.cpp lists the pitfalls.
// A round aborts only the communicators that it knows. A worker that waits in another one is killed and restarted.
[[nodiscard]] inline Communicator adopt(ncclComm_t handle, const Options& options = {}) {
    return detail::adopt_with(handle, options, nullptr);
}
[[nodiscard]] inline Communicator adopt(Round& round, ncclComm_t handle, const Options& options = {}) {
    return detail::adopt_with(handle, options, &round);
}

}  // namespace ddlaunch::nccl
