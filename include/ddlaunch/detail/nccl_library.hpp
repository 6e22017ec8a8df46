// Declares the functions of the worker library (src/worker/nccl) that ddlaunch's NCCL headers call. Programs do not use
// this header directly.
#pragma once

#include <ddlaunch/detail/nccl_calls.h>

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include <ddlaunch/detail/nccl_error.hpp>
#include <ddlaunch/elastic.hpp>
#include <ddlaunch/export.hpp>
#include <ddlaunch/group.hpp>

namespace ddlaunch::nccl {

constexpr int kRanksPerRoot = 128;

namespace detail {

inline constexpr char kNotLoaded[] = "DDL_NCCL_DLOPEN is defined: call ddl_nccl_use_library first";

// Owns one NCCL communicator and enforces time limits on its calls. The class Communicator in nccl_communicator.hpp
// forwards to these functions, and documents each of them.
class Supervisor {
public:
    virtual ~Supervisor() = default;

    [[nodiscard]] virtual ncclComm* get() = 0;
    virtual void call(const char* what, int (*work)(const void* context, ncclComm* comm), const void* context) = 0;
    virtual void wait(int (*query)(void* stream), void* stream, std::chrono::milliseconds timeout) = 0;
    virtual void check() = 0;
    virtual void close() = 0;
    [[nodiscard]] virtual ncclComm* release() = 0;
    // Does the work of Communicator's destructor. `unwinding` is true if an exception is propagating.
    virtual void end(bool unwinding) noexcept = 0;

    // Starts an abort like abort(), but does not wait for it.
    virtual void request_abort() noexcept = 0;
    virtual void abort() noexcept = 0;
    [[nodiscard]] virtual bool aborted() const = 0;
};

// Holds the members of nccl::Options in a form that needs none of NCCL's types.
struct Request {
    std::string name;
    Colouring colouring;
    std::chrono::milliseconds timeout{0};
    int device = -1;
    bool share_devices = false;
    int ranks_per_root = 0;
    std::function<void(const std::shared_ptr<Supervisor>&)> on_start;
    std::string config;  // the bytes of an ncclConfig_t
};

struct Made {
    std::shared_ptr<Supervisor> supervisor;  // null if this rank has no colour, and so belongs to no communicator
    Group group;
    int device = -1;
};

// Creates this rank's communicator and its Supervisor. If `store` is null, it connects to the job's store; a process
// without a launcher needs no store. `round` may be null.
[[nodiscard]] DDLAUNCH_API DDLAUNCH_VECTORS Made make_supervised(const ddl_nccl_calls& calls, const Request& request,
                                                                 const World& world, const Store* store, Round* round);

// Like make_supervised(), but this process gets one rank for each of `count` devices. The result is empty if the
// process has no colour, and so belongs to no communicator. `devices` may be null.
[[nodiscard]] DDLAUNCH_API DDLAUNCH_VECTORS std::vector<Made> make_supervised_set(const ddl_nccl_calls& calls,
                                                                                  const Request& request, int count,
                                                                                  const int* devices,
                                                                                  const World& world,
                                                                                  const Store* store, Round* round);

[[nodiscard]] DDLAUNCH_API DDLAUNCH_VECTORS Made adopt_supervised(const ddl_nccl_calls& calls, ncclComm* handle,
                                                                  Group group, std::chrono::milliseconds timeout,
                                                                  Round* round);

// nccl_outer_group.hpp wraps ncclGroupStart and ncclGroupEnd with these functions. Each calls its callback with
// `context`, and the callback calls NCCL's real function. The result is an ncclResult_t.
DDLAUNCH_API int start_group(int (*start)(const void*), const void* context) noexcept;
DDLAUNCH_API int end_group(int (*end)(const void*), const void* context) noexcept;

// Implements exchange_ids(): it exchanges the ncclUniqueIds of `roots` bootstrap roots through the store, and returns
// their bytes.
[[nodiscard]] DDLAUNCH_API DDLAUNCH_VECTORS std::string exchange_id_bytes(const ddl_nccl_calls& calls,
                                                                          const Group& group, Store space, int roots,
                                                                          std::chrono::milliseconds timeout);

// Makes this rank's CUDA device the current one, and returns its index. `meet` must block until all ranks of the group
// have arrived; only then can the function tell whether two ranks have chosen the same device. `who` is the prefix for
// error messages. `store` is null if the world has a single rank.
DDLAUNCH_API DDLAUNCH_STRINGS int claim_device(const ddl_nccl_calls& calls, const Request& request, const World& world,
                                               const Store* store, const std::string& who,
                                               const std::function<void()>& meet);

}  // namespace detail

}  // namespace ddlaunch::nccl
