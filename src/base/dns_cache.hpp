// Defines how long the DNS name of a replaced Kubernetes pod may still resolve to the old pod's address.
#pragma once

#include <chrono>

#include "base/time.hpp"

namespace ddl {

// With kubeadm's settings, CoreDNS caches answers for 30 s. The other 10 s allow for publishing the new DNS record and
// for the next attempt to connect.
inline constexpr Duration kStaleNameLasts = std::chrono::seconds(40);

}  // namespace ddl
