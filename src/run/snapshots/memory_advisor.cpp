#include "run/snapshots/memory_advisor.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <utility>

#include "os/clock.hpp"
#include "os/unix_socket.hpp"

namespace ddl::run {

wire::PartAnswer MemoryAdvisor::answer(int connection) {
    holders_.insert(os::peer_pid(connection));
    const std::vector<MemoryLimit> limits = read_limits();
    return {.value = core::present_memory_room(limits), .text = wire::encode_memory_advice(advice_for(limits))};
}

wire::MemoryAdvice MemoryAdvisor::advice() {
    return advice_for(read_limits());
}

wire::MemoryAdvice MemoryAdvisor::advice_for(const std::vector<MemoryLimit>& limits) {
    return policy_.advise(limits, os::now(), [this] { return count_snapshot_bytes(); });
}

std::vector<MemoryLimit> MemoryAdvisor::read_limits() {
    if (!meter_) {
        meter_.emplace();
    }
    return meter_->read();
}

std::optional<std::int64_t> MemoryAdvisor::count_snapshot_bytes() {
    namespace fs = std::filesystem;
    std::int64_t bytes = 0;
    std::set<std::pair<dev_t, ino_t>> counted;
    const auto add_file = [&bytes, &counted](const fs::path& path) {
        if (struct stat facts{};
            ::stat(path.c_str(), &facts) == 0 && counted.emplace(facts.st_dev, facts.st_ino).second) {
            bytes += facts.st_size;
        }
    };
    std::error_code error;
    for (fs::recursive_directory_iterator file(staging_directory_, error); file != end(file); file.increment(error)) {
        add_file(*file);
    }
    bool is_known = true;
    holders_.insert(::getpid());
    for (const pid_t pid : std::exchange(holders_, {})) {
        fs::directory_iterator file(fs::path("/proc") / std::to_string(pid) / "fd", error);
        if (!error) {
            holders_.insert(pid);
        } else if (pid == 0 || error != std::errc::no_such_file_or_directory) {
            // The process's buffers cannot be counted. SO_PEERCRED gives pid 0 for a process in another PID namespace.
            is_known = false;
        }
        for (; file != end(file); file.increment(error)) {
            if (fs::read_symlink(*file, error).native().starts_with("/memfd:ddlaunch-state")) {
                add_file(*file);
            }
            is_known = is_known && error != std::errc::permission_denied;
        }
    }
    return is_known ? std::optional(bytes) : std::nullopt;
}

}  // namespace ddl::run
