// How long the name of a pod can still lead to the pod that it replaces.
#pragma once

#include <chrono>

#include "base/time.hpp"

namespace ddl {

// CoreDNS caches answers for 30 s, as kubeadm sets it up. The rest is for the new record and for the next connection.
inline constexpr Duration kStaleNameLasts = std::chrono::seconds(40);

}  // namespace ddl
