// The ports of this machine's InfiniBand and RoCE adapters, as /sys/class/infiniband shows them.
//
// Called by whoever judges the node's hardware. Reading a port asks the adapter's firmware, so it may block.
#pragma once

#include <vector>

#include "base/hardware.hpp"

namespace ddl::os {

[[nodiscard]] bool has_infiniband();  // never blocks
[[nodiscard]] std::vector<PortHealth> infiniband_ports(const std::vector<int>& worker_pids = {});

}  // namespace ddl::os
