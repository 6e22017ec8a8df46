// Declares the part of libpmix's binary interface that ddlaunch's PMIx server process uses.
//
// With these declarations, a build needs no PMIx headers, and one binary works with whichever libpmix a program brings.
// The PMIx standard keeps these layouts and numbers stable; a test compares them with the library's headers.
#pragma once

#include <sys/types.h>

#include <array>
#include <cstddef>
#include <cstdint>

namespace ddl::run::pmix {

using Status = int;
inline constexpr Status kSuccess = 0;
inline constexpr Status kNotSupported = -47;
// The operation has completed immediately, so its completion callback will not be called.
inline constexpr Status kOperationSucceeded = -157;

inline constexpr std::uint32_t kAllRanks = UINT32_MAX - 1;

enum class Type : std::uint16_t {
    kBool = 1,
    kString = 3,
    kUint16 = 13,
    kUint32 = 14,
    kInfo = 24,
    kArray = 39,
    kRank = 40,
    kRegex = 49,
};

struct Proc {
    std::array<char, 256> nspace{};
    std::uint32_t rank = 0;
};

struct Value {
    Type type{};
    std::array<std::uint64_t, 3> data{};  // a union of numbers and pointers
};

struct Info {
    std::array<char, 512> key{};
    std::uint32_t flags = 0;
    Value value;
};

struct Array {
    Type type{};
    std::size_t size = 0;
    void* items = nullptr;
};

using Release = void (*)(void* data);
using Completed = void (*)(Status, void* context);
using Fenced = void (*)(Status, const char* data, std::size_t size, void* context, Release, void* released);

struct Host {
    Status (*connected)(const Proc*, void* object, Completed, void* context) = nullptr;
    Status (*finalized)(const Proc*, void* object, Completed, void* context) = nullptr;
    Status (*abort)(const Proc*, void* object, int code, const char* message, Proc* targets, std::size_t count,
                    Completed, void* context) = nullptr;
    Status (*fence)(const Proc* members, std::size_t count, const Info*, std::size_t infos, char* data,
                    std::size_t size, Fenced, void* context) = nullptr;
    std::array<void*, 13> before_log{};
    void (*log)(const Proc*, const Info* entries, std::size_t count, const Info*, std::size_t infos, Completed,
                void* context) = nullptr;
    // Null entries for all remaining callbacks. Each libpmix release adds callbacks to this struct and copies as many
    // as it knows, so the padding is generous.
    std::array<void*, 110> unsupported{};
};

struct Library {
    Status (*server_init)(Host*, Info*, std::size_t) = nullptr;
    Status (*generate_regex)(const char* hosts, char** regex) = nullptr;
    Status (*generate_ppn)(const char* ranks, char** regex) = nullptr;
    Status (*register_nspace)(const char* nspace, int local, Info*, std::size_t, Completed, void*) = nullptr;
    Status (*register_client)(const Proc*, uid_t, gid_t, void* object, Completed, void*) = nullptr;
    Status (*setup_fork)(const Proc*, char*** environment) = nullptr;
    const char* (*error_string)(Status) = nullptr;
};

}  // namespace ddl::run::pmix
