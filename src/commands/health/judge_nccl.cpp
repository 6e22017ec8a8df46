// Implements the parts of judge.hpp that judge the all-reduces on a node's own GPUs, and summarize the NCCL tests.
#include <algorithm>

#include "base/plural.hpp"
#include "commands/health/judge.hpp"

namespace ddl::commands::health {
namespace {

constexpr Advice kNcclFails = {
    Severity::kError, "a job that uses NCCL there would fail, hang, or compute wrong results",
    "look at nvidia-smi and dmesg there, run the test again with NCCL_DEBUG=INFO, or leave the node out"};
constexpr Advice kGpuBusy = {Severity::kWarning, "a worker there may not get the GPU, or run out of its memory",
                             "end what uses that GPU, or choose other GPUs with --devices"};
constexpr Advice kGpuLags = {
    Severity::kWarning, "every collective waits for its slowest rank",
    "look at clocks and links there (nvidia-smi -q, nvidia-smi topo -m), or leave the node out"};
constexpr Advice kSnapshotsFail = {
    Severity::kWarning, "snapshots of that GPU's memory would fail, hang or be wrong",
    "look at nvidia-smi and dmesg there; if the GPU is healthy, report this line as a bug of ddlaunch"};

struct Timed {
    std::size_t node;
    const AllReduce* run;
};

// Reports the all-reduces that were much slower than the median of their group. Each group holds runs that should be
// equally fast, because they have the same role and GPU models.
void judge_lag(const std::map<std::string, std::vector<Timed>>& groups, Findings& findings) {
    for (const auto& [kind, group] : groups) {
        std::vector<std::int64_t> rates;
        for (const Timed& one : group) {
            rates.push_back(one.run->megabytes);
        }
        const std::int64_t usual = usual_rate(rates);
        for (const auto& [node, run] : group) {
            if (run->lags_behind(usual)) {
                findings.add(kGpuLags, node,
                             {run->gpu.empty() ? "the all-reduce within the node" : run->gpu + " alone", " reaches ",
                              bandwidth_text(run->megabytes), "; others reach ", bandwidth_text(usual)});
            }
        }
    }
}

std::string range_text(const std::vector<std::int64_t>& rates, std::string_view what) {
    if (rates.empty()) {
        return "";
    }
    const std::string low = bandwidth_text(std::ranges::min(rates));
    const std::string high = bandwidth_text(std::ranges::max(rates));
    return concat({what, ": ", low, low == high ? "" : " to " + high, "\n"});
}

std::string round_trip_summary(const Nodes& nodes) {
    // The bandwidths are grouped by the remark in `detail`, such as "without pinned memory".
    std::map<std::string, std::vector<std::int64_t>> rates;
    for (const NodeFacts& node : nodes) {
        for (const AllReduce& trip : node.round_trips) {
            if (trip.outcome == Outcome::kRight) {
                rates[trip.detail].push_back(trip.megabytes);
            }
        }
    }
    std::string text;
    for (const auto& [remark, some] : rates) {
        text += range_text(some, concat({"a snapshot's copy from one GPU", remark.empty() ? "" : ", ", remark}));
    }
    return text;
}

}  // namespace

std::int64_t usual_rate(std::vector<std::int64_t> rates) {
    std::ranges::sort(rates);
    return rates.empty() ? 0 : rates[rates.size() / 2];
}

void judge_gpus(const Nodes& nodes, Findings& findings) {
    std::map<std::string, std::vector<Timed>> groups;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        const auto judge_run = [&](const AllReduce& run, const std::string& where, const std::string& kind) {
            if (run.outcome == Outcome::kRight) {
                groups[concat({nodes[i].role, "\n", kind})].push_back({i, &run});
            } else if (run.outcome != Outcome::kNotTried) {
                findings.add(run.is_fault() ? kNcclFails : kGpuBusy, i, {"the all-reduce ", where, " ", run.text()});
            }
        };
        std::string models;
        for (const AllReduce& gpu : nodes[i].gpus) {
            judge_run(gpu, gpu.gpu.empty() ? "on its GPUs" : "on " + gpu.gpu, gpu.model);
            models += "\n" + gpu.model;
        }
        for (const AllReduce& trip : nodes[i].round_trips) {
            if (trip.is_fault()) {
                findings.add(kSnapshotsFail, i, {"a snapshot's round trip on ", trip.gpu, " ", trip.text()});
            }
        }
        const AllReduce& within = nodes[i].within;
        judge_run(within, within.gpu.empty() ? "within the node" : "with " + within.gpu, models);
    }
    judge_lag(groups, findings);
}

std::string nccl_summary(const Nodes& nodes) {
    // Each key holds the texts before and after the node names in one output line, and its value lists those nodes.
    std::map<std::pair<std::string, std::string>, std::vector<std::size_t>> lines;
    std::vector<std::int64_t> within;
    std::vector<std::int64_t> between;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        const NodeFacts& node = nodes[i];
        const auto untried = std::ranges::find(node.gpus, Outcome::kNotTried, &AllReduce::outcome);
        if (untried != node.gpus.end()) {
            lines[{"NCCL was not tried", untried->detail}].push_back(i);
        } else if (!node.gpus.empty()) {
            lines[{concat({"NCCL ", node.nccl_version, " was tried with ", counted_text(node.gpus.size(), "GPU"),
                           node.has_mig ? ", each alone (MIG)," : ""}),
                   node.nccl_library}]
                .push_back(i);
        }
        if (node.within.outcome == Outcome::kRight) {
            within.push_back(node.within.megabytes);
        }
        for (const Link& link : node.links) {
            if (link.all_reduce.outcome == Outcome::kRight) {
                between.push_back(link.all_reduce.megabytes);
            }
        }
    }
    std::string text;
    for (const auto& [line, some] : lines) {
        text += concat({line.first, " on ", names_of(some, nodes), ": ", line.second, "\n"});
    }
    return text + range_text(within, "NCCL's bus bandwidth within a node") +
           range_text(between, "NCCL's bus bandwidth between partners") + round_trip_summary(nodes);
}

}  // namespace ddl::commands::health
