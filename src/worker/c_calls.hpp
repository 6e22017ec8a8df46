// Defines what the source files of the C interface share: the structs behind its handles, and the helpers that turn C++
// exceptions into status codes and error messages.
//
// guarded() catches the exceptions, and also stores the message that ddl_last_error() returns.
#pragma once

#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "ddlaunch/ddlaunch.h"
#include "ddlaunch/elastic.hpp"
#include "wire/worker_message.hpp"
#include "worker/process_wide.hpp"

struct ddl_store {
    ddlaunch::Store store;
    std::string error;
};

struct ddl_round {
    ddlaunch::Round& round;
    ddl_world world;
    std::optional<ddl_store> store;
    ddl::wire::Raised raised;
    std::vector<std::shared_ptr<void>> kept{};  // keeps these objects alive until the round's training function returns
};

namespace ddl::worker::c {

[[nodiscard]] DDL_PROCESS_WIDE const char* last_error();  // returns the calling thread's last error message
// Makes `text` the last error, and returns `status`.
DDL_PROCESS_WIDE ddl_status failed(ddl_status status, const char* text);
// Makes the message of the exception that is being handled the last error, and returns the matching status.
DDL_PROCESS_WIDE ddl_status failed_by_exception();

// Copies `text` into the buffer `message` of `size` bytes, truncating it if necessary. `message` may be null.
void put(const char* text, char* message, std::size_t size);

// Runs `action` and returns its status. If it throws, passes the message to `tell`, and returns the matching status.
template <class Action, class Tell>
ddl_status guarded(Action&& action, Tell&& tell) {
    try {
        return action();
    } catch (const std::exception& error) {
        tell(dynamic_cast<const std::bad_alloc*>(&error) == nullptr ? error.what() : "no memory");
        return failed_by_exception();
    }
}

template <class Action>
ddl_status with_message(char* message, std::size_t message_size, Action&& action) {
    return guarded(
        [&] {
            action();
            return DDL_OK;
        },
        [&](const char* text) { put(text, message, message_size); });
}

// Checks that `argument`, a data or function pointer, is not null. guarded() turns the exception into DDL_INVALID.
template <class Pointer>
void need(Pointer argument, const char* name) {
    if (argument == nullptr) {
        throw ddlaunch::StoreError(ddlaunch::StoreErrc::kInvalid, std::string(name) + " is NULL");
    }
}

[[nodiscard]] ddlaunch::Store::Timeout limit(std::int64_t milliseconds);
// Copies `value` into newly allocated memory in `bytes`, and returns DDL_OK. Throws std::bad_alloc if memory runs out.
ddl_status give(const std::string& value, ddl_bytes* bytes);

[[nodiscard]] ddl_world world_of(const ddlaunch::World& world);
[[nodiscard]] ddlaunch::World world_of(const ddl_world& world);

}  // namespace ddl::worker::c
