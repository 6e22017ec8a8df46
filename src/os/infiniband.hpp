// Reads the state of this machine's InfiniBand and RoCE ports from /sys/class/infiniband.
//
// The node's hardware checks call this. Reading a port queries the adapter's firmware, so it may block.
#pragma once

#include <vector>

#include "base/hardware.hpp"

namespace ddl::os {

[[nodiscard]] bool has_infiniband();  // never blocks
[[nodiscard]] std::vector<PortHealth> infiniband_ports(const std::vector<int>& worker_pids = {});

}  // namespace ddl::os
