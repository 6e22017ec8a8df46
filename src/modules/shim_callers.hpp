// Tells the shim's replacements of libc functions whether the executable has called them, or a shared library.
//
// This code takes no lock and allocates no memory, so it may run in a signal handler or an allocator.
#pragma once

#include <link.h>
#include <sys/auxv.h>

#include <algorithm>
#include <cstdint>
#include <span>

namespace ddl::stacks {

// The segments of an executable or a shared library, and the address at which it is loaded.
struct LoadedObject {
    std::span<const ElfW(Phdr)> segments;
    std::uintptr_t base = 0;

    [[nodiscard]] bool contains(const void* code) const {
        const std::uintptr_t address = reinterpret_cast<std::uintptr_t>(code) - base;
        return std::ranges::any_of(segments, [address](const auto& one) {
            return one.p_type == PT_LOAD && address - one.p_vaddr < one.p_memsz;
        });
    }
};

inline bool is_in_executable(const void* code) {
    const std::span segments(reinterpret_cast<const ElfW(Phdr)*>(::getauxval(AT_PHDR)), ::getauxval(AT_PHNUM));
    const auto table = std::ranges::find(segments, PT_PHDR, &ElfW(Phdr)::p_type);
    return LoadedObject{segments, table == segments.end() ? 0 : ::getauxval(AT_PHDR) - table->p_vaddr}.contains(code);
}

}  // namespace ddl::stacks
