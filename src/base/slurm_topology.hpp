// Reads a node's position in the network from Slurm's environment variables.
//
// With a topology plugin, SLURM_TOPOLOGY_ADDR looks like "core.leaf7.n3". Without one, it is the node's name or unset.
#pragma once

#include <string>
#include <string_view>

namespace ddl {

// Returns the switches or the block above the node, such as "core.leaf7", or "" if they are not known. `text_of`
// returns the value of a variable as a string_view, which is empty if the variable is unset.
template <class Lookup>
[[nodiscard]] std::string slurm_switches(const Lookup& text_of) {
    const std::string_view address = text_of("SLURM_TOPOLOGY_ADDR");
    const std::string_view pattern = text_of("SLURM_TOPOLOGY_ADDR_PATTERN");
    const std::size_t node = address.rfind('.');
    const bool is_known = pattern.starts_with("switch") || pattern.starts_with("block");
    return is_known && node != std::string_view::npos ? std::string(address.substr(0, node)) : "";
}

}  // namespace ddl
