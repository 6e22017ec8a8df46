// Reads ELF files without libdw, which a plain launch does not load: where a process has their parts, and the
// libraries that they need.
//
// Pure and bounded: the caller reads the bytes, which may be anything. Only little-endian 64-bit files are understood,
// which is what ddlaunch runs on; of all others nothing is known.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::stacks {

// A file that is mapped into a process, or a part of it.
struct Mapping {
    std::uint64_t begin = 0;
    std::uint64_t end = 0;
    std::uint64_t offset = 0;  // of `begin` in the file
    std::string path;
    std::string device{};
    std::string inode{};

    friend bool operator==(const Mapping&, const Mapping&) = default;
};

// The lines of /proc/PID/maps that are about files and have this `flag`: 'x' for executable, or 's' for shared.
[[nodiscard]] std::vector<Mapping> parse_memory_map(std::string_view text, char flag = 'x');

// Bytes of a file; fewer than asked for at its end.
using ReadAt = std::function<std::string(std::uint64_t offset, std::size_t size)>;

// Where a process has the object of this name, of a file of which `mapping` is a part; nullopt: it does not export one.
[[nodiscard]] std::optional<std::uint64_t> address_of_object(const ReadAt& read, const Mapping& mapping,
                                                             std::string_view name);

struct AddressRange {
    std::uint64_t begin = 0;
    std::uint64_t end = 0;
};

// Where a process has the zero-initialised data (.bss) of a file of which `mapping` is a part; empty: nowhere.
[[nodiscard]] AddressRange zeroed_data_of(const ReadAt& read, const Mapping& mapping);

// Whether the file has an ELF note with this owner, of type 1 and without content.
[[nodiscard]] bool has_note(const ReadAt& read, std::string_view owner);

struct ElfNeeds {
    std::vector<std::string> libraries;  // DT_NEEDED
    std::string rpath;                   // searched before LD_LIBRARY_PATH, also for what the libraries need
    std::string runpath;                 // searched after it
};

// nullopt: not such a file. A static program needs nothing.
[[nodiscard]] std::optional<ElfNeeds> elf_needs(const ReadAt& read);

}  // namespace ddl::stacks
