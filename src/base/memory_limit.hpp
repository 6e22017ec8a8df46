// Describes one limit on this node's memory, either the machine's or a cgroup's, and how much of it is in use.
//
// os::MemoryMeter reads these values, and core::MemoryPolicy acts on them. All amounts are in bytes.
#pragma once

#include <cstdint>
#include <string>

namespace ddl {

struct MemoryLimit {
    std::string name;  // Identifies the limit, and stays the same from one reading to the next.
    std::int64_t total = 0;
    std::int64_t used = 0;    // The memory in use, not counting the page cache of files.
    std::int64_t shared = 0;  // the part of `used` that is shared memory, which includes all snapshots
    bool kills = true;        // Whether exceeding the limit kills a program. Otherwise the program only slows down.
};

}  // namespace ddl
