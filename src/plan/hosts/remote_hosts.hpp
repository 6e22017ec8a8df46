// Which hosts and slots a job for many hosts is for: those of another launcher's line; else those that `--hostfile`,
// `--include`, `--exclude`, `--num-nodes` and `--num-gpus` mean; else, with `--launcher srun`, those of the Slurm job
// that this shell is in.
//
// Called by make_remote_plan(); the grammar of the file and the filters is hostfile.hpp's. Starts nothing.
#pragma once

#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"
#include "plan/host_facts.hpp"
#include "plan/hosts/hostfile.hpp"
#include "plan/hosts/remote_facts.hpp"

namespace ddl::plan {

struct RemoteHosts {
    std::vector<HostSlots> hosts;  // never empty
    std::vector<std::string> notes;
    std::string from = "--hostfile";  // who says so
    bool counted = true;              // false: their slots are not known here, and empty
};

[[nodiscard]] Result<RemoteHosts> choose_remote_hosts(const Requested& requested, const HostFacts& host,
                                                      const RemoteFacts& facts);

}  // namespace ddl::plan
