#include "core/mpi/mpi_layout.hpp"

#include <algorithm>
#include <limits>
#include <map>
#include <set>

#include "wire/pmi.hpp"

namespace ddl::core {
namespace {

// Gives every machine a distinct, non-empty host name. Commas and brackets are removed, because PMIx separates names
// with commas and uses brackets to compress lists of names.
void make_hosts_unique(std::vector<MpiMachine>& machines) {
    std::set<std::string> taken;
    for (MpiMachine& machine : machines) {
        std::erase_if(machine.host, [](char c) { return c <= ' ' || c == ',' || c == '[' || c == ']'; });
        while (machine.host.empty() || !taken.insert(machine.host).second) {
            machine.host += "-r" + std::to_string(machine.ranks.front());
        }
    }
}

// Returns the index of each node's machine. Machines are numbered in the order of their first ranks.
std::vector<std::size_t> machine_indices(const std::vector<MpiNode>& nodes) {
    std::map<int, std::size_t> known;
    std::vector<std::size_t> indices;
    for (const MpiNode& node : nodes) {
        const int key = node.machine >= 0 ? node.machine : -1 - node.first_rank;
        indices.push_back(known.try_emplace(key, known.size()).first->second);
    }
    return indices;
}

}  // namespace

std::vector<MpiMachine> MpiLayout::machines() const {
    const std::vector<std::size_t> indices = machine_indices(nodes);
    std::vector<MpiMachine> all;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (indices[i] == all.size()) {
            all.push_back({nodes[i].host, {}, nodes[i].pmix_socket});
        }
        MpiMachine& machine = all[indices[i]];
        ++machine.agents;
        for (int worker = 0; worker < nodes[i].workers; ++worker) {
            machine.ranks.push_back(nodes[i].first_rank + worker);
        }
    }
    make_hosts_unique(all);
    return all;
}

std::size_t machine_of(const std::vector<MpiMachine>& machines, int rank) {
    const auto has_rank = [rank](const MpiMachine& machine) {
        return std::ranges::binary_search(machine.ranks, rank);
    };
    return static_cast<std::size_t>(std::ranges::find_if(machines, has_rank) - machines.begin());
}

Result<MpiLayout> make_mpi_layout(const std::vector<wire::MpiRecord>& records, int own_first_rank) {
    MpiLayout layout;
    for (const wire::MpiRecord& record : records) {
        if (record.kind == wire::MpiRecord::Kind::kName) {
            layout.name = record.text;
        } else if (record.kind == wire::MpiRecord::Kind::kNode) {
            layout.nodes.push_back({record.rank, record.number, record.text});
        }
    }
    std::ranges::sort(layout.nodes, {}, &MpiNode::first_rank);
    int next = 0;
    for (const MpiNode& node : layout.nodes) {
        if (node.first_rank != next || node.workers < 1 || node.workers > std::numeric_limits<int>::max() - next) {
            return fail("the nodes disagree about rank " + std::to_string(next));
        }
        next += node.workers;
    }
    const auto own = std::ranges::find(layout.nodes, own_first_rank, &MpiNode::first_rank);
    if (own == layout.nodes.end() || layout.name.empty() || layout.name.size() >= wire::kPmiMaxName) {
        return fail("the list of the nodes is incomplete");
    }
    layout.own = static_cast<std::size_t>(own - layout.nodes.begin());
    for (const wire::MpiRecord& record : records) {
        const auto node = std::ranges::lower_bound(layout.nodes, record.rank, {}, &MpiNode::first_rank);
        if (record.kind == wire::MpiRecord::Kind::kTask && node != layout.nodes.end()) {
            node->machine = record.number;
            node->pmix_socket = record.text;
        }
    }
    return layout;
}

std::string pmi_process_mapping(const MpiLayout& layout) {
    // Clients read the whole reply line into a buffer of the maximum value's size, so leave room for the other fields.
    constexpr std::size_t kRestOfReply = 64;
    // A run is a number of consecutive ranks on one machine. A block of the text stands for equally long runs on
    // consecutive machines.
    struct Run {
        std::size_t machine = 0;
        int ranks = 0;
    };
    const std::vector<std::size_t> indices = machine_indices(layout.nodes);
    std::vector<Run> runs;
    for (std::size_t i = 0; i < indices.size(); ++i) {
        if (runs.empty() || runs.back().machine != indices[i]) {
            runs.push_back({indices[i]});
        }
        runs.back().ranks += layout.nodes[i].workers;
    }
    std::string text = "(vector";
    for (std::size_t first = 0, end = 0; first < runs.size(); first = end) {
        const auto [machine, ranks] = runs[first];
        while (end < runs.size() && runs[end].ranks == ranks && runs[end].machine == machine + (end - first)) {
            ++end;
        }
        text += ",(" + std::to_string(machine) + "," + std::to_string(end - first) + "," + std::to_string(ranks) + ")";
    }
    return text.size() + kRestOfReply < wire::kPmiMaxValue ? text + ")" : "";
}

}  // namespace ddl::core
