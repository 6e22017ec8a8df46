// Implements judge_addressing() of judge.hpp, which checks the host names and network interfaces through which workers
// find each other.
#include <algorithm>

#include "base/text.hpp"
#include "commands/health/judge.hpp"
#include "plan/flags/grammar.hpp"

namespace ddl::commands::health {
namespace {

constexpr Advice kOtherName = {Severity::kWarning,
                               "connections to that name fail, or reach the wrong machine or network",
                               "correct /etc/hosts or the DNS entry; getent hosts NAME shows what a node sees"};
constexpr Advice kOwnName = {Severity::kWarning,
                             "PyTorch's Gloo backend listens on that address, which other nodes cannot reach",
                             "map the host name to the node's address in /etc/hosts, or set GLOO_SOCKET_IFNAME"};
constexpr Advice kNoInterface = {Severity::kError, "the workers there cannot connect to those of other nodes",
                                 "choose an interface that reaches the other nodes; ip -brief address lists them"};
constexpr Advice kOtherInterface = {
    Severity::kWarning, "this node's traffic uses a different network, which may be slower or not reach the others",
    "set NCCL_SOCKET_IFNAME and GLOO_SOCKET_IFNAME to the same network on all nodes"};
constexpr Advice kOtherMtu = {Severity::kWarning,
                              "packets that are too large for one end are lost, or all are cut to the smaller size",
                              "set the same MTU on all nodes and switch ports: ip link set INTERFACE mtu BYTES"};
constexpr Advice kLowSpeed = {Severity::kWarning, "every collective runs at the speed of the slowest link",
                              "check its cable and switch port; ethtool INTERFACE shows what was negotiated"};

bool share_address(std::string_view some, std::string_view others) {
    const std::string padded = concat({" ", others, " "});
    for (const std::string_view address : split(some, ' ')) {
        if (!plan::is_loopback_host(address) && padded.find(concat({" ", address, " "})) != std::string::npos) {
            return true;
        }
    }
    return false;
}

void judge_own_name(const NodeFacts& node, std::size_t index, Findings& findings) {
    if (!node.own_resolved.empty() && node.gloo.setting.empty() && !share_address(node.own_resolved, node.addresses)) {
        findings.add(kOwnName, index, {"its own host name resolves to ", node.own_resolved});
    }
}

// Checks that the partners of node `index` resolve its host name to one of its addresses. If none of them can resolve
// the name at all, nothing is reported, because that is normal for containers.
void judge_name(const Nodes& nodes, std::size_t index, Findings& findings) {
    const NodeFacts& owner = nodes[index];
    std::size_t right = 0;
    std::vector<std::size_t> mistaken;
    std::vector<std::string> answers;
    for (const Link& link : owner.links) {
        const NodeFacts& peer = nodes[static_cast<std::size_t>(link.peer)];
        for (const Link& back : peer.links) {
            if (back.peer != static_cast<std::int64_t>(index) || back.resolved.empty() ||
                peer.host_name == owner.host_name) {
                continue;
            }
            if (share_address(back.resolved, owner.addresses)) {
                ++right;
            } else {
                mistaken.push_back(static_cast<std::size_t>(link.peer));
                answers.push_back(back.resolved);
            }
        }
    }
    const bool all_alike = right == 0 && answers.size() > 1 &&
                           std::count(answers.begin(), answers.end(), answers.front()) == std::ssize(answers);
    if (all_alike && answers.front() != kNothing) {
        return findings.add(
            kOtherName, index,
            {"other nodes resolve ", owner.host_name, " to ", answers.front(), ", but it is at ", owner.address});
    }
    for (std::size_t i = 0; i < mistaken.size(); ++i) {
        if (answers[i] != kNothing || right >= mistaken.size()) {
            findings.add(
                kOtherName, mistaken[i],
                {"the name ", owner.host_name, " resolves to ", answers[i], ", but that node is at ", owner.address});
        }
    }
}

// Reports the nodes that resolve MASTER_ADDR differently from most nodes. Nodes on the master's own machine are
// skipped, because there the name may resolve to any local address.
void judge_master_name(const Nodes& nodes, Findings& findings) {
    std::vector<std::string> answers;
    for (const NodeFacts& node : nodes) {
        const bool counts = node.addresses != nodes.front().addresses && node.master_resolved != kNothing;
        answers.push_back(counts ? node.master_resolved : "");
    }
    const std::size_t usual = most_usual(answers);
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (!answers[i].empty() && answers[i] != answers[usual] && !share_address(answers[i], answers[usual])) {
            findings.add(
                kOtherName, i,
                {"MASTER_ADDR resolves to ", answers[i], ", but to ", answers[usual], " on ", nodes[usual].name});
        }
    }
}

// Checks the interface that NCCL or Gloo (`library`) would use on each node. Interface names and subnets may differ
// between healthy nodes, so the nodes are compared by whether their selected interface is the one that leads to the
// master.
void judge_choice(const Nodes& nodes, InterfaceChoice NodeFacts::*library, std::string_view variable,
                  Findings& findings) {
    std::vector<std::string> names(nodes.size());
    std::vector<std::string> networks(nodes.size());
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        const InterfaceChoice& choice = nodes[i].*library;
        if (!choice.setting.empty() && (choice.name.empty() || choice.name == "lo")) {
            findings.add(kNoInterface, i,
                         {variable, "=", choice.setting, " selects ",
                          choice.name.empty() ? "no interface that is up and has an address" : "the loopback interface",
                          "; the other nodes are reached through ", nodes[i].route});
        } else if (!choice.name.empty()) {
            names[i] = choice.name;
            networks[i] =
                choice.name == nodes[i].route ? "the network of MASTER_ADDR" : "not the network of MASTER_ADDR";
        }
    }
    const std::size_t usual = most_usual(networks);
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (!names[i].empty() && networks[i] != networks[usual] && names[i] != names[usual]) {
            findings.add(kOtherInterface, i,
                         {(nodes[i].*library).setting.empty() ? "the default of " : "", variable, " selects ", names[i],
                          " (", networks[i], "), but ", names[usual], " on ", nodes[usual].name});
        }
    }
}

const NodeFacts& usual_node(const Nodes& nodes, std::int64_t NodeFacts::*value) {
    std::vector<std::string> values;
    for (const NodeFacts& node : nodes) {
        values.push_back(node.*value == kUnknown ? "" : std::to_string(node.*value));
    }
    return nodes[most_usual(values)];
}

void judge_settings(const Nodes& nodes, Findings& findings) {
    const NodeFacts& by_mtu = usual_node(nodes, &NodeFacts::mtu);
    const NodeFacts& by_speed = usual_node(nodes, &NodeFacts::megabits);
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        const NodeFacts& node = nodes[i];
        if (node.mtu != kUnknown && node.mtu != by_mtu.mtu) {
            findings.add(kOtherMtu, i,
                         {"the MTU of ", node.interface, " is ", std::to_string(node.mtu), ", but ",
                          std::to_string(by_mtu.mtu), " on ", by_mtu.name});
        }
        if (node.megabits != kUnknown && node.megabits < by_speed.megabits) {
            findings.add(kLowSpeed, i,
                         {node.interface, " runs at ", std::to_string(node.megabits), " Mbit/s, but at ",
                          std::to_string(by_speed.megabits), " on ", by_speed.name});
        }
    }
}

}  // namespace

void judge_addressing(const Nodes& nodes, Findings& findings) {
    const auto beside_first = [&nodes](const NodeFacts& node) {
        return node.addresses == nodes.front().addresses;
    };
    if (std::all_of(nodes.begin(), nodes.end(), beside_first)) {
        return;  // All nodes are on one machine, where every address works.
    }
    judge_choice(nodes, &NodeFacts::nccl, "NCCL_SOCKET_IFNAME", findings);
    judge_choice(nodes, &NodeFacts::gloo, "GLOO_SOCKET_IFNAME", findings);
    judge_settings(nodes, findings);
    judge_master_name(nodes, findings);
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        judge_own_name(nodes[i], i, findings);
        judge_name(nodes, i, findings);
    }
}

}  // namespace ddl::commands::health
