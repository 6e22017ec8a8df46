#include "run/views/metrics.hpp"

#include <algorithm>
#include <map>

#include "run/views/view_text.hpp"

namespace ddl::run {
namespace {

using Series = std::map<std::string, std::int64_t>;  // by labels

// As is Prometheus's custom, the end of a name tells type and unit. Seconds are given in milliseconds.
void add_metric(std::string& text, std::string_view name, const char* help, const Series& series) {
    text += filled("# HELP ddlaunch_{} {}\n# TYPE ddlaunch_{} {}\n",
                   {name, help, name, name.ends_with("_total") ? "counter" : "gauge"});
    for (const auto& [labels, value] : series) {
        const std::int64_t ms = std::max<std::int64_t>(value, 0);
        text += name.ends_with("_seconds") ? filled("ddlaunch_{}{} {}.{}{}{}\n",
                                                    {name, labels, ms / 1000, ms / 100 % 10, ms / 10 % 10, ms % 10})
                                           : filled("ddlaunch_{}{} {}\n", {name, labels, value});
    }
}

void add_metric(std::string& text, std::string_view name, const char* help, std::int64_t value) {
    add_metric(text, name, help, Series{{"", value}});
}

template <class State>
std::string state_label(State state) {
    return filled("{state={}}", {string_literal(name_of(state))});
}

// A series that appears only when it is 1 is of no use to an alert.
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
    add_metric(text, "generation", "The number of the round.", static_cast<std::int64_t>(status.generation));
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

}  // namespace

std::string metrics_text(const wire::JobStatus& status) {
    Series nodes = zero_for_each<wire::NodeState>();
    Series ranks = zero_for_each<wire::RankState>();
    Series node_up;
    Series rank_up;
    Series silent;
    Series steps;
    Series sections;
    constexpr std::chrono::milliseconds kUnit(1);
    for (const wire::NodeStatus& node : status.nodes) {
        const std::string name = string_literal(node.name);
        ++nodes[state_label(node.state)];
        node_up[filled("{node={}}", {name})] |= node.answered && !node.is_gone() ? 1 : 0;
        for (const wire::RankStatus& rank : node.ranks) {
            const std::string labels = filled("{node={},rank=\"{}\"}", {name, rank.rank});
            ++ranks[state_label(rank.state)];
            rank_up[labels] = rank.state == wire::RankState::kRunning ? 1 : 0;
            if (rank.silent_for) {
                silent[labels] = *rank.silent_for / kUnit;
            }
            if (rank.step) {
                steps[labels] = *rank.step;
            }
            if (rank.section_for) {
                sections[labels] = *rank.section_for / kUnit;
            }
        }
    }
    std::string text;
    add_job_metrics(text, status);
    add_metric(text, "nodes", "Nodes in each state.", nodes);
    add_metric(text, "ranks", "Ranks in each state.", ranks);
    add_metric(text, "node_up", "1 if the node's agent answers.", node_up);
    add_metric(text, "rank_up", "1 if the rank runs.", rank_up);
    add_metric(text, "rank_silent_seconds",
               "Time since the rank's last output; stdout counts with -t, -r or --hang-timeout.", silent);
    add_metric(text, "rank_step", "The rank's step.", steps);
    add_metric(text, "rank_section_seconds", "Time in the rank's section, or since its heartbeat.", sections);
    return text;
}

}  // namespace ddl::run
