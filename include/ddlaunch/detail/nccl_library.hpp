// What the NCCL headers call in the worker library (src/worker/nccl). Programs do not use it directly.
//
// It is part of the library's binary interface: layouts stay, and new virtual functions go to the end.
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

// One communicator with its deadlines. nccl_communicator.hpp has the contract of each function.
class Supervisor {
public:
    virtual ~Supervisor() = default;

    [[nodiscard]] virtual ncclComm* get() = 0;
    virtual void call(const char* what, int (*work)(const void* context, ncclComm* comm), const void* context) = 0;
    virtual void wait(int (*query)(void* stream), void* stream, std::chrono::milliseconds timeout) = 0;
    virtual void check() = 0;
    virtual void close() = 0;
    [[nodiscard]] virtual ncclComm* release() = 0;
    // The destructor's work.
    virtual void end(bool unwinding) noexcept = 0;

    // The part of abort() that does not block.
    virtual void request_abort() noexcept = 0;
    virtual void abort() noexcept = 0;
    [[nodiscard]] virtual bool aborted() const = 0;
};

// Options without NCCL's types.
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
    std::shared_ptr<Supervisor> supervisor;  // null: this rank has no colour
    Group group;
    int device = -1;
};

// Without a `store` it connects to the world's; without a launcher it needs none. `round` may be null.
[[nodiscard]] DDLAUNCH_API DDLAUNCH_VECTORS Made make_supervised(const ddl_nccl_calls& calls, const Request& request,
                                                                 const World& world, const Store* store, Round* round);

// The same with a rank for each of `count` devices; empty for a process without colour. `devices` may be null.
[[nodiscard]] DDLAUNCH_API DDLAUNCH_VECTORS std::vector<Made> make_supervised_set(const ddl_nccl_calls& calls,
                                                                                  const Request& request, int count,
                                                                                  const int* devices,
                                                                                  const World& world,
                                                                                  const Store* store, Round* round);

[[nodiscard]] DDLAUNCH_API DDLAUNCH_VECTORS Made adopt_supervised(const ddl_nccl_calls& calls, ncclComm* handle,
                                                                  Group group, std::chrono::milliseconds timeout,
                                                                  Round* round);

// For nccl_outer_group.hpp. Each calls its argument, which calls NCCL's function, and returns an ncclResult_t.
DDLAUNCH_API int start_group(int (*start)(const void*), const void* context) noexcept;
DDLAUNCH_API int end_group(int (*end)(const void*), const void* context) noexcept;

// The unique ids of exchange_ids(), as bytes.
[[nodiscard]] DDLAUNCH_API DDLAUNCH_VECTORS std::string exchange_id_bytes(const ddl_nccl_calls& calls,
                                                                          const Group& group, Store space, int roots,
                                                                          std::chrono::milliseconds timeout);

// Makes this rank's device the current one and returns it. `meet` blocks until the group's ranks have come; after it
// they know whether they share devices. `who` starts the text of an Error. `store` is null in a world of one.
DDLAUNCH_API DDLAUNCH_STRINGS int claim_device(const ddl_nccl_calls& calls, const Request& request, const World& world,
                                               const Store* store, const std::string& who,
                                               const std::function<void()>& meet);

}  // namespace detail

}  // namespace ddlaunch::nccl
