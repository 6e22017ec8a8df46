#include "worker/snapshots/device_memory.hpp"

#include <dlfcn.h>
#include <link.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstring>
#include <string>

namespace ddl::worker {
namespace {

// From cuda.h.
constexpr int kContextAttribute = 1;
constexpr int kMemoryTypeAttribute = 2;
constexpr unsigned kDeviceMemoryType = 2;
constexpr int kInvalidContext = 201;  // it and the lower results mean that CUDA is not in use

void check_driver(int result, const char* call) {
    if (result != 0) {
        throw_checkpoint_error(std::string(call) + " failed with CUDA error " + std::to_string(result));
    }
}

// Cheaper than a dlopen that fails, which searches the disk.
bool is_driver_loaded() {
    return ::dl_iterate_phdr([](dl_phdr_info* object, std::size_t,
                                void*) { return std::strstr(object->dlpi_name, "libcuda.so") != nullptr ? 1 : 0; },
                             nullptr) != 0;
}

template <class Function>
bool find_call(void* library, const char* name, Function& function) {
    function = reinterpret_cast<Function>(::dlsym(library, name));
    return function != nullptr;
}

}  // namespace

struct DeviceMemory::Driver {
    int (*get_attributes)(unsigned count, const int* attributes, void** values, std::uintptr_t address) = nullptr;
    int (*push_context)(void* context) = nullptr;
    int (*pop_context)(void** context) = nullptr;
    int (*synchronize)() = nullptr;
    int (*to_host)(void* to, std::uintptr_t from, std::size_t size) = nullptr;
    int (*to_device)(std::uintptr_t to, const void* from, std::size_t size) = nullptr;

    static const Driver* find() {
        static Driver driver;
        static const bool is_whole = [] {
            void* const library = ::dlopen("libcuda.so.1", RTLD_LAZY | RTLD_NOLOAD);
            return find_call(library, "cuPointerGetAttributes", driver.get_attributes) &&
                   find_call(library, "cuCtxPushCurrent_v2", driver.push_context) &&
                   find_call(library, "cuCtxPopCurrent_v2", driver.pop_context) &&
                   find_call(library, "cuCtxSynchronize", driver.synchronize) &&
                   find_call(library, "cuMemcpyDtoH_v2", driver.to_host) &&
                   find_call(library, "cuMemcpyHtoD_v2", driver.to_device);
        }();
        return is_whole ? &driver : nullptr;
    }
};

// Makes the context of a buffer current, once its work is done. Memory from a pool has none, and uses the thread's.
class DeviceMemory::Scope {
public:
    Scope(DeviceMemory& memory, const char* start, std::size_t size)
        : driver_(memory.driver_), address_(reinterpret_cast<std::uintptr_t>(start)) {
        if (driver_ == nullptr || size == 0) {
            return;
        }
        unsigned type = 0;
        void* context = nullptr;
        const std::array<int, 2> attributes{kMemoryTypeAttribute, kContextAttribute};
        std::array<void*, 2> values{&type, static_cast<void*>(&context)};
        const int result = driver_->get_attributes(attributes.size(), attributes.data(), values.data(), address_);
        check_driver(result > kInvalidContext ? result : 0, "cuPointerGetAttributes");
        is_device_ = result == 0 && type == kDeviceMemoryType;
        if (is_device_ && context != nullptr) {
            check_driver(driver_->push_context(context), "cuCtxPushCurrent");
            pushed_ = {context, Pop{driver_}};
        }
        if (is_device_ && std::ranges::count(memory.idle_contexts_, context) == 0) {
            const auto began = std::chrono::steady_clock::now();
            check_driver(driver_->synchronize(), "cuCtxSynchronize");
            memory.time_waited_ += std::chrono::steady_clock::now() - began;
            memory.idle_contexts_.push_back(context);
        }
    }

    [[nodiscard]] bool is_device() const {
        return is_device_;
    }
    [[nodiscard]] std::uintptr_t address() const {
        return address_;
    }

private:
    struct Pop {
        const Driver* driver;
        void operator()(void* context) const {
            driver->pop_context(&context);
        }
    };

    const Driver* driver_;
    std::uintptr_t address_;
    bool is_device_ = false;
    std::unique_ptr<void, Pop> pushed_;
};

DeviceMemory::DeviceMemory() : driver_(is_driver_loaded() ? Driver::find() : nullptr) {
}

void DeviceMemory::append(StateBuffer& to, std::string_view from) {
    const Scope scope(*this, from.data(), from.size());
    if (!scope.is_device()) {
        to.append(from);
        return;
    }
    to.append(from.size(), [this, &scope](std::span<char> piece, std::uint64_t offset) {
        check_driver(driver_->to_host(piece.data(), scope.address() + offset, piece.size()), "cuMemcpyDtoH");
    });
}

// A copy from pageable memory may return before it has arrived.
void DeviceMemory::fill(std::span<char> to, std::string_view from) {
    const Scope scope(*this, to.data(), to.size());
    if (!scope.is_device()) {
        from.copy(to.data(), to.size());
        return;
    }
    check_driver(driver_->to_device(scope.address(), from.data(), to.size()), "cuMemcpyHtoD");
    check_driver(driver_->synchronize(), "cuCtxSynchronize");
}

}  // namespace ddl::worker
