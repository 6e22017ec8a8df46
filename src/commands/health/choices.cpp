#include "commands/health/choices.hpp"

#include <algorithm>

#include "base/interface_pattern.hpp"
#include "base/text.hpp"

namespace ddl::commands::health {
namespace {

std::string first_match(std::string_view pattern, const std::vector<std::string>& names) {
    for (const std::string& name : names) {
        if (selects_interface(pattern, name)) {
            return name;
        }
    }
    return "";
}

}  // namespace

std::vector<int> partners(int node, int nodes) {
    const int next = (node + 1) % nodes;
    const int previous = (node + nodes - 1) % nodes;
    const int half = nodes / 2;
    // With an odd number of nodes, the last node is left over when the nodes are paired.
    const bool left_over = node == 2 * half;
    const bool next_first = node % 2 == 0 && !left_over;
    const int opposite = left_over ? half - 1 : (node + half) % (2 * half);
    const int extra = nodes % 2 == 1 && node == half - 1 ? nodes - 1 : node;
    std::vector<int> found;
    for (const int peer : {next_first ? next : previous, next_first ? previous : next, opposite, extra}) {
        if (peer >= 0 && peer != node && std::count(found.begin(), found.end(), peer) == 0) {
            found.push_back(peer);
        }
    }
    return found;
}

std::string nccl_interface(std::string_view setting, const std::vector<std::string>& names) {
    if (is_interface_pattern(setting)) {
        return first_match(setting, names);
    }
    for (const char* pattern : {"ib", "^docker,lo", "docker", "lo"}) {
        if (std::string name = first_match(pattern, names); !name.empty()) {
            return name;
        }
    }
    return "";
}

std::string gloo_interface(std::string_view setting, const std::vector<std::string>& names) {
    for (const std::string_view entry : split(setting, ',')) {
        if (!entry.empty() && std::count(names.begin(), names.end(), entry) == 0) {
            return "";
        }
    }
    return std::string(setting.substr(0, setting.find(',')));
}

}  // namespace ddl::commands::health
