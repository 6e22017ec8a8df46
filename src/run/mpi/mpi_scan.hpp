// The helper process ddl-mpi-watch: looks in /proc for a worker, or a descendant of one, that has started MPI.
//
// Forked by MpiWatch. It is a process of its own because a read of a worker's memory map can block. It only reads, and
// needs no ptrace.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "os/fd.hpp"

namespace ddl::run {

// The first byte of the answer has this value, unless the process may merely have loaded its MPI library.
inline constexpr char kCertainMpiStart = '!';

// Scans `workers` until it finds a process that has started MPI without a launcher, sends one byte and its name (as in
// "train (pid 7)") to `agent`, and returns. It also returns when the socket is closed. Each packet from `agent` is the
// pid_t of another worker to scan. `ignored` has the environment entries that do not count as a sign of a launcher.
void scan_for_mpi(const os::Fd& agent, const std::vector<pid_t>& workers, const std::vector<std::string>& ignored);

}  // namespace ddl::run
