// NCCL communicators for the ranks of a job: ddlaunch::nccl::make_communicator(world or round, options).
//
// Exchanges NCCL's unique ids over the job's store, chooses the device by local rank, initialises without blocking and
// gives up at a deadline with an Error that names the ranks that never came. Every rank of the world (or of the colour,
// where a rule gives the colours) calls it. Communicators that threads make at once need different names.
//
// Store: three round trips, whatever the number of ranks. Blocks at most the timeout for each step: for colours that
// are told over the store, for the ranks to come, and for NCCL to initialise. Header only; starts
// no thread (NCCL does); must be linked with libnccl (shared, for calls found at run time) and libcudart. Errors:
// Error; StoreError where the store itself is lost; std::invalid_argument for colours that contradict themselves.
#pragma once

#include <dlfcn.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstring>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <ddlaunch/elastic.hpp>
#include <ddlaunch/group.hpp>
#include <ddlaunch/group_meeting.hpp>
#include <ddlaunch/nccl_communicator.hpp>
#include <ddlaunch/store.hpp>
#include <ddlaunch/worker.hpp>

namespace ddlaunch::nccl {

struct Options {
    std::string name = "world";
    Colouring colouring;  // empty: one communicator of all ranks
    // To make the communicator, and later for NCCL to take work, and for close().
    std::chrono::milliseconds timeout = std::chrono::minutes(5);
    // -1: the device of the local rank. Where each rank sees its own device only: 0.
    int device = -1;
    // Fewer devices than local ranks: share them in turn instead of an error. NCCL takes several ranks on one device
    // only when told so (NCCL_MULTI_RANK_GPU_ENABLE=1, from 2.30 on).
    bool share_devices = false;
    // Ranks that bootstrap through one root. 0: kRanksPerRoot if the library has ncclCommInitRankScalable (2.23), else
    // one root for all. Any other value is an error where the library can't. The same on all ranks.
    int ranks_per_root = 0;
    // Called once the other ranks can be waited for, with what aborts the communicator also while it is being made.
    std::function<void(const Aborter&)> on_start;
    // Passed to NCCL; `blocking` and, where nccl.h has it, an unset `commName` are filled in.
    ncclConfig_t config = NCCL_CONFIG_INITIALIZER;
};

constexpr int kRanksPerRoot = 128;

namespace detail {

using InitScalable = ncclResult_t (*)(ncclComm_t*, int, int, int, ncclUniqueId*, ncclConfig_t*);

// Of the library that is there at run time, which need not be the one that nccl.h belongs to. nullptr: it has none.
inline InitScalable find_init_scalable() {
    void* const found = dlsym(RTLD_DEFAULT, "ncclCommInitRankScalable");
    InitScalable function = nullptr;
    static_assert(sizeof function == sizeof found);
    std::memcpy(&function, &found, sizeof function);
    return function;
}

inline int library_version() {
    int version = 0;
    return ncclGetVersion(&version) == ncclSuccess ? version : 0;
}

inline std::string label(const Group& group) {
    return ddlaunch::detail::label("communicator", group);
}

inline int number_of_roots(const Group& group, int ranks_per_root, bool scalable) {
    if (ranks_per_root < 0 || (ranks_per_root > 0 && !scalable)) {
        throw Error(ranks_per_root < 0 ? Errc::kInvalid : Errc::kUnsupported,
                    label(group) + ": ranks_per_root=" + std::to_string(ranks_per_root) +
                        (ranks_per_root < 0 ? " is negative"
                                            : " needs ncclCommInitRankScalable (NCCL 2.23 or newer, shared library); "
                                              "the library here is " +
                                                  std::to_string(library_version())));
    }
    const int per_root = ranks_per_root > 0 ? ranks_per_root : scalable ? kRanksPerRoot : group.size();
    return (group.size() + per_root - 1) / per_root;
}

// The root that this rank makes, or -1. Roots are the first ranks of equal blocks, the first blocks one longer where
// the number of ranks asks for it: the division that NCCL expects.
inline int root_of(int rank, int ranks, int roots) {
    const int least = ranks / roots;
    const int longer = ranks % roots;
    const int in_longer = longer * (least + 1);
    if (rank < in_longer) {
        return rank % (least + 1) == 0 ? rank / (least + 1) : -1;
    }
    return (rank - in_longer) % least == 0 ? longer + (rank - in_longer) / least : -1;
}

inline int count_devices(const std::string& who) {
    int count = 0;
    check_cuda(cudaGetDeviceCount(&count), who + ": counting the devices");
    return count;
}

inline int choose_device(const World& world, const Options& options, int count, const std::string& who) {
    if (options.device >= count || count < 1) {
        throw Error(Errc::kInvalid, who + ": device " + std::to_string(std::max(options.device, 0)) +
                                        " is asked for, and " + std::to_string(count) + " are visible");
    }
    if (options.device >= 0) {
        return options.device;
    }
    if (count < world.local_world_size && !options.share_devices) {
        throw Error(Errc::kInvalid, who + ": " + std::to_string(world.local_world_size) + " ranks on this node and " +
                                        std::to_string(count) +
                                        " visible devices: start fewer, set device=0 where each rank sees its own "
                                        "device only, or set share_devices");
    }
    return world.local_rank % count;
}

// Makes this rank's device the current one.
inline int select_device(const World& world, const Options& options, const std::string& who) {
    const int device = choose_device(world, options, count_devices(who), who);
    check_cuda(cudaSetDevice(device), who + ": device " + std::to_string(device));
    return device;
}

inline std::vector<std::string> id_keys(int roots) {
    std::vector<std::string> keys;
    for (int root = 0; root < roots; ++root) {
        keys.push_back("id/" + std::to_string(root) + "." + std::to_string(roots));
    }
    return keys;
}

// A new unique id with its key, if this rank is a root.
inline ddlaunch::detail::Meeting::Values own_id(const Group& group, int roots) {
    const int root = root_of(group.rank, group.size(), roots);
    if (root < 0) {
        return {};
    }
    ncclUniqueId id{};
    const ncclResult_t result = ncclGetUniqueId(&id);
    if (result != ncclSuccess) {
        throw Error(Errc::kNccl, label(group) + ": ncclGetUniqueId: " + ncclGetErrorString(result));
    }
    return {{id_keys(roots)[static_cast<std::size_t>(root)], std::string(id.internal, sizeof id.internal)}};
}

inline std::vector<ncclUniqueId> read_ids(const Group& group, const std::vector<std::string>& values) {
    std::vector<ncclUniqueId> ids(values.size());
    for (std::size_t i = 0; i < values.size(); ++i) {
        if (values[i].size() != sizeof ids[i].internal) {
            throw Error(Errc::kInvalid, label(group) + ": the store has no unique id for root " + std::to_string(i));
        }
        std::memcpy(ids[i].internal, values[i].data(), values[i].size());
    }
    return ids;
}

}  // namespace detail

// The unique ids of a group's roots, in NCCL's order; the first ranks of the blocks make them. A root listens within
// the process that made it until all ranks have bootstrapped. For those who call NCCL's
// initialisation themselves. `space` belongs to this communicator and round alone. Throws Error.
[[nodiscard]] inline std::vector<ncclUniqueId> exchange_ids(const Group& group, Store space, int roots,
                                                            std::chrono::milliseconds timeout) {
    Store own = space.prefixed(group.name);
    for (const auto& [key, id] : detail::own_id(group, roots)) {
        own.set(key, id, timeout);
    }
    return detail::read_ids(group, own.multi_get(detail::id_keys(roots), timeout));
}

namespace detail {

// What the steps of one making share. Without a store the world is this one process.
struct Making {
    const Options& options;
    std::optional<ddlaunch::detail::Meeting> meeting;
    Group group;

    Making(const World& world, const Store* store, const Options& wanted) : options(wanted) {
        if (store != nullptr) {
            meeting.emplace(world, *store, "communicator", options.name, options.colouring, options.timeout);
        }
        group =
            meeting ? meeting->group() : find_group(world, nullptr, options.name, options.colouring, options.timeout);
    }

    [[nodiscard]] std::string blamed() {
        return meeting ? meeting->blame() : "there are no other ranks";
    }
    [[noreturn]] void give_up() {
        throw Error(Errc::kTimeout,
                    label(group) + ": not made within " + std::to_string(options.timeout.count()) + " ms: " + blamed());
    }
};

inline std::vector<ncclUniqueId> ids_of(Making& making, int roots) {
    const auto own = own_id(making.group, roots);
    return read_ids(making.group,
                    making.meeting ? making.meeting->exchange(own, id_keys(roots)) : std::vector{own.at(0).second});
}

inline void initialise(Making& making, Handle& handle, std::vector<ncclUniqueId>& ids, InitScalable scalable) {
    ncclConfig_t config = making.options.config;
    config.blocking = 0;
#if NCCL_VERSION_CODE >= 22700
    if (config.commName == nullptr) {
        config.commName = handle.short_name().c_str();
    }
#endif
    const Group& group = making.group;
    handle.open("initialisation", [&](ncclComm_t* comm) {
        return ids.size() > 1
                   ? scalable(comm, group.size(), group.rank, static_cast<int>(ids.size()), ids.data(), &config)
                   : ncclCommInitRankConfig(comm, group.size(), ids[0], group.rank, &config);
    });
    bool ready = false;
    try {
        ready = handle.finished("initialisation", making.options.timeout);
    } catch (const Error& error) {
        throw Error(error.code(), error.what() + (" (" + making.blamed() + ")"));
    }
    if (!ready) {
        making.give_up();
    }
}

inline Communicator make(const World& world, const Store* store, const Options& options) try {
    Making making(world, store, options);
    if (making.group.rank < 0) {
        return {};
    }
    const std::string who = label(making.group);
    const int device = select_device(world, options, who);  // before anybody is waited for
    const InitScalable scalable = find_init_scalable();
    auto ids = ids_of(making, number_of_roots(making.group, options.ranks_per_root, scalable != nullptr));
    auto handle = std::make_shared<Handle>(who, making.group.name);
    if (options.on_start) {
        options.on_start(Aborter(handle));
    }
    initialise(making, *handle, ids, scalable);
    if (making.meeting) {
        making.meeting->say_ready();
    }
    return Communicator(std::move(handle), std::move(making.group), device, options.timeout);
} catch (const StoreError& error) {
    if (error.code() != StoreErrc::kTimeout) {
        throw;
    }
    throw Error(Errc::kTimeout, error.what());
}

// The communicators of a round are aborted as one, see abort_all. Their list lives as long as the round's callbacks.
inline void abort_with(Round& round, const Aborter& aborter) {
    static std::mutex mutex;
    static std::weak_ptr<std::vector<Aborter>> current;
    std::unique_lock<std::mutex> adding(mutex);
    auto all = current.lock();
    if (!all) {
        current = all = std::make_shared<std::vector<Aborter>>();
    }
    all->push_back(aborter);
    adding.unlock();
    round.on_broken([all] {
        const std::lock_guard<std::mutex> aborting(mutex);
        abort_all(std::exchange(*all, {}));
    });
}

}  // namespace detail

// The communicator of this rank, ready for work, its device made the current one; an empty one for a rank without
// colour. Where this throws, NCCL's half-made communicator is aborted, and it may be called again.
[[nodiscard]] inline Communicator make_communicator(const World& world, const Store& store,
                                                    const Options& options = {}) {
    return detail::make(world, &store, options);
}

// The same with a connection of its own to the job's store; without a launcher, a communicator of one rank.
[[nodiscard]] inline Communicator make_communicator(const World& world, const Options& options = {}) {
    if (!world.launched) {
        return detail::make(world, nullptr, options);
    }
    return make_communicator(world, world.connect_store(ddlaunch::detail::connect_within(options.timeout)), options);
}

// The same for run_elastic: when the round breaks, this call and all calls of the communicator throw.
[[nodiscard]] inline Communicator make_communicator(Round& round, const Options& options = {}) {
    Options watched = options;
    watched.on_start = [&round, &options](const Aborter& aborter) {
        detail::abort_with(round, aborter);
        if (options.on_start) {
            options.on_start(aborter);
        }
    };
    return make_communicator(round.world(), round.store(ddlaunch::detail::connect_within(options.timeout)), watched);
}

}  // namespace ddlaunch::nccl
