// Reads another process's list of memory mappings, the mapped files, and its memory.
//
// If something no longer exists, or may not be read, the result is empty.
#pragma once

#include "os/fd.hpp"
#include "stacks/elf.hpp"

namespace ddl::stacks {

[[nodiscard]] std::vector<Mapping> mappings_of(pid_t pid, char flag = 'x');  // as parse_memory_map()
// Opens the file at a Mapping's `path`, even if the process is in another mount namespace.
[[nodiscard]] os::Fd open_mapped_file(pid_t pid, const std::string& path);
// Returns the process's environment as it is now, whereas /proc shows it as it was at the start. Each entry is cut
// after 256 bytes.
[[nodiscard]] std::vector<std::string> present_environment(pid_t pid);
// Returns a function that reads from `file` at an offset. `file` must outlive that function.
[[nodiscard]] ReadAt reader_of(const os::Fd& file);

}  // namespace ddl::stacks
