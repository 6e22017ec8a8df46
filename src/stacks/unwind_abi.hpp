// The interface of the module ddlaunch-unwind.so (src/modules/unwind.cpp), which links elfutils' libdw.
//
// Called by Unwinder, in the stack reader's process. Only plain types cross it, because the module has a C++ runtime of
// its own. Nothing here stops a thread or asks a server for debug information.
#pragma once

#include <cstddef>
#include <cstdint>

#include "stacks/registers.hpp"

namespace ddl::stacks {

inline constexpr std::uint32_t kUnwindVersion = 1;

// The texts are never null, and last until the callback that is given them returns.
struct CodePlace {
    const char* symbol;  // mangled; empty: the code is stripped
    const char* module;  // a path; empty: the address is in no file
    const char* build_id;
    std::uint64_t offset;  // as addr2line takes it
    const char* file;
    int line;
    bool is_inlined;  // into the next place
};

struct UnwindTarget {
    int pid;                                            // 0: the process has ended, and `maps` tells what it had mapped
    const char* maps;                                   // as /proc/PID/maps
    bool with_lines;                                    // false: no debug information is read
    void* context;                                      // for the two functions
    int (*open_file)(void* context, const char* path);  // a descriptor, or -1
    bool (*read_word)(void* context, std::uint64_t address, std::uint64_t* word);
};

struct UnwindTable {
    std::uint32_t version;
    void* (*open)(const UnwindTarget* target);  // a session; null: the process has mapped nothing
    void (*close)(void* session);
    // Fills in one address for each frame, innermost first, and returns how many. A caller's lies within its call.
    std::size_t (*unwind)(void* session, const Registers* registers, std::uint64_t* addresses, std::size_t capacity);
    // Calls `add` for each function that is inlined at the address, innermost first, and then for the one that has it.
    void (*describe)(void* session, std::uint64_t address, void (*add)(void* context, const CodePlace* place),
                     void* context);
};

}  // namespace ddl::stacks
