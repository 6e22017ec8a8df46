#include "commands/timeline/timeline.hpp"

#include <algorithm>
#include <csignal>
#include <map>
#include <optional>
#include <set>

#include "base/text.hpp"
#include "core/rounds/restart_policy.hpp"
#include "run/views/view_text.hpp"

namespace ddl::commands {
namespace {

using wire::EventKind;

// Puts events that have no wall-clock time, only a time since their node's boot, on a common time axis. All nodes begin
// a round at the same moment, so the first round that a node shares with another node gives the offset of its clock.
void align_boot_clocks(std::vector<EventLine>& events) {
    std::multimap<std::uint64_t, const EventLine*> rounds;
    for (const EventLine& event : events) {
        if (event.event == EventKind::kRound && event.time.empty()) {
            rounds.emplace(event.generation, &event);
        }
    }
    std::map<std::string, std::int64_t> shifts;
    for (auto first = rounds.begin(); first != rounds.end();) {
        const auto last = rounds.upper_bound(first->first);
        const auto known =
            std::find_if(first, last, [&shifts](const auto& one) { return shifts.contains(one.second->node); });
        const EventLine& model = *(known == last ? first : known)->second;
        constexpr std::int64_t kLimit = INT64_MAX / 1000;
        const std::int64_t start = std::clamp(model.at_us + shifts[model.node], -kLimit, kLimit);
        for (; first != last; ++first) {
            shifts.try_emplace(first->second->node, start - first->second->at_us);
        }
    }
    // Drop the events of nodes that took part in no round, because the offset of their clocks is unknown.
    std::erase_if(events, [&shifts](const EventLine& event) {
        return event.time.empty() && !shifts.empty() && !shifts.contains(event.node);
    });
    std::int64_t last_by_boot = INT64_MIN;
    std::int64_t first_by_day = INT64_MAX;
    for (EventLine& event : events) {
        if (event.time.empty()) {
            last_by_boot = std::max(last_by_boot, event.at_us += shifts[event.node]);
        } else {
            first_by_day = std::min(first_by_day, event.at_us);
        }
    }
    // If the file also has events with wall-clock times, a newer release wrote those. Put the older events first.
    for (EventLine& event : events) {
        event.at_us += event.time.empty() && first_by_day != INT64_MAX ? first_by_day - last_by_boot - 1 : 0;
    }
}

// Collects the events with which the nodes of one job ended, and distinguishes the end of the whole job from the exits
// of single nodes that the job outlived. That is possible only once all of the job's events are known. This object
// keeps pointers to the events, so they must outlive it.
class JobEnds {
public:
    void note_round(std::size_t round) {
        last_round_ = round;
    }
    void note_left(const std::string& node) {
        left_.insert(node);
    }
    // Records that a node has ended at the time `at`. `round` is the last round that the node took part in, if any.
    void note_end(const EventLine& event, std::int64_t at, std::optional<std::size_t> round) {
        ends_.push_back({&event, at, round, last_round_.has_value()});
    }

    void add_to(std::vector<Timeline::Incident>& incidents) const {
        const auto of_job = std::find_if(ends_.begin(), ends_.end(), [this](const NodeEnd& one) {
            return one.round && one.round == last_round_ && !is_told_as_left(*one.event);
        });
        const bool has_ended = of_job != ends_.end();
        if (has_ended) {
            incidents.push_back(job_over(*of_job));
        }
        std::set<std::string> told;
        for (const NodeEnd& one : ends_) {
            const EventLine& event = *one.event;
            const bool with_job =
                has_ended && (one.round == last_round_ ||
                              (event.exit_code == of_job->event->exit_code && event.why == of_job->event->why));
            if (with_job || is_told_as_left(event)) {
                continue;
            }
            if (one.round || (one.after_a_round && (!has_ended || one.at < of_job->at))) {
                incidents.push_back({one.at, is_orderly(event) ? "node left" : "node gave up",
                                     run::filled("{}: {}", {event.node, event.why.value_or("")}),
                                     event.exit_code != 0 && !is_orderly(event)});
            } else if (told.insert(run::filled("{} {}", {one.after_a_round ? 1 : 0, event.exit_code.value_or(-1)}))
                           .second) {
                incidents.push_back(job_over(one));  // This node ended with a job that never started a round.
            }
        }
    }

private:
    struct NodeEnd {
        const EventLine* event;
        std::int64_t at;
        std::optional<std::size_t> round;
        bool after_a_round;  // Whether any node of the job had begun a round before this node ended.
    };

    static bool is_orderly(const EventLine& end) {
        return end.exit_code == core::kExitStopped || end.exit_code == core::kExitSignalBase + SIGTERM ||
               end.exit_code == core::kExitSignalBase + SIGINT;
    }
    [[nodiscard]] bool is_told_as_left(const EventLine& end) const {
        return is_orderly(end) && left_.contains(end.node);
    }
    static Timeline::Incident job_over(const NodeEnd& end) {
        const EventLine& event = *end.event;
        return {end.at, "job over",
                run::filled(event.why.value_or("").empty() ? "exit code {}" : "exit code {}: {}",
                            {event.exit_code.value_or(-1), event.why.value_or("")}),
                event.exit_code != 0};
    }

    std::optional<std::size_t> last_round_;
    std::set<std::string> left_;
    std::vector<NodeEnd> ends_;
};

class TimelineBuilder {
public:
    void take(const EventLine& event, std::int64_t at) {
        made_.length = at;
        if (event.event == EventKind::kRound) {
            begin_round(event, at);
        } else if (event.event == EventKind::kWorkerExec || event.event == EventKind::kWorkerKept) {
            begin_worker(event, at);
        } else if (event.event == EventKind::kWorkerReaped) {
            end_worker(event, at);
        } else if (event.event == EventKind::kRoundStopping) {
            note("stopping", round_of(event, at), event.node, at);
        } else if (event.event == EventKind::kJobOver) {
            end_node(event, at);
        } else if (event.event != EventKind::kSaid && event.event != EventKind::kWaiting) {
            add_incident(event, at);
        }
    }

    Timeline finish() {
        for (const JobEnds& job : jobs_) {
            job.add_to(made_.incidents);
        }
        std::stable_sort(made_.incidents.begin(), made_.incidents.end(),
                         [](const auto& a, const auto& b) { return a.at < b.at; });
        std::vector<Timeline::Node*> order;
        for (auto& [name, node] : nodes_) {
            node.name = name;
            for (Timeline::Worker& worker : node.workers) {
                settle(name, worker);
            }
            choose_lanes(node);
            order.push_back(&node);
        }
        std::sort(order.begin(), order.end(),
                  [](const auto* a, const auto* b) { return natural_less(a->name, b->name); });
        for (Timeline::Node* node : order) {
            made_.nodes.push_back(std::move(*node));
        }
        return std::move(made_);
    }

private:
    using End = Timeline::End;

    // Records that `what` happened to `subject` in `round` at the time `at`. Returns false, and keeps the earlier time,
    // if that was recorded before.
    bool note(std::string_view what, std::size_t round, run::Filling subject, std::int64_t at) {
        return notes_.try_emplace(run::filled("{} {} {}", {what, round, subject}), at).second;
    }
    [[nodiscard]] const std::int64_t* noted(std::string_view what, std::size_t round, run::Filling subject) const {
        const auto found = notes_.find(run::filled("{} {} {}", {what, round, subject}));
        return found == notes_.end() ? nullptr : &found->second;
    }

    std::size_t round_of(const EventLine& event, std::int64_t at) {
        const auto [place, is_new] = rounds_.try_emplace(event.generation, made_.rounds.size());
        if (is_new) {
            made_.rounds.push_back(
                {event.generation, event.round.value_or(static_cast<int>(rounds_.size())), 0, at, at});
            jobs_.back().note_round(place->second);
        }
        return place->second;
    }

    void begin_round(const EventLine& event, std::int64_t at) {
        if (const auto known = rounds_.find(event.generation);
            known != rounds_.end() && (noted("place", known->second, event.group_rank.value_or(-1)) != nullptr ||
                                       noted("over", made_.rounds.size(), event.node) != nullptr)) {
            rounds_.clear();
            made_.account.reset();
            jobs_.emplace_back();
        }
        const std::size_t round = round_of(event, at);
        note("place", round, event.group_rank.value_or(-1), at);
        made_.rounds[round].world_size = event.world_size.value_or(-1);
    }

    Timeline::Worker* running_worker(const EventLine& event) {
        std::vector<Timeline::Worker>& workers = nodes_[event.node].workers;
        const auto found = std::find_if(workers.rbegin(), workers.rend(), [&event](const Timeline::Worker& one) {
            return one.end == End::kUnknown && one.pid == event.pid.value_or(-1) &&
                   one.local_rank == event.local_rank.value_or(-1);
        });
        return found == workers.rend() ? nullptr : &*found;
    }

    void begin_worker(const EventLine& event, std::int64_t at) {
        if (Timeline::Worker* before = event.event == EventKind::kWorkerKept ? running_worker(event) : nullptr) {
            before->to = at;
            before->end = End::kKept;
            before->how = "kept for the next round";
        }
        nodes_[event.node].workers.push_back({round_of(event, at), event.rank.value_or(-1),
                                              event.local_rank.value_or(-1), event.pid.value_or(-1), at, at});
    }

    // Guesses whether ddlaunch itself stopped a worker that ended with `signal`. It is used for events that lack the
    // field `stopped`.
    [[nodiscard]] bool seems_stopped(const std::string& node, std::size_t round, int signal) const {
        return noted("stopping", round, node) != nullptr || signal == SIGTERM || signal == SIGINT ||
               (signal == SIGKILL && noted("failure", round, "") != nullptr);
    }

    void end_worker(const EventLine& event, std::int64_t at) {
        Timeline::Worker* worker = running_worker(event);
        if (worker == nullptr) {
            return;
        }
        const int signal = event.signalled > 0 ? event.status.value_or(-1) : 0;
        const bool told = event.stopped ? event.stopped > 0 : seems_stopped(event.node, worker->round, signal);
        worker->to = at;
        worker->end = told ? End::kStopped : event.status == 0 ? End::kFinished : End::kFailed;
        worker->signal = signal;
        worker->how = signal != 0 ? signal_name(signal) : run::filled("exit code {}", {event.status.value_or(-1)});
        if (worker->end == End::kFailed) {
            note("failure", worker->round, "", at);
        }
    }

    void end_node(const EventLine& event, std::int64_t at) {
        const auto known = rounds_.find(event.generation);
        const std::optional<std::size_t> round = known == rounds_.end() ? std::nullopt : std::optional(known->second);
        note("over", made_.rounds.size(), event.node, at);
        if (round && event.exit_code == core::kExitStopped) {
            note("stopped", *round, event.node, at);
        }
        // Keep the time account that covers the most rounds. A node that lost contact with the job ends later than the
        // others, but reports the account of an earlier round.
        if (event.account && (!made_.account || event.account->rounds >= made_.account->rounds)) {
            made_.account = event.account;
        }
        jobs_.back().note_end(event, at, round);
    }

    // Returns the index of the round that an incident belongs to. The event's generation does not always tell: a spare
    // node reports none, or that of the last round that it took part in. If such an event repeats a text that another
    // node has just reported, it gets the round of that report, and otherwise the latest round.
    std::size_t round_of_incident(const EventLine& event, std::int64_t at) {
        constexpr std::int64_t kSameMoment = 5'000'000;
        const auto known = rounds_.find(event.generation);
        std::size_t round = known == rounds_.end() ? made_.rounds.size() : known->second;
        const bool is_late_request = event.event == EventKind::kSteered && round + 1 != made_.rounds.size();
        const bool is_announced = event.cause || event.event == EventKind::kNodeExcluded || is_late_request;
        if (!is_announced || rounds_.empty()) {
            return round;
        }
        if (known == rounds_.end() || is_late_request || noted("restart told", round, event.node) != nullptr) {
            const auto told = announced_.find(event.text);
            const bool repeats = told != announced_.end() && at - told->second.second < kSameMoment;
            round = repeats ? told->second.first : made_.rounds.size() - 1;
        } else if (event.event == EventKind::kRestart) {
            note("restart told", round, event.node, at);
        }
        announced_[event.text] = {round, at};
        return round;
    }

    void add_incident(const EventLine& event, std::int64_t at) {
        if (event.event == EventKind::kNodeJoined && event.generation == 0) {
            return;
        }
        const std::size_t round = round_of_incident(event, at);
        const bool blames = event.event == EventKind::kRestart || event.event == EventKind::kHang;
        if (blames) {
            note("blamed", round, event.rank.value_or(-1), at);
        } else if (event.event == EventKind::kNodeLeft) {
            jobs_.back().note_left(event.host);
        }
        const bool is_known_by_text = event.event == EventKind::kSteered || event.event == EventKind::kFinding;
        const std::string subject = event.event == EventKind::kRestart ? ""
                                    : is_known_by_text                 ? event.text
                                                                       : event.host;
        // Every node reports the same incident, so keep only the first report.
        if (!note(event.name, round, subject, at)) {
            return;
        }
        Timeline::Incident incident{at, event.name, event.text.empty() ? event.host : event.text,
                                    is_failure(event.event)};
        std::replace(incident.name.begin(), incident.name.end(), '_', ' ');
        made_.incidents.push_back(std::move(incident));
    }

    // Corrects the time and the cause of a worker's end with facts that later events have supplied, such as the loss of
    // its node or a restart that blames its rank.
    void settle(const std::string& node, Timeline::Worker& worker) {
        const std::size_t next = worker.round + 1;
        const std::int64_t limit = next < made_.rounds.size() ? made_.rounds[next].from : made_.length;
        const std::int64_t* lost = noted(name_of(EventKind::kNodeLost), worker.round, node);
        const bool is_open = worker.end == End::kUnknown;
        if (is_open) {
            worker.to = std::max(worker.from, lost != nullptr ? *lost : limit);
        }
        if (lost != nullptr && (is_open || worker.signal == SIGKILL)) {
            worker.end = End::kLost;
            worker.how = "node lost";
        } else if (lost == nullptr && noted("blamed", worker.round, worker.rank) != nullptr) {
            worker.end = End::kFailed;
        } else if ((worker.signal == SIGTERM || worker.signal == SIGINT) &&
                   noted("stopped", worker.round, node) != nullptr) {
            // A scheduler or a terminal signals the workers together with their agent, so this worker did not fail.
            worker.end = End::kStopped;
        }
        Timeline::Round& round = made_.rounds[worker.round];
        round.to = std::max(round.to, std::min(worker.to, limit));
    }

    // Assigns each worker of the node to a lane (a row of the timeline). Each local rank gets one lane. It gets more if
    // its workers overlap in time, which happens when several agents have the same node name.
    static void choose_lanes(Timeline::Node& node) {
        std::vector<const Timeline::Worker*> last;
        for (Timeline::Worker& worker : node.workers) {
            const auto lane = std::find_if(last.begin(), last.end(), [&worker](const Timeline::Worker* before) {
                return before->local_rank == worker.local_rank && before->to <= worker.from;
            });
            worker.lane = lane - last.begin();
            (lane == last.end() ? last.emplace_back() : *lane) = &worker;
            node.lanes = std::ssize(last);
        }
    }

    Timeline made_;
    // Maps the text of an incident to its round and to the time of its latest report.
    std::map<std::string, std::pair<std::size_t, std::int64_t>> announced_;
    // There is one entry for each job, and the last entry belongs to the current job.
    std::vector<JobEnds> jobs_ = std::vector<JobEnds>(1);
    std::map<std::string, Timeline::Node> nodes_;
    // Maps each generation of the current job to its index in made_.rounds.
    std::map<std::uint64_t, std::size_t> rounds_;
    // Maps each fact that note() has recorded to the time of its first report.
    std::map<std::string, std::int64_t> notes_;
};

}  // namespace

Timeline make_timeline(std::vector<EventLine> events) {
    align_boot_clocks(events);
    std::multimap<std::int64_t, const EventLine*> by_time;
    std::set<std::string> seen;
    for (const EventLine& event : events) {
        if (seen.insert(run::filled("{} {} {} {} {}",
                                    {event.at_us, event.t_ns, event.pid.value_or(-1), event.name, event.node}))
                .second) {
            by_time.emplace(event.at_us, &event);
        }
    }
    TimelineBuilder builder;
    for (const auto& [at, event] : by_time) {
        builder.take(*event, at - by_time.begin()->first);
    }
    Timeline timeline = builder.finish();
    timeline.began = by_time.empty() ? "" : by_time.begin()->second->time;
    return timeline;
}

}  // namespace ddl::commands
