// The PMIx process is a second instance of the ddlaunch binary that runs libpmix's server for one round on one node.
//
// libpmix starts threads and blocks, so it is kept out of the agent. run::MpiRound starts the process with a socket as
// os::kPassedDescriptor, over which both sides send wire::MpiRecord messages. The process makes no decisions, and exits
// when the socket closes. Open MPI's ranks share memory only if they share a server, so the agents of a machine's other
// Slurm tasks connect to the first task's process, and only listen to it.
#pragma once

#include <string>
#include <string_view>

namespace ddl::run {

// The flag that makes ddlaunch run as the PMIx process: ddlaunch --serve-pmix LIBRARY DIRECTORY
inline constexpr std::string_view kServePmix = "--serve-pmix";

[[noreturn]] void serve_pmix(const std::string& library, const std::string& directory);

}  // namespace ddl::run
