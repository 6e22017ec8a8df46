#include "stacks/process_files.hpp"

#include <fcntl.h>

#include <algorithm>

#include "os/procfs.hpp"
#include "wire/words.hpp"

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

// The symbol __environ is looked up in the executable before libc, because an executable that uses `environ` has its
// own copy of that variable.
std::vector<std::string> present_environment(pid_t pid) {
    constexpr std::size_t kMaxEntries = 8192;
    constexpr std::size_t kEntryBytes = 256;
    const os::Fd memory(::open(("/proc/" + std::to_string(pid) + "/mem").c_str(), O_RDONLY | O_CLOEXEC));
    const ReadAt read = reader_of(memory);
    const auto pointer_at = [&read](std::uint64_t address) {
        const std::string bytes = read(address, wire::kWordBytes);
        return bytes.size() == wire::kWordBytes ? wire::word_at(bytes, 0) : 0;
    };
    std::uint64_t next = 0;
    const std::vector<Mapping> mappings = mappings_of(pid);
    for (auto mapping = mappings.begin(); mapping != mappings.end() && next == 0; ++mapping) {
        if (mapping == mappings.begin() || mapping->path.contains("/libc.so") || mapping->path.contains("/libc-")) {
            const os::Fd file = open_mapped_file(pid, mapping->path);
            next = pointer_at(address_of_object(reader_of(file), *mapping, "__environ").value_or(0));
        }
    }
    std::vector<std::string> environment;
    for (; environment.size() < kMaxEntries && pointer_at(next) != 0; next += wire::kWordBytes) {
        const std::string bytes = read(pointer_at(next), kEntryBytes);
        environment.push_back(bytes.substr(0, bytes.find('\0')));
    }
    return environment;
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
