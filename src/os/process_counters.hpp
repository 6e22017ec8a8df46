// Reads the kernel's counters of a process's activity: bytes moved on files and TCP connections, and CPU time per
// thread.
//
// run::WorkMeter calls these functions every few seconds. They need neither the process's memory nor a file server, so
// they never block. If something no longer exists, or may not be read, the result is zero or empty.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "os/tcp_sockets.hpp"

namespace ddl::os {

// The counts include the children that the process has reaped. They leave out send(2) and recv(2).
struct IoCounters {
    std::int64_t read_bytes = 0;     // bytes read with read(2) and related calls
    std::int64_t fetched_bytes = 0;  // bytes fetched from storage, including those for mapped files
    std::int64_t written_bytes = 0;  // bytes written with write(2) and related calls, to any kind of descriptor
    std::int64_t write_calls = 0;
    std::int64_t read_calls = 0;
};
[[nodiscard]] IoCounters read_io_counters(pid_t pid);

struct ThreadCounters {
    Duration cpu_time{};
    std::int64_t runs = 0;  // how often the thread has been given a CPU
};
// Returns nothing if the kernel keeps no scheduler statistics.
[[nodiscard]] std::optional<ThreadCounters> read_thread_counters(pid_t pid, pid_t thread);

// Returns what a descriptor leads to, such as "/data/shard", "socket:[4711]" or "pipe:[4712]".
[[nodiscard]] std::string descriptor_target(pid_t pid, int fd);
[[nodiscard]] std::map<int, std::string> descriptor_targets(pid_t pid);
// Whether a descriptor's target is a device file through which a process uses a GPU.
[[nodiscard]] bool is_gpu_device(const std::string& target);
// Returns the file offset of the process's descriptor `fd`. That is zero for a pipe or a terminal.
[[nodiscard]] std::int64_t file_position(pid_t pid, int fd);

// Describes one TCP connection. A port is ephemeral if it lies in this machine's net.ipv4.ip_local_port_range.
struct TcpTraffic {
    TcpCounters carried{};
    std::uint16_t local_port = 0;
    std::uint16_t remote_port = 0;
    bool has_ephemeral_local_port = false;
    bool has_ephemeral_remote_port = false;
};
// Returns the established TCP connections of this network namespace. Each key is the socket's name in the form that
// descriptor_target() returns.
[[nodiscard]] std::map<std::string, TcpTraffic> read_tcp_traffic();

}  // namespace ddl::os
