// Implements judge_links() of judge.hpp, which decides which end of a broken or slow network link is at fault.
//
// A node is at fault if it has at least two partners, its links to all of them are bad, and one of those partners has a
// good link to some other node.
#include <algorithm>

#include "base/plural.hpp"
#include "base/text.hpp"
#include "commands/health/judge.hpp"

namespace ddl::commands::health {
namespace {

constexpr std::int64_t kSlowFactor = 4;
// A link that sends a block in this time (2 Gbit/s) is never reported as slow. Above that speed, a single TCP stream
// measures the CPUs more than the network.
constexpr std::int64_t kFastEnoughUs = 4000;

constexpr Advice kBlocked = {Severity::kError,
                             "NCCL and Gloo connect workers on ports that the kernel picks, so the job cannot start",
                             "allow all TCP ports between the nodes in the firewall, and check the routes"};
constexpr Advice kStalled = {
    Severity::kError, "workers connect, and then hang in their first large message",
    "raise the MTU of the switch ports and tunnels between the nodes, or lower the nodes' MTU"};
constexpr Advice kSlow = {
    Severity::kWarning, "every collective runs at the speed of the slowest link",
    "check its cable, switch port and other traffic (ethtool, ip -s link), or leave the node out"};

constexpr Advice kNcclBlocked = {
    Severity::kError, "a job that uses NCCL across these nodes would fail, hang, or compute wrong results",
    "check the adapters (ibstat) and the NCCL_* variables, and run the test again with NCCL_DEBUG=INFO"};

// The test results for both directions of the link between a node and its partner `peer`.
struct Pair {
    std::size_t peer;
    const Link* out;
    const Link* in;

    [[nodiscard]] bool broken() const {
        return !out->refusal.empty() || !in->refusal.empty() || out->stalled || in->stalled;
    }
    [[nodiscard]] bool timed() const {
        return out->best_us > 0 && in->best_us > 0;
    }
    [[nodiscard]] std::int64_t best_us() const {
        return std::max(out->best_us, in->best_us);
    }
    // Returns a cautious estimate of the time for one block in the slower direction. It takes the lesser of the best
    // time and the median time without CPU waits, so that neither a brief disturbance nor a busy CPU inflates it.
    [[nodiscard]] std::int64_t certain_us() const {
        return std::max(std::min(out->best_us, out->wire_us), std::min(in->best_us, in->wire_us));
    }
};
using Pairs = std::vector<Pair>;  // All links of one node.

std::vector<Pairs> pairs_of(const Nodes& nodes) {
    std::vector<Pairs> all(nodes.size());
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        for (const Link& out : nodes[i].links) {
            const auto peer = static_cast<std::size_t>(out.peer);
            for (const Link& in : nodes[peer].links) {
                if (in.peer == static_cast<std::int64_t>(i)) {
                    all[i].push_back({peer, &out, &in});
                }
            }
        }
    }
    return all;
}

bool is_to_blame(const std::vector<Pairs>& all, std::size_t node, const auto& bad) {
    bool witness = false;
    for (const Pair& pair : all[node]) {
        if (!bad(pair)) {
            return false;
        }
        for (const Pair& other : all[pair.peer]) {
            witness = witness || !bad(other);
        }
    }
    return witness && all[node].size() > 1;
}

// Reports the broken links in `pairs` as findings on node `index`. Failures towards that node are always reported. If
// `outgoing` is true, so are the failures of the connections that the node itself tried to make.
void tell_broken(const Nodes& nodes, std::size_t index, const Pairs& pairs, bool outgoing, Findings& findings) {
    std::vector<std::size_t> from;
    std::vector<std::size_t> to;
    std::vector<std::size_t> stalled;
    std::string_view why_from;
    std::string_view why_to;
    for (const Pair& pair : pairs) {
        if (!pair.in->refusal.empty()) {
            from.push_back(pair.peer);
            why_from = pair.in->refusal;
        } else if (outgoing && !pair.out->refusal.empty()) {
            to.push_back(pair.peer);
            why_to = pair.out->refusal;
        } else if (pair.in->stalled || (outgoing && pair.out->stalled)) {
            stalled.push_back(pair.peer);
        }
    }
    const NodeFacts& node = nodes[index];
    if (!from.empty()) {
        findings.add(kBlocked, index,
                     {"its port ", host_and_port(node.address, static_cast<std::uint16_t>(node.port)), " (",
                      node.interface, ") cannot be reached from ", names_of(from, nodes), ": ", why_from});
    }
    if (!to.empty() && from.size() < 2) {
        findings.add(kBlocked, index, {"it cannot connect to ", names_of(to, nodes), ": ", why_to});
    }
    if (!stalled.empty()) {
        findings.add(kStalled, index,
                     {"large packets are lost between its ", node.interface, " (MTU ", std::to_string(node.mtu),
                      ") and ", names_of(stalled, nodes)});
    }
}

// Reports refused and stalled connections. If neither end of a link is clearly at fault, the finding names the node
// that could not be reached.
void judge_broken(const Nodes& nodes, const std::vector<Pairs>& all, Findings& findings) {
    const auto blamed = [&all](std::size_t node) {
        return is_to_blame(all, node, [](const Pair& pair) { return pair.broken(); });
    };
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        Pairs own;
        for (const Pair& pair : all[i]) {
            if (blamed(i) || !blamed(pair.peer)) {
                own.push_back(pair);
            }
        }
        tell_broken(nodes, i, own, blamed(i), findings);
    }
}

std::int64_t fastest_us(const Pairs& pairs) {
    std::int64_t best = kUnlimited;
    for (const Pair& pair : pairs) {
        best = std::min(best, pair.best_us());
    }
    return best;
}

// Reports the nodes whose links to all partners are much slower than usual. A single slow link is not reported, because
// other jobs' traffic or a path between two switches can cause that.
void judge_speed(const Nodes& nodes, std::vector<Pairs>& all, Findings& findings) {
    std::vector<std::int64_t> times;
    for (Pairs& pairs : all) {
        std::erase_if(pairs, [](const Pair& pair) { return !pair.timed(); });
        if (!pairs.empty()) {
            times.push_back(fastest_us(pairs));
        }
    }
    if (times.empty()) {
        return;
    }
    std::sort(times.begin(), times.end());
    const std::int64_t usual = times[(times.size() - 1) / 2];
    const std::int64_t limit = std::max(usual * kSlowFactor, kFastEnoughUs);
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (!is_to_blame(all, i, [limit](const Pair& pair) { return pair.certain_us() > limit; })) {
            continue;
        }
        std::vector<std::size_t> peers;
        for (const Pair& pair : all[i]) {
            peers.push_back(pair.peer);
        }
        findings.add(kSlow, i,
                     {"its link (", nodes[i].interface, ") carries ", rate_text(fastest_us(all[i])), " at best with ",
                      names_of(peers, nodes), "; other nodes reach ", rate_text(usual)});
    }
}

// Reports failed all-reduces between nodes. If neither of the two nodes is clearly at fault, the finding names both.
void judge_nccl_faults(const Nodes& nodes, const std::vector<Pairs>& all, Findings& findings) {
    const auto fails = [](const Pair& pair) {
        return pair.out->all_reduce.is_fault();
    };
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        if (is_to_blame(all, i, fails)) {
            findings.add(kNcclBlocked, i,
                         {"the all-reduce with each of its ", counted_text(all[i].size(), "partner"), " ",
                          all[i].front().out->all_reduce.text()});
            continue;
        }
        for (const Pair& pair : all[i]) {
            if (fails(pair) && !is_to_blame(all, pair.peer, fails)) {
                findings.add(kNcclBlocked, i,
                             {"the all-reduce between them ", pair.out->all_reduce.text(), "; no one node stands out"});
            }
        }
    }
}

void judge_nccl_speed(std::vector<Pairs> all, Findings& findings) {
    std::vector<std::int64_t> best(all.size(), kUnknown);
    for (std::size_t i = 0; i < all.size(); ++i) {
        std::erase_if(all[i], [](const Pair& pair) { return pair.out->all_reduce.is_fault(); });
        for (const Pair& pair : all[i]) {
            best[i] = std::max(best[i], pair.out->all_reduce.megabytes);
        }
    }
    std::vector<std::int64_t> known = best;
    std::erase(known, kUnknown);
    const std::int64_t usual = usual_rate(known);
    for (std::size_t i = 0; i < all.size(); ++i) {
        if (is_to_blame(all, i, [usual](const Pair& pair) { return pair.out->all_reduce.lags_behind(usual); })) {
            findings.add(kSlow, i,
                         {"the all-reduce with its partners reaches ", bandwidth_text(best[i]),
                          " at best; other nodes reach ", bandwidth_text(usual)});
        }
    }
}

}  // namespace

void judge_links(const Nodes& nodes, Findings& findings) {
    std::vector<Pairs> all = pairs_of(nodes);
    judge_broken(nodes, all, findings);
    judge_speed(nodes, all, findings);
    all = pairs_of(nodes);
    for (Pairs& pairs : all) {
        std::erase_if(pairs, [](const Pair& pair) {
            return !pair.out->all_reduce.is_fault() && pair.out->all_reduce.outcome != Outcome::kRight;
        });
    }
    judge_nccl_faults(nodes, all, findings);
    judge_nccl_speed(std::move(all), findings);
}

}  // namespace ddl::commands::health
