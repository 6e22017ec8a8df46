// The shim's replacement for getenv(). It records which environment variables the executable reads, so that the worker
// library can treat them as settings of the training.
//
// The worker library reads the list through ddl_shim_variable(). Calls from shared libraries are not recorded.
// Allocators and signal handlers also call getenv(), even before any constructor has run, so it takes no lock and
// allocates no memory.
#include <dlfcn.h>
#include <sys/auxv.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cstdlib>
#include <cstring>

#include "modules/shim_callers.hpp"

#define DDL_EXPORT extern "C" __attribute__((visibility("default")))

namespace ddl::stacks {
namespace {

struct VariableSlot {
    std::atomic<bool> is_taken = false;
    std::atomic<bool> is_filled = false;
    std::array<char, 126> name{};
};
constinit std::array<VariableSlot, 512> variable_slots;
constinit std::atomic<char* (*)(const char*)> real_getenv = nullptr;

// The real getenv() is looked up in a constructor, because dlsym() may allocate memory, which our getenv() must not.
__attribute__((constructor)) void find_real_getenv() {
    real_getenv = reinterpret_cast<char* (*)(const char*)>(::dlsym(RTLD_NEXT, "getenv"));
}

// Adds `name` to the list unless it is there. Two threads may add the same name at once, which does no harm.
void note_variable(const char* name) {
    for (VariableSlot& slot : variable_slots) {
        if (slot.is_filled && std::strncmp(slot.name.data(), name, slot.name.size() - 1) == 0) {
            return;
        }
        if (!slot.is_taken && !slot.is_taken.exchange(true)) {
            std::strncpy(slot.name.data(), name, slot.name.size() - 1);
            slot.is_filled = true;
            return;
        }
    }
}

char* read_variable(const char* name, const void* caller) {
    if (is_in_executable(caller)) {
        note_variable(name);
    }
    if (const auto real = real_getenv.load()) {
        return real(name);
    }
    const std::size_t size = std::strlen(name);
    for (char** entry = environ; size > 0 && entry != nullptr && *entry != nullptr; ++entry) {
        if (std::strncmp(*entry, name, size) == 0 && (*entry)[size] == '=') {
            return *entry + size + 1;
        }
    }
    return nullptr;
}

}  // namespace

DDL_EXPORT char* getenv(const char* name) noexcept {
    return read_variable(name, __builtin_return_address(0));
}

DDL_EXPORT char* secure_getenv(const char* name) noexcept {
    return ::getauxval(AT_SECURE) != 0 ? nullptr : read_variable(name, __builtin_return_address(0));
}

// Returns the name at `index` among the variables that the executable has read, or null past the last one.
DDL_EXPORT const char* ddl_shim_variable(std::size_t index) noexcept {
    return index < variable_slots.size() && variable_slots[index].is_filled ? variable_slots[index].name.data()
                                                                            : nullptr;
}

}  // namespace ddl::stacks
