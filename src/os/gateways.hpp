// Finds the gateways of this network namespace's default routes, in the kernel's routing tables under /proc/net.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace ddl::os {

// Returns the numeric addresses of the gateways, given the texts of /proc/net/route and /proc/net/ipv6_route.
[[nodiscard]] std::vector<std::string> default_gateways_in(std::string_view ipv4_table, std::string_view ipv6_table);
[[nodiscard]] std::vector<std::string> default_gateways();

}  // namespace ddl::os
