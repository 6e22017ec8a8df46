#include "worker/c_calls.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <cstring>
#include <new>

namespace ddl::worker::c {
namespace {

using ddlaunch::Store;
using ddlaunch::StoreErrc;

thread_local std::array<char, 1024> last_error_text{};

ddl_status status_of_code(StoreErrc code) {
    switch (code) {
        case StoreErrc::kTimeout:
            return DDL_TIMEOUT;
        case StoreErrc::kConnection:
            return DDL_CONNECTION;
        case StoreErrc::kProtocol:
            return DDL_PROTOCOL;
        case StoreErrc::kInvalid:
            return DDL_INVALID;
        case StoreErrc::kUnsupported:
            return DDL_UNSUPPORTED;
    }
    return DDL_FAILED;
}

}  // namespace

const char* last_error() {
    return last_error_text.data();
}

ddl_status failed(ddl_status status, const char* text) {
    put(text, last_error_text.data(), last_error_text.size());
    return status;
}

ddl_status failed_by_exception() {
    try {
        throw;
    } catch (const ddlaunch::StoreError& error) {
        return failed(status_of_code(error.code()), error.what());
    } catch (const ddlaunch::EnvironmentError& error) {
        return failed(DDL_ENVIRONMENT, error.what());
    } catch (const std::logic_error& error) {
        return failed(DDL_INVALID, error.what());
    } catch (const std::bad_alloc&) {
        return failed(DDL_NO_MEMORY, "no memory");
    } catch (const std::exception& error) {
        return failed(DDL_FAILED, error.what());
    }
}

void put(const char* text, char* message, std::size_t size) {
    if (message != nullptr && size > 0) {
        const std::size_t length = std::min(std::strlen(text), size - 1);
        std::memcpy(message, text, length);
        message[length] = '\0';
    }
}

Store::Timeout limit(std::int64_t milliseconds) {
    return milliseconds < 0 ? Store::kDefault : Store::Timeout(milliseconds);
}

ddl_status give(const std::string& value, ddl_bytes* bytes) {
    bytes->data = static_cast<char*>(std::malloc(value.size() + 1));
    if (bytes->data == nullptr) {
        throw std::bad_alloc();
    }
    std::memcpy(bytes->data, value.c_str(), value.size() + 1);
    bytes->size = value.size();
    return DDL_OK;
}

ddl_world world_of(const ddlaunch::World& world) {
    ddl_world result{};
    result.rank = world.rank;
    result.world_size = world.world_size;
    result.local_rank = world.local_rank;
    result.local_world_size = world.local_world_size;
    result.node = world.node;
    result.nodes = world.nodes;
    result.generation = world.generation;
    result.restart_count = world.restart_count;
    result.max_restarts = world.max_restarts;
    result.state_source = world.state_source;
    result.launched = world.launched ? 1 : 0;
    result.source = static_cast<ddl_source>(world.source);
    result.store_is_served = world.store_is_served ? 1 : 0;
    result.master_derived = world.master_derived ? 1 : 0;
    result.master_port = world.master_port;
    put(world.master_addr.c_str(), result.master_addr, sizeof result.master_addr);
    put(world.job_id.c_str(), result.job_id, sizeof result.job_id);
    return result;
}

// Converts the C struct to a World. Only the fields that connecting to the store and checkpoints need are copied.
ddlaunch::World world_of(const ddl_world& world) {
    ddlaunch::World result;
    result.rank = world.rank;
    result.world_size = world.world_size;
    result.local_rank = world.local_rank;
    result.local_world_size = world.local_world_size;
    result.node = world.node;
    result.nodes = world.nodes;
    result.generation = world.generation;
    result.restart_count = world.restart_count;
    result.launched = world.launched != 0;
    result.source = static_cast<ddlaunch::WorldSource>(world.source);
    result.store_is_served = world.store_is_served != 0;
    result.master_derived = world.master_derived != 0;
    result.master_addr = world.master_addr;
    result.master_port = world.master_port;
    result.job_id = world.job_id;
    return result;
}

}  // namespace ddl::worker::c
