// The interface of the module ddlaunch-unwind.so (src/modules/unwind.cpp), which links elfutils' libdw.
//
// Unwinder calls the module in the stack reader's process. The interface uses only plain C types, because the module
// has its own C++ runtime. The module never stops a thread, and never asks a server for debug information.
#pragma once

#include <cstddef>
#include <cstdint>

#include "stacks/registers.hpp"

namespace ddl::stacks {

inline constexpr std::uint32_t kUnwindVersion = 1;

// Describes one function at a code address. The strings are never null, and are valid until the callback that receives
// them returns.
struct CodePlace {
    const char* symbol;  // the mangled name, or empty if the code is stripped
    const char* module;  // the path of the executable or library, or empty if the address is in no file
    const char* build_id;
    std::uint64_t offset;  // the address within the module, in the form that addr2line takes
    const char* file;
    int line;
    bool is_inlined;  // whether this function is inlined into the one that is reported next
};

struct UnwindTarget {
    // The process to unwind, or 0 if it has ended. In that case `maps` says what it had mapped.
    int pid;
    // The memory map, in the format of /proc/PID/maps.
    const char* maps;
    // If false, no debug information is read, so frames have no source file or line.
    bool with_lines;
    // The first argument of open_file and read_word.
    void* context;
    // Opens a file that the process has mapped. Returns a descriptor, or -1.
    int (*open_file)(void* context, const char* path);
    bool (*read_word)(void* context, std::uint64_t address, std::uint64_t* word);
};

struct UnwindTable {
    std::uint32_t version;
    // Starts a session for one process. Returns null on failure, as when the process has mapped nothing.
    void* (*open)(const UnwindTarget* target);
    void (*close)(void* session);
    // Fills in one address for each frame, innermost first, and returns their number. A caller's address points into
    // its call instruction, not after it.
    std::size_t (*unwind)(void* session, const Registers* registers, std::uint64_t* addresses, std::size_t capacity);
    // Calls `add` for each function that is inlined at `address`, innermost first, and last for the enclosing function.
    void (*describe)(void* session, std::uint64_t address, void (*add)(void* context, const CodePlace* place),
                     void* context);
};

}  // namespace ddl::stacks
