#include "os/process_counters.hpp"

#include <filesystem>
#include <string_view>
#include <vector>

#include "base/text.hpp"
#include "os/ports.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

std::string proc_file(pid_t pid, const std::string& name) {
    return read_whole("/proc/" + std::to_string(pid) + "/" + name).value_or("");
}

// Returns the number in the line of `text` that begins with `key`.
std::int64_t number_after(std::string_view text, std::string_view key) {
    for (const std::string_view line : split(text, '\n')) {
        if (line.starts_with(key)) {
            return parse_integer(trim(line.substr(key.size()))).value_or(0);
        }
    }
    return 0;
}

}  // namespace

IoCounters read_io_counters(pid_t pid) {
    const std::string text = proc_file(pid, "io");
    return {number_after(text, "rchar:"), number_after(text, "read_bytes:"), number_after(text, "wchar:"),
            number_after(text, "syscw:"), number_after(text, "syscr:")};
}

std::optional<ThreadCounters> read_thread_counters(pid_t pid, pid_t thread) {
    const std::string text = proc_file(pid, "task/" + std::to_string(thread) + "/schedstat");
    const std::vector<std::string_view> fields = split(trim(text), ' ');
    if (fields.size() < 3) {
        return std::nullopt;
    }
    return ThreadCounters{std::chrono::nanoseconds(parse_integer(fields[0]).value_or(0)),
                          parse_integer(fields[2]).value_or(0)};
}

std::string descriptor_target(pid_t pid, int fd) {
    std::error_code error;
    return std::filesystem::read_symlink("/proc/" + std::to_string(pid) + "/fd/" + std::to_string(fd), error);
}

std::map<int, std::string> descriptor_targets(pid_t pid) {
    std::map<int, std::string> targets;
    for (const int fd : descriptors_of(pid)) {
        targets[fd] = descriptor_target(pid, fd);
    }
    return targets;
}

bool is_gpu_device(const std::string& target) {
    return starts_with_any(target, {"/dev/nvidia", "/dev/kfd", "/dev/dri/render", "/dev/dxg"});
}

std::int64_t file_position(pid_t pid, int fd) {
    return number_after(proc_file(pid, "fdinfo/" + std::to_string(fd)), "pos:");
}

std::map<std::string, TcpTraffic> read_tcp_traffic() {
    constexpr PortRange kKernelDefault{32768, 60999};
    const PortRange configured = local_port_range();
    const PortRange ephemeral = configured.first <= configured.last ? configured : kKernelDefault;
    std::map<std::string, TcpTraffic> found;
    for (const TcpSocket& socket : find_tcp_sockets({TcpQuery::State::kEstablished})) {
        found[socket.name()] = {socket.carried, socket.local_port, socket.remote_port,
                                ephemeral.meets(socket.local_port, socket.local_port),
                                ephemeral.meets(socket.remote_port, socket.remote_port)};
    }
    return found;
}

}  // namespace ddl::os
