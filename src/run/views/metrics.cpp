#include "run/views/metrics.hpp"

#include <algorithm>
#include <cmath>
#include <map>

#include "run/views/account_text.hpp"
#include "run/views/view_text.hpp"

namespace ddl::run {
namespace {

// The values of one metric, keyed by their label text, such as {node="h0"}.
using Series = std::map<std::string, std::int64_t>;

// Appends one metric to `text`. By Prometheus's convention, the name's suffix gives the type and unit. For seconds and
// ratios, `series` holds thousandths, which are printed as decimal fractions.
void add_metric(std::string& text, std::string_view name, const char* help, const Series& series) {
    text += filled("# HELP ddlaunch_{} {}\n# TYPE ddlaunch_{} {}\n",
                   {name, help, name, name.ends_with("_total") ? "counter" : "gauge"});
    const bool is_fraction = name.find("_second") != std::string_view::npos || name.ends_with("_ratio");
    for (const auto& [labels, value] : series) {
        const std::int64_t ms = std::max<std::int64_t>(value, 0);
        text += is_fraction ? filled("ddlaunch_{}{} {}.{}{}{}\n",
                                     {name, labels, ms / 1000, ms / 100 % 10, ms / 10 % 10, ms % 10})
                            : filled("ddlaunch_{}{} {}\n", {name, labels, value});
    }
}

void add_metric(std::string& text, std::string_view name, const char* help, std::int64_t value) {
    add_metric(text, name, help, Series{{"", value}});
}

void add_metric_if(bool is_known, std::string& text, std::string_view name, const char* help, std::int64_t value) {
    add_metric(text, name, help, is_known ? Series{{"", value}} : Series());
}

template <class State>
std::string state_label(State state) {
    return filled("{state={}}", {string_literal(name_of(state))});
}

// Returns a series with the value 0 for every known state. Alert rules need a series to exist all the time, not only
// while its value is 1.
template <class State>
Series zero_for_each() {
    Series series;
    for (std::size_t known = 1; known < names_in_status(State{}).size(); ++known) {
        series[state_label(static_cast<State>(known))] = 0;
    }
    return series;
}

void add_job_metrics(std::string& text, const wire::JobStatus& status) {
    add_metric(
        text, "job_info", "The job's id and program.",
        Series{{filled("{job_id={},program={}}", {string_literal(status.job_id), string_literal(status.program)}), 1}});
    Series states = zero_for_each<wire::JobState>();
    states[state_label(status.state)] = 1;
    add_metric(text, "job_state", "1 for the state that the job is in.", states);
    add_metric(text, "job_start_time_seconds", "When the job began, since 1970.", status.began_ms);
    add_metric(text, "generation", "The id of the round; it jumps with a new coordinator.",
               static_cast<std::int64_t>(status.generation));
    if (!status.rounds.empty()) {
        add_metric(text, "round_start_time_seconds", "When the round began, since 1970.",
                   status.rounds.back().began_ms);
    }
    add_metric(text, "restarts_total", "Restarts so far.", status.restart_count);
    add_metric(text, "max_restarts", "Restarts that are allowed.", status.max_restarts);
    add_metric(text, "world_size", "Ranks of the round.", status.world_size);
    add_metric(text, "min_nodes", "Nodes that a round needs.", status.min_nodes);
    add_metric(text, "max_nodes", "Nodes that a round can have.", status.max_nodes);
}

std::int64_t thousandths(Duration time) {
    return time / std::chrono::milliseconds(1);
}

void add_account_metrics(std::string& text, const wire::JobStatus& status, const wire::JobAccount& account) {
    Series lost;
    for (const wire::LostTime& cause : wire::kLostTimes) {
        lost[filled("{cause={}}", {string_literal(cause.key)})] = thousandths(account.*cause.time);
    }
    Series failures;
    for (const wire::NodeStatus& node : status.nodes) {
        failures[filled("{node={}}", {string_literal(node.name)})] = 0;
    }
    Series excluded = failures;
    for (const wire::NodeFailures& node : account.nodes) {
        const std::string labels = filled("{node={}}", {string_literal(node.name)});
        failures[labels] = node.failures;
        excluded[labels] = node.excluded ? 1 : 0;
    }
    add_metric(text, "round", "The number of the round, counted from 1.", account.rounds);
    add_metric(text, "failures_total", "Rounds that failed.", account.failures);
    add_metric(text, "restarts_in_window", "Restarts that count against max_restarts.",
               status.restart_window ? status.restarts_in_window : status.restart_count);
    // These times are gauges, not counters, because they can decrease: a failure reclassifies training time as lost.
    add_metric(text, "job_seconds", "Time since the job began.", thousandths(account.total));
    add_metric_if(!account.unknown, text, "training_seconds", "Time spent in training, if the program reports steps.",
                  thousandths(account.training));
    add_metric_if(account.steps_reported, text, "standstill_seconds", "Time since the last step in a standstill, or 0.",
                  status.standstill ? thousandths(status.standstill->lasted) : 0);
    add_metric(text, "lost_seconds", "Time lost to each cause.", lost);
    if (account.repeated_steps) {
        add_metric(text, "repeated_steps", "Steps done again after restarts.", *account.repeated_steps);
    }
    add_metric(text, "node_failures_total", "Failures whose first cause was on the node.", failures);
    add_metric(text, "node_excluded", "1 if the node is kept out of the rounds.", excluded);
}

void add_finding_metrics(std::string& text, const std::vector<wire::Finding>& findings) {
    std::map<wire::FindingKind, Duration> costs = lost_by_kind(findings);
    Series holding;
    Series lost;
    for (std::size_t known = 1; known < wire::kFindingKindNames.size(); ++known) {
        const auto kind = static_cast<wire::FindingKind>(known);
        const std::string labels = filled("{kind={}}", {string_literal(name_of(kind))});
        holding[labels] =
            std::ranges::count_if(findings, [kind](const auto& one) { return one.kind == kind && one.holds; });
        lost[labels] = thousandths(costs[kind]);
    }
    add_metric(text, "findings", "Findings of each kind that hold now.", holding);
    add_metric(text, "finding_lost_seconds", "Time that the findings of each kind have cost.", lost);
}

struct RankFigures {
    Series cpu, memory, gpu, gpu_memory, rate, means, suspected, snapshots;

    void take(const wire::RankStatus& rank, const std::string& labels, const wire::JobStatus& status) {
        const wire::Diagnosis& found = status.diagnosis;
        if (rank.snapshot_stall) {
            snapshots[labels] = thousandths(*rank.snapshot_stall);
        }
        if (const std::optional<wire::Usage>& usage = rank.usage) {
            cpu[labels] = thousandths(usage->cpu_time);
            memory[labels] = usage->memory_bytes;
            if (usage->gpu_percent) {
                gpu[labels] = std::int64_t{10} * *usage->gpu_percent;
            }
            if (usage->gpu_memory_bytes) {
                gpu_memory[labels] = *usage->gpu_memory_bytes;
            }
        }
        if (rank.steps_per_second) {
            rate[labels] = std::llround(1000 * *rank.steps_per_second);
        }
        for (const wire::SectionTime& section : rank.sections) {
            means[filled("{},section={}}", {labels.substr(0, labels.size() - 1), string_literal(section.name)})] =
                thousandths(section.mean);
        }
        if (!rank.sections.empty() || found.pace != wire::Pace::kUnknown) {
            suspected[labels] = std::ranges::binary_search(found.ranks, rank.rank) ? 1 : 0;
        }
        if (status.standstill && !status.standstill->are_working &&
            std::ranges::binary_search(status.standstill->ranks, rank.rank)) {
            suspected[labels] = 1;
        }
    }
    void add_to(std::string& text) const {
        add_metric(text, "rank_cpu_seconds_total", "CPU time of the rank and its descendants.", cpu);
        add_metric(text, "rank_memory_bytes", "Resident memory of the rank's largest process.", memory);
        add_metric(text, "rank_gpu_utilization_ratio", "Share of the time in which the rank's GPU is busy.", gpu);
        add_metric(text, "rank_gpu_memory_bytes", "GPU memory of the rank and its descendants.", gpu_memory);
        add_metric(text, "rank_steps_per_second", "The rank's recent pace.", rate);
        add_metric(text, "rank_section_mean_seconds", "Mean time of the rank's latest sections of a name.", means);
        add_metric(text, "rank_outlier", "1 if status names the rank as slow, hung, stuck or uneven.", suspected);
        add_metric(text, "rank_snapshot_seconds_total", "Time that the rank has spent taking snapshots.", snapshots);
    }
};

}  // namespace

std::string metrics_text(const wire::JobStatus& status) {
    Series nodes = zero_for_each<wire::NodeState>();
    Series ranks = zero_for_each<wire::RankState>();
    Series node_up;
    Series rank_up;
    Series silent;
    Series steps;
    Series sections;
    RankFigures figures;
    for (const wire::NodeStatus& node : status.nodes) {
        const std::string name = string_literal(node.name);
        ++nodes[state_label(node.state)];
        node_up[filled("{node={}}", {name})] |= node.answered && !node.is_gone() ? 1 : 0;
        for (const wire::RankStatus& rank : node.ranks) {
            const std::string labels = filled("{node={},rank=\"{}\"}", {name, rank.rank});
            figures.take(rank, labels, status);
            ++ranks[state_label(rank.state)];
            rank_up[labels] = rank.state == wire::RankState::kRunning ? 1 : 0;
            if (rank.silent_for && rank.stdout_seen) {
                silent[labels] = thousandths(*rank.silent_for);
            }
            if (rank.step) {
                steps[labels] = *rank.step;
            }
            if (rank.section_for) {
                sections[labels] = thousandths(*rank.section_for);
            }
        }
    }
    std::string text;
    add_job_metrics(text, status);
    add_metric(text, "nodes", "Nodes in each state.", nodes);
    add_metric(text, "ranks", "Ranks in each state.", ranks);
    add_metric(text, "node_up", "1 if the node's agent answers.", node_up);
    add_metric(text, "rank_up", "1 if the rank runs.", rank_up);
    add_metric(text, "rank_silent_seconds", "Time since the rank's last output, if its stdout passes through ddlaunch.",
               silent);
    add_metric(text, "rank_step", "The rank's step.", steps);
    add_metric(text, "rank_section_seconds", "Time in the rank's section, or since its heartbeat.", sections);
    figures.add_to(text);
    const bool has_snapshot = status.snapshot.has_value();
    const wire::SnapshotStatus snapshot = status.snapshot.value_or(wire::SnapshotStatus());
    add_metric_if(has_snapshot, text, "snapshot_step", "The step of the newest snapshot.", snapshot.step);
    add_metric_if(has_snapshot, text, "snapshot_age_seconds", "Time since it was taken.", thousandths(snapshot.age));
    add_metric_if(snapshot.disk_step.has_value(), text, "snapshot_disk_step",
                  "The step of the newest snapshot on disk.", snapshot.disk_step.value_or(0));
    const std::optional<Duration> disk_age = status.at_risk.value_or(wire::WorkAtRisk()).disk_age;
    add_metric_if(disk_age.has_value(), text, "snapshot_disk_age_seconds",
                  "Its age, or the training's if this job has written none.",
                  thousandths(disk_age.value_or(Duration())));
    add_metric_if(snapshot.write_time.has_value(), text, "snapshot_write_seconds",
                  "Time that writing a snapshot to disk takes.", thousandths(snapshot.write_time.value_or(Duration())));
    add_finding_metrics(text, status.findings);
    if (status.account) {
        add_account_metrics(text, status, *status.account);
    }
    return text;
}

}  // namespace ddl::run
