// Matches the names of network interfaces against a pattern in the syntax of NCCL_SOCKET_IFNAME.
//
// "eth,ib" lists prefixes, "=eth0" lists whole names, and "^" in front of either selects all other interfaces.
#pragma once

#include <algorithm>
#include <string_view>

#include "base/text.hpp"

namespace ddl {

// Whether NCCL would use this value of NCCL_SOCKET_IFNAME. It ignores a value that is empty or a single character.
[[nodiscard]] inline bool is_interface_pattern(std::string_view setting) {
    return setting.size() > 1;
}

[[nodiscard]] inline bool selects_interface(std::string_view pattern, std::string_view name) {
    const bool is_negated = pattern.starts_with('^');
    pattern.remove_prefix(is_negated ? 1 : 0);
    const bool is_exact = pattern.starts_with('=');
    pattern.remove_prefix(is_exact ? 1 : 0);
    const bool is_listed = std::ranges::any_of(split(pattern, ','), [is_exact, name](std::string_view entry) {
        return !entry.empty() && (is_exact ? name == entry : name.starts_with(entry));
    });
    return is_listed != is_negated;
}

}  // namespace ddl
