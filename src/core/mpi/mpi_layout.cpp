#include "core/mpi/mpi_layout.hpp"

#include <algorithm>
#include <limits>
#include <set>

#include "wire/pmi.hpp"

namespace ddl::core {
namespace {

// Gives every node a distinct, non-empty host name. Commas and brackets are removed, because PMIx separates names with
// commas and uses brackets to compress lists of names.
void make_hosts_unique(std::vector<MpiNode>& nodes) {
    std::set<std::string> taken;
    for (MpiNode& node : nodes) {
        std::erase_if(node.host, [](char c) { return c <= ' ' || c == ',' || c == '[' || c == ']'; });
        while (node.host.empty() || !taken.insert(node.host).second) {
            node.host += "-r" + std::to_string(node.first_rank);
        }
    }
}

}  // namespace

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
    make_hosts_unique(layout.nodes);
    return layout;
}

std::string pmi_process_mapping(const MpiLayout& layout) {
    // Clients read the whole reply line into a buffer of the maximum value's size, so leave room for the other fields.
    constexpr std::size_t kRestOfReply = 64;
    std::string text = "(vector";
    for (std::size_t first = 0, end = 0; first < layout.nodes.size(); first = end) {
        const int workers = layout.nodes[first].workers;
        while (end < layout.nodes.size() && layout.nodes[end].workers == workers) {
            ++end;
        }
        text += ",(" + std::to_string(first) + "," + std::to_string(end - first) + "," + std::to_string(workers) + ")";
    }
    return text.size() + kRestOfReply < wire::kPmiMaxValue ? text + ")" : "";
}

}  // namespace ddl::core
