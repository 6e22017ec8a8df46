#include "os/process_counters.hpp"

#include <arpa/inet.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <sys/socket.h>

#include <cstring>
#include <filesystem>
#include <string_view>
#include <vector>

#include "base/text.hpp"
#include "os/fd.hpp"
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

template <class T>
T value_at(std::string_view bytes, std::size_t offset) {
    T value{};
    if (offset + sizeof value <= bytes.size()) {
        std::memcpy(&value, bytes.data() + offset, sizeof value);
    }
    return value;
}

// Returns tcpi_bytes_acked plus tcpi_bytes_received from a socket's netlink attributes. They are read by offset,
// because the C library's struct tcp_info lacks them, although <linux/tcp.h> has had them since Linux 4.1.
std::int64_t bytes_in_attributes(std::string_view attributes) {
    constexpr std::size_t kBytesAcked = 120;
    constexpr std::size_t kBytesReceived = 128;
    constexpr std::size_t kAlignment = 4;
    for (std::size_t at = 0; at < attributes.size();) {
        const auto header = value_at<nlattr>(attributes, at);
        if (header.nla_len < sizeof header) {
            break;
        }
        if (header.nla_type == INET_DIAG_INFO) {
            const std::string_view info = attributes.substr(at + sizeof header, header.nla_len - sizeof header);
            return value_at<std::int64_t>(info, kBytesAcked) + value_at<std::int64_t>(info, kBytesReceived);
        }
        at += (header.nla_len + kAlignment - 1) / kAlignment * kAlignment;
    }
    return 0;
}

// Adds the established TCP connections of one address family to `found`, using sock_diag(7). The kernel produces its
// answer during send() and recv(), so neither call waits.
void add_connections(std::uint8_t family, const PortRange& ephemeral, std::map<std::string, TcpTraffic>& found) {
    constexpr unsigned kEstablished = 1;
    struct {
        nlmsghdr header;
        inet_diag_req_v2 body;
    } request{};
    request.header = {sizeof request, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_DUMP, 0, 0};
    request.body.sdiag_family = family;
    request.body.sdiag_protocol = IPPROTO_TCP;
    request.body.idiag_ext = 1U << (INET_DIAG_INFO - 1U);
    request.body.idiag_states = 1U << kEstablished;
    const Fd kernel(::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
    if (!kernel || ::send(kernel.get(), &request, sizeof request, 0) < 0) {
        return;
    }
    constexpr std::size_t kHeaders = sizeof(nlmsghdr) + sizeof(inet_diag_msg);
    std::string buffer(std::size_t{32} * 1024, '\0');
    for (ssize_t size = 0; (size = ::recv(kernel.get(), buffer.data(), buffer.size(), MSG_DONTWAIT)) > 0;) {
        for (std::string_view rest(buffer.data(), static_cast<std::size_t>(size)); !rest.empty();) {
            const auto header = value_at<nlmsghdr>(rest, 0);
            if (header.nlmsg_type != SOCK_DIAG_BY_FAMILY || header.nlmsg_len < kHeaders ||
                header.nlmsg_len > rest.size()) {
                return;
            }
            const auto socket = value_at<inet_diag_msg>(rest, sizeof header);
            const std::uint16_t local_port = ntohs(socket.id.idiag_sport);
            const std::uint16_t remote_port = ntohs(socket.id.idiag_dport);
            found["socket:[" + std::to_string(socket.idiag_inode) + "]"] = {
                bytes_in_attributes(rest.substr(kHeaders, header.nlmsg_len - kHeaders)), local_port, remote_port,
                ephemeral.meets(local_port, local_port), ephemeral.meets(remote_port, remote_port)};
            rest.remove_prefix(std::min<std::size_t>(NLMSG_ALIGN(header.nlmsg_len), rest.size()));
        }
    }
}

}  // namespace

IoCounters read_io_counters(pid_t pid) {
    const std::string text = proc_file(pid, "io");
    return {number_after(text, "rchar:"), number_after(text, "read_bytes:"), number_after(text, "wchar:"),
            number_after(text, "syscw:")};
}

std::optional<Duration> read_thread_cpu_time(pid_t pid, pid_t thread) {
    const std::string text = proc_file(pid, "task/" + std::to_string(thread) + "/schedstat");
    const std::optional<std::int64_t> nanoseconds = parse_integer(std::string_view(text).substr(0, text.find(' ')));
    return nanoseconds ? std::optional(Duration(std::chrono::nanoseconds(*nanoseconds))) : std::nullopt;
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

std::int64_t file_position(pid_t pid, int fd) {
    return number_after(proc_file(pid, "fdinfo/" + std::to_string(fd)), "pos:");
}

std::map<std::string, TcpTraffic> read_tcp_traffic() {
    constexpr PortRange kKernelDefault{32768, 60999};
    const PortRange configured = local_port_range();
    const PortRange ephemeral = configured.first <= configured.last ? configured : kKernelDefault;
    std::map<std::string, TcpTraffic> found;
    add_connections(AF_INET, ephemeral, found);
    add_connections(AF_INET6, ephemeral, found);
    return found;
}

}  // namespace ddl::os
