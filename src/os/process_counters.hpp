// The kernel's counters of what a process has done: bytes on files and TCP connections, and CPU time by thread.
//
// Called by run::WorkMeter every few seconds. None of these calls needs the process's memory or a file server, so none
// blocks. What is gone, or may not be read, counts as zero or as empty.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/time.hpp"

namespace ddl::os {

// The counts include the children that the process has reaped. They leave out send(2) and recv(2).
struct IoCounters {
    std::int64_t read_bytes = 0;     // by read(2) and its relatives
    std::int64_t fetched_bytes = 0;  // from storage, also for a mapped file
    std::int64_t written_bytes = 0;  // by write(2) and its relatives, to anything
    std::int64_t write_calls = 0;
};
[[nodiscard]] IoCounters read_io_counters(pid_t pid);

// Returns nothing if the kernel keeps no scheduler statistics.
[[nodiscard]] std::optional<Duration> read_thread_cpu_time(pid_t pid, pid_t thread);

// Returns what a descriptor leads to, such as "/data/shard", "socket:[4711]" or "pipe:[4712]".
[[nodiscard]] std::string descriptor_target(pid_t pid, int fd);
[[nodiscard]] std::map<int, std::string> descriptor_targets(pid_t pid);
// Returns zero for a pipe or a terminal.
[[nodiscard]] std::int64_t file_position(pid_t pid, int fd);

// A port is ephemeral if it lies in this machine's net.ipv4.ip_local_port_range.
struct TcpTraffic {
    std::int64_t bytes = 0;  // in both directions
    std::uint16_t local_port = 0;
    std::uint16_t remote_port = 0;
    bool has_ephemeral_local_port = false;
    bool has_ephemeral_remote_port = false;
};
// Returns the connections of this network namespace, by the name that descriptor_target() has for their sockets.
[[nodiscard]] std::map<std::string, TcpTraffic> read_tcp_traffic();

}  // namespace ddl::os
