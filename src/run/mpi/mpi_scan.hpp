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

// Each packet from `agent` is the pid_t of a further worker. The only answer names the first process found, as in
// "train (pid 7)". Returns after it, or when the socket is closed. `ignored`: see core::has_mpi_launcher().
void scan_for_mpi(const os::Fd& agent, const std::vector<pid_t>& workers, const std::vector<std::string>& ignored);

}  // namespace ddl::run
