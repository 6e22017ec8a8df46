#include "run/live/journal.hpp"

#include <algorithm>

#include "base/plural.hpp"
#include "base/text.hpp"
#include "os/clock.hpp"

namespace ddl::run {
namespace {

std::string ranks_on(int first, int count, const std::string& host) {
    return (count > 1 ? "ranks " : "rank ") + std::to_string(first) +
           (count > 1 ? "-" + std::to_string(first + count - 1) : "") + " on " + host;
}

}  // namespace

void Journal::write_news() {
    for (const wire::JobEvent& news : node_.chronicle().take_news()) {
        const bool for_successor = news.event == wire::EventKind::kNodeLeft && news.host == plan_.node_name;
        // With --gather-events, only the coordinator writes these events, to avoid duplicates. Its own departure is
        // written by its successor.
        if (!plan_.gather_events || (node_.coordinates() && !for_successor)) {
            const bool is_warning = is_failure(news.event) || news.event == wire::EventKind::kStandstill;
            events_.write(news, is_warning ? LogLevel::kWarning : LogLevel::kInfo);
        }
    }
}

void Journal::begin_round(const core::StartWorkers& start, const std::string& logs) {
    const wire::Assignment& round = start.assignment;
    store_ = host_and_port(round.master_addr, round.master_port);
    logs_ = logs;
    events_.begin_round(round.generation.number(), round.round());
    events_.write({.event = wire::EventKind::kRound,
                   .restart_count = round.restart_count,
                   .group_rank = round.group_rank,
                   .world_size = round.world_size,
                   .base_rank = round.base_rank,
                   .workers = plan_.workers,
                   .nodes = plan_.task ? plan_.task->nodes : round.group_world_size,
                   .store = store_,
                   .logs = logs_});
    if (plan_.logs.kept_rounds > 0 && !logs_.empty()) {
        joined_late_ = rounds_ == 0 ? round.generation.number() > 1 : joined_late_;
        prune(start.kept);
    }
}

std::string Journal::round_line(const wire::Assignment& round) const {
    constexpr int kShown = 16;
    std::vector<std::string> places;
    if (plan_.task) {  // each rank has an agent, so a list of the agents would name each machine many times
        places.push_back(std::to_string(round.world_size) + " ranks on " + counted_text(plan_.task->nodes, "node") +
                         ", one in each task");
    } else if (const std::optional<core::Overview> view = node_.overview(os::now())) {
        for (const wire::NodeStatus& node : view->status.nodes) {
            if (node.group_rank >= 0 && node.group_rank < kShown) {
                places.push_back(ranks_on(node.base_rank, node.workers, node.name));
            }
        }
    }
    if (places.empty()) {
        places.push_back(ranks_on(round.base_rank, plan_.workers, plan_.node_name));
    }
    const std::string all = !plan_.task && std::ssize(places) < round.group_world_size
                                ? " (the job has " + std::to_string(round.world_size) + " ranks on " +
                                      std::to_string(round.group_world_size) + " nodes)"
                                : "";
    return "round " + std::to_string(round.round()) + " begins: " + join(places, ", ") + all + "; master at " + store_ +
           (logs_.empty() ? "" : "; logs in " + logs_.substr(0, logs_.rfind('/')));
}

void Journal::prune(const std::vector<int>& kept) {
    in_use_.resize(static_cast<std::size_t>(plan_.workers));
    for (int local_rank = 0; local_rank < plan_.workers; ++local_rank) {
        if (std::find(kept.begin(), kept.end(), local_rank) == kept.end()) {
            in_use_[static_cast<std::size_t>(local_rank)] = logs_;
        }
    }
    folders_.push_back(logs_);
    if (++rounds_ <= plan_.logs.kept_rounds && joined_late_) {
        files_.remove_earlier_rounds(folders_.front(), static_cast<std::size_t>(plan_.logs.kept_rounds - rounds_));
    }
    for (auto folder = folders_.begin(); folders_.end() - folder > plan_.logs.kept_rounds;) {
        if (std::find(in_use_.begin(), in_use_.end(), *folder) == in_use_.end()) {
            files_.remove_directory(*folder, folder->substr(0, folder->rfind('/')));
            folder = folders_.erase(folder);
        } else {
            ++folder;
        }
    }
}

}  // namespace ddl::run
