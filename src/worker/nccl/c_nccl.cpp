// Implements the C interface <ddlaunch/nccl.h>. It creates a SupervisedComm and gives its NCCL handle to the program.
#include <algorithm>
#include <memory>
#include <mutex>
#include <vector>

#include "ddlaunch/detail/nccl_library.hpp"
#include "worker/c_calls.hpp"
#include "worker/nccl/loaded_nccl.hpp"
#include "worker/nccl/supervised_comm.hpp"

namespace ddl::worker::nccl {
namespace {

using ddlaunch::nccl::detail::Made;
using ddlaunch::nccl::detail::Request;

std::chrono::milliseconds timeout_of(std::int64_t milliseconds) {
    return milliseconds < 0 ? ddlaunch::StoreOptions().timeout : std::chrono::milliseconds(milliseconds);
}

Request request_of(const ddl_nccl_request& given) {
    c::need(given.name, "the name in the options");
    if (given.colour < DDL_NCCL_ALL_RANKS) {
        throw Error(Errc::kInvalid, "colour " + std::to_string(given.colour) + " is negative");
    }
    Request request;
    request.name = given.name;
    if (given.colour != DDL_NCCL_ALL_RANKS) {
        request.colouring.own = ddlaunch::Colour{given.colour, given.key};
    }
    request.timeout = timeout_of(given.timeout_ms);
    request.device = given.device;
    request.share_devices = given.share_devices != 0;
    request.ranks_per_root = given.ranks_per_root;
    request.config.assign(static_cast<const char*>(given.config), given.config_size);
    return request;
}

// Gives the NCCL handle to the program. Within a round, the SupervisedComm is kept until the round ends, so that it can
// interrupt the communicator if the round breaks.
ncclComm* lend(const std::shared_ptr<SupervisedComm>& comm, ddl_round* round) {
    static std::mutex mutex;  // several threads of a round may adopt communicators at the same time
    if (round != nullptr) {
        const std::lock_guard<std::mutex> lock(mutex);
        round->kept.emplace_back(nullptr, [comm](void* /*nothing*/) { comm->disown(); });
    }
    return comm->lend();
}

// Writes the handles of all the communicators to `comms`. If one of them fails, all are aborted and none is written.
void hand_over(const std::vector<Made>& made, ddl_round* round, ncclComm** comms) {
    const auto supervisor_of = [](const Made& one) {
        return std::static_pointer_cast<SupervisedComm>(one.supervisor);
    };
    std::vector<ncclComm*> handles;
    try {
        for (const Made& one : made) {
            handles.push_back(round == nullptr ? one.supervisor->release() : lend(supervisor_of(one), round));
            supervisor_of(one)->refuse_aborted("initialisation");
        }
    } catch (const std::exception&) {
        for (const Made& one : made) {
            supervisor_of(one)->abandon();
        }
        throw;
    }
    std::ranges::copy(handles, comms);
}

const ddl_nccl_calls& loaded(const ddl_nccl_calls* calls) {
    if (calls == nullptr) {
        throw Error(Errc::kInvalid, ddlaunch::nccl::detail::kNotLoaded);
    }
    return *calls;
}

ddl_status status_of_error(Errc code) {
    switch (code) {
        case Errc::kTimeout:
            return DDL_TIMEOUT;
        case Errc::kInvalid:
            return DDL_INVALID;
        case Errc::kUnsupported:
            return DDL_UNSUPPORTED;
        case Errc::kNccl:
        case Errc::kCuda:
        case Errc::kAborted:
            break;
    }
    return DDL_FAILED;
}

template <class Action>
ddl_status status_after(const Action& action) {
    try {
        action();
        return DDL_OK;
    } catch (const Error& error) {
        return c::failed(status_of_error(error.code()), error.what());
    } catch (const std::exception&) {
        return c::failed_by_exception();
    }
}

}  // namespace
}  // namespace ddl::worker::nccl

extern "C" {

ddl_status ddl_nccl_init_with(const ddl_nccl_calls* calls, const ddl_nccl_request* request, int in_round,
                              ddl_round* round, ncclComm** comm) {
    if (comm != nullptr && in_round != 0 && round == nullptr) {
        *comm = nullptr;
        return ddl::worker::c::failed(DDL_INVALID, "round is NULL");
    }
    return ddl_nccl_init_devices_with(calls, request, 1, nullptr, in_round != 0 ? round : nullptr, comm);
}

ddl_status ddl_nccl_init_devices_with(const ddl_nccl_calls* calls, const ddl_nccl_request* request, int count,
                                      const int* devices, ddl_round* round, ncclComm** comms) {
    namespace own = ddl::worker::nccl;
    return own::status_after([&] {
        ddl::worker::c::need(comms, "comm");
        std::fill_n(comms, count, nullptr);
        ddlaunch::Round* const entered = round != nullptr ? &round->round : nullptr;
        const auto world = entered != nullptr ? entered->world() : ddlaunch::World::from_environment();
        own::hand_over(ddlaunch::nccl::detail::make_supervised_set(own::loaded(calls), own::request_of(*request), count,
                                                                   devices, world, nullptr, entered),
                       round, comms);
    });
}

ddl_status ddl_nccl_adopt_with(const ddl_nccl_calls* calls, ncclComm* comm, ddl_round* round) {
    namespace own = ddl::worker::nccl;
    return own::status_after([&] {
        if (comm == nullptr) {
            return;
        }
        const auto adopted =
            own::SupervisedComm::adopt(own::loaded(calls), comm, "adopted communicator", own::timeout_of(DDL_DEFAULT));
        own::lend(adopted, round);
        if (round != nullptr) {
            adopted->join(round->round);
        }
    });
}

ddl_status ddl_nccl_wait_with(int (*query)(void*), ncclComm* comm, void* stream, int64_t timeout_ms) {
    namespace own = ddl::worker::nccl;
    return own::status_after([&] {
        const auto lent = own::SupervisedComm::find_lent(comm);
        if (!lent) {
            throw own::Error(own::Errc::kInvalid,
                             "ddl_nccl_wait: the communicator is not of this round; pass it to ddl_nccl_adopt first");
        }
        lent->wait(query, stream, own::timeout_of(timeout_ms));
    });
}

ddl_status ddl_nccl_use_library(void* library) {
    return ddl::worker::nccl::status_after([library] { ddl::worker::nccl::use_library(library); });
}

ddl_status ddl_nccl_destroy_with(const ddl_nccl_calls* calls, ncclComm* comm, int64_t timeout_ms) {
    namespace own = ddl::worker::nccl;
    return own::status_after([&] {
        if (comm == nullptr) {
            return;
        }
        const auto supervised = own::SupervisedComm::take_back(own::loaded(calls), comm);
        try {
            using Wait = own::SupervisedComm::Wait;
            supervised->close_within(own::timeout_of(timeout_ms), timeout_ms < 0 ? Wait::kBriefly : Wait::kToTheEnd);
        } catch (const own::Error& error) {
            supervised->end(true);
            if (error.code() != own::Errc::kAborted) {
                throw;
            }
        }
    });
}

}  // extern "C"
