// Creates an NCCL communicator for the C and C++ interfaces: the ranks wait for each other, exchange NCCL's unique ids
// through the store, and initialise NCCL.
//
// NCCL leaks some sockets if an initialisation never completes its bootstrap. So no rank enters NCCL before the
// program's on_start callback has returned on all ranks.
#include <algorithm>
#include <mutex>
#include <optional>
#include <set>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/detail/nccl_library.hpp"
#include "ddlaunch/group_meeting.hpp"
#include "worker/nccl/device.hpp"
#include "worker/nccl/root_listener.hpp"
#include "worker/nccl/roots.hpp"
#include "worker/nccl/supervised_comm.hpp"
#include "worker/rounds.hpp"
#include "worker/store_steps.hpp"

namespace ddl::worker::nccl {
namespace {

namespace shared = ddlaunch::detail;
using ddlaunch::nccl::detail::Made;
using ddlaunch::nccl::detail::Request;

constexpr char kAllEntered[] = "all entered";

// Returns a copy of `name` that is never freed. NCCL keeps the pointer for the life of the communicator, and the
// program may own the communicator for any length of time.
const char* permanent_copy(const std::string& name) {
    static auto* const names = new std::pair<std::mutex, std::set<std::string>>;
    const std::lock_guard<std::mutex> lock(names->first);
    return names->second.insert(name).first->c_str();
}

// Marks that a thread of this rank is creating the communicator with this name. If a second thread did the same, the
// meeting of the ranks would count it as another rank, and all ranks would wait until their deadlines. So the
// constructor throws for the second thread.
class NameInUse {
public:
    NameInUse(const ddlaunch::World& world, const std::string& name)
        : key_(concat({std::to_string(world.master_port), " ", std::to_string(world.rank), " ", name})) {
        const std::lock_guard<std::mutex> lock(keys().first);
        if (!keys().second.insert(key_).second) {
            throw Error(Errc::kInvalid,
                        concat({"communicator ", name,
                                ": another thread of this process is making a communicator with this name; for several "
                                "GPUs in one process, call ddl_nccl_init_devices or make_communicators once"}));
        }
    }
    ~NameInUse() {
        const std::lock_guard<std::mutex> lock(keys().first);
        keys().second.erase(key_);
    }
    NameInUse(const NameInUse&) = delete;
    NameInUse& operator=(const NameInUse&) = delete;

private:
    static std::pair<std::mutex, std::set<std::string>>& keys() {
        static auto* const all = new std::pair<std::mutex, std::set<std::string>>;
        return *all;
    }

    std::string key_;
};

// Expands a group of processes into the group in which each process holds `count` consecutive ranks, one per device.
// The result's own rank is the `index`-th rank of this process.
ddlaunch::Group widened(const ddlaunch::Group& group, int count, int index) {
    ddlaunch::Group wide{group.name, {}, group.rank * count + index};
    wide.members.reserve(group.members.size() * static_cast<std::size_t>(count));
    for (const int member : group.members) {
        wide.members.insert(wide.members.end(), static_cast<std::size_t>(count), member);
    }
    return wide;
}

// Makes one attempt to create one communicator, which has a rank for each of this process's devices. If there is no
// store, this process is the only member.
class Bootstrap {
public:
    Bootstrap(const ddl_nccl_calls& calls, const Request& request, DeviceRequest devices, const ddlaunch::World& world,
              const ddlaunch::Store* store)
        : calls_(calls),
          request_(request),
          devices_(devices),
          world_(world),
          store_(store),
          meeting_(store == nullptr ? std::nullopt
                                    : std::make_optional<shared::Meeting>(world, *store, "communicator", request.name,
                                                                          request.colouring, request.timeout)),
          alone_(meeting_ ? ddlaunch::Group()
                          : ddlaunch::find_group(world, nullptr, request.name, request.colouring, request.timeout)),
          group_(meeting_ ? meeting_->group() : alone_),
          who_(shared::label("communicator", group_)) {
    }

    std::vector<Made> run(ddlaunch::Round* round) {
        if (group_.rank < 0) {
            return {};
        }
        roots_ = number_of_roots(ranks(), request_.ranks_per_root, library_version(calls_), who_);
        SupervisedComm::await_teardowns(Deadline(request_.timeout / 2), round);
        const std::vector<int> devices = claim_devices(calls_, request_, devices_, world_, store_, who_, [this] {
            if (meeting_) {
                meeting_->wait_for_all();
            }
        });
        std::vector<Made> made;
        try {
            for (const int device : devices) {
                ddlaunch::Group group = widened(group_, devices_.count, static_cast<int>(made.size()));
                const auto& comm = comms_.emplace_back(std::make_shared<SupervisedComm>(
                    calls_, shared::label("communicator", group), device, request_.timeout));
                made.push_back({comm, std::move(group), device});
                if (round != nullptr) {
                    comm->join(*round);
                }
            }
            if (request_.on_start) {
                request_.on_start(comms_.front());
            }
            initialise();
        } catch (...) {
            for (const auto& comm : comms_) {
                comm->abandon();
            }
            std::ranges::for_each(own_ids_, stop_root_listener);
            if (meeting_) {
                meeting_->sign_if_possible(shared::kFailedList);
            }
            throw;
        }
        return made;
    }

private:
    [[nodiscard]] int ranks() const {
        return group_.size() * devices_.count;
    }

    void initialise() {
        check_abort_();
        const Deadline deadline(request_.timeout);
        const auto init = [start = calls_.init, ranks = ranks(), first = group_.rank * devices_.count, roots = roots_,
                           ids = find_ids(), config = request_.config,
                           name = permanent_copy(group_.name)](int index, ncclComm** comm) {
            return start(comm, ranks, first + index, roots, std::string(ids).data(), config.data(), name);
        };
        if (!SupervisedComm::open(comms_, init, deadline)) {
            give_up(std::ranges::all_of(comms_, &SupervisedComm::has_handle));
        }
        if (meeting_) {
            meeting_->sign_ready();
        }
        if (has_entered_last_) {
            std::vector<std::string> keys = StoredIds(roots_, group_.rank).all_keys();
            keys.insert(keys.end(), {"devices", "entered ranks", kAllEntered});
            meeting_->remove_when_ready(keys, check_abort_);
        }
    }

    std::string find_ids() {
        if (!meeting_) {
            while (std::ssize(own_ids_) < roots_) {
                own_ids_.push_back(make_id(calls_, who_));
            }
            return join_ids(own_ids_, who_);
        }
        std::optional<std::string> ids = exchange_ids(meeting_->space());
        if (!ids) {
            give_up(true);
        }
        return *std::move(ids);
    }

    // Exchanges the unique ids of NCCL's bootstrap roots through the store, and returns them concatenated. Most ranks
    // need two round trips for this. Returns nullopt if the deadline passes.
    std::optional<std::string> exchange_ids(const ddlaunch::Store& space) {
        StoreSteps steps(space, request_.timeout, who_, check_abort_);
        steps.spare_connection();  // keep the connection after a timeout; a later attempt uses other keys
        StoredIds stored(roots_, group_.rank);
        const bool needs_all = devices_.count > 1 || root_of(group_.rank, ranks(), roots_) >= 0;
        steps.append(shared::kEnteredList, std::to_string(world_.rank) + " ");
        if (devices_.count > 1) {
            steps.add("devices", devices_.count);
        }
        stored.post_offer(steps);
        steps.post_add("entered ranks", 1);
        steps.post_wait(needs_all ? kAllEntered : stored.awaited_key());
        stored.read_answer(steps);
        has_entered_last_ = steps.integer() == group_.size();
        if (has_entered_last_) {
            if (steps.has(shared::kFailedList)) {
                meeting_->give_up("the other ranks had given up before this one entered NCCL");
            }
            steps.set(kAllEntered, "");
        }
        if (needs_all && !steps.wait_for(kAllEntered)) {
            return std::nullopt;
        }
        // Fail early if the processes disagree on the total number of ranks. NCCL would just wait until the deadline.
        if (devices_.count > 1 && steps.add("devices", 0) != ranks()) {
            throw Error(Errc::kInvalid, who_ + ": this process has " + std::to_string(devices_.count) +
                                            " devices, and another has a different number");
        }
        for (int index = 0; index < devices_.count; ++index) {
            if (const int root = root_of(group_.rank * devices_.count + index, ranks(), roots_); root >= 0) {
                steps.set(stored.key_of(root), own_ids_.emplace_back(make_id(calls_, who_)));
            }
        }
        return stored.collect(steps, who_);
    }

    // Throws the timeout error. If this rank was waiting for others, it first records that in the store, so that they
    // do not blame it. A rank that was not waiting for others is itself the one that is stuck.
    [[noreturn]] void give_up(bool waits_for_others) {
        if (meeting_ && waits_for_others) {
            meeting_->sign_if_possible(shared::kTimedOutList);
        }
        throw Error(Errc::kTimeout, who_ + ": not made within " + std::to_string(request_.timeout.count()) + " ms: " +
                                        (meeting_ ? meeting_->find_stalled_ranks() : "there are no other ranks"));
    }

    const ddl_nccl_calls& calls_;
    const Request& request_;
    DeviceRequest devices_;
    const ddlaunch::World& world_;
    const ddlaunch::Store* store_;
    std::optional<shared::Meeting> meeting_;
    ddlaunch::Group alone_;  // this process's group when there is no store, and therefore no meeting
    const ddlaunch::Group& group_;
    std::string who_;
    int roots_ = 1;
    // Whether this rank is the last to enter NCCL. That rank removes the attempt's keys from the store.
    bool has_entered_last_ = false;
    std::vector<std::string> own_ids_;  // the unique ids of the bootstrap roots that this process has started
    SupervisedComm::Set comms_;
    const std::function<void()> check_abort_ = [this] {
        comms_.front()->refuse_aborted("initialisation");
    };
};

}  // namespace
}  // namespace ddl::worker::nccl

namespace ddlaunch::nccl::detail {

Made make_supervised(const ddl_nccl_calls& calls, const Request& request, const World& world, const Store* store,
                     Round* round) {
    std::vector<Made> made = make_supervised_set(calls, request, 1, nullptr, world, store, round);
    return made.empty() ? Made() : std::move(made.front());
}

Made adopt_supervised(const ddl_nccl_calls& calls, ncclComm* handle, Group group, std::chrono::milliseconds timeout,
                      Round* round) {
    const auto comm = ddl::worker::nccl::SupervisedComm::adopt(calls, handle,
                                                               ddlaunch::detail::label("communicator", group), timeout);
    comm->expose();
    if (round != nullptr) {
        comm->join(*round);
    }
    return {comm, std::move(group), comm->device()};
}

std::vector<Made> make_supervised_set(const ddl_nccl_calls& calls, const Request& request, int count,
                                      const int* devices, const World& world, const Store* store, Round* round) {
    if (count < 1) {
        throw Error(Errc::kInvalid, "communicator " + request.name + ": the number of devices must be at least 1");
    }
    // If the caller gives a store or a rule, equal names can belong to different communicators.
    std::optional<ddl::worker::nccl::NameInUse> name_in_use;
    if (store == nullptr && !request.colouring.rule && world.world_size > 1) {
        name_in_use.emplace(world, request.name);
    }
    std::optional<Store> own;
    // Only the round's own thread uses the round's store connection. Threads that shared a connection would block each
    // other while they wait for other ranks.
    if (store == nullptr && round != nullptr && ddlaunch::detail::RoundAccess::is_in_its_thread(*round)) {
        store = &round->store(ddlaunch::detail::connect_within(request.timeout));
    } else if (store == nullptr && world.launched) {
        store = &own.emplace(world.connect_store(ddlaunch::detail::connect_within(request.timeout)));
    }
    try {
        return ddl::worker::nccl::Bootstrap(calls, request, {count, devices}, world, store).run(round);
    } catch (const StoreError& error) {
        if (error.code() != StoreErrc::kTimeout) {
            throw;
        }
        throw Error(Errc::kTimeout, error.what());
    }
}

}  // namespace ddlaunch::nccl::detail
