#include "stacks/process_files.hpp"

#include <fcntl.h>

#include <algorithm>

#include "os/procfs.hpp"

namespace ddl::stacks {

std::vector<Mapping> mappings_of(pid_t pid, char flag) {
    return parse_memory_map(os::read_whole("/proc/" + std::to_string(pid) + "/maps").value_or(""), flag);
}

// If the target process has called chroot, /proc shows its paths relative to our own root. So the plain path is tried
// if the file is not found below /proc/PID/root.
os::Fd open_mapped_file(pid_t pid, const std::string& path) {
    constexpr int kFlags = O_RDONLY | O_CLOEXEC | O_NONBLOCK;
    const int fd = ::open(("/proc/" + std::to_string(pid) + "/root" + path).c_str(), kFlags);
    return os::Fd(fd >= 0 ? fd : ::open(path.c_str(), kFlags));
}

ReadAt reader_of(const os::Fd& file) {
    return [&file](std::uint64_t offset, std::size_t size) {
        std::string bytes(size, '\0');
        const ssize_t got = file ? ::pread(file.get(), bytes.data(), size, static_cast<off_t>(offset)) : 0;
        bytes.resize(static_cast<std::size_t>(std::max<ssize_t>(got, 0)));
        return bytes;
    };
}

}  // namespace ddl::stacks
