#include "core/rounds/silent_nodes.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace ddl::core {
namespace {

std::string subject_of(const Job& job, const std::vector<PeerId>& nodes) {
    // Several agents are one node if they are the Slurm tasks of one machine.
    const std::string names = job.names_of(nodes);
    return names == job.names_of({nodes.front()}) ? "node " + names + " is" : "nodes " + names + " are";
}

void note_each(Job& job, wire::EventKind event, const std::vector<PeerId>& nodes, const std::string& what) {
    for (const PeerId id : std::span(nodes).first(std::min(nodes.size(), kNamesShown))) {
        job.note(event, job.roster.at(id), what);
    }
}

}  // namespace

void SilentNodes::on_message(PeerId id) {
    if (since_.erase(id) > 0) {
        back_.push_back(id);
    }
}

void SilentNodes::forget(PeerId id) {
    since_.erase(id);
}

std::vector<PeerId> SilentNodes::overdue(Job& job, const std::vector<PeerId>& silent, Duration limit) {
    std::erase_if(back_, [&job](PeerId id) { return !job.roster.contains(id); });
    if (const std::vector<PeerId> back = std::exchange(back_, {}); !back.empty()) {
        job.say(Severity::kInfo, subject_of(job, back) + " back");
        note_each(job, wire::EventKind::kNodeBack, back, "is back");
    }
    std::vector<PeerId> fresh;
    std::vector<PeerId> overdue;
    for (const PeerId id : silent) {
        const auto [entry, is_new] = since_.try_emplace(id, job.now);
        if (is_new) {
            fresh.push_back(id);
        } else if (entry->second + limit <= job.now) {
            overdue.push_back(id);
        }
    }
    if (!fresh.empty()) {
        job.say(Severity::kWarning, subject_of(job, fresh) + " silent; waiting up to " + whole_seconds(limit) +
                                        ", or until a worker fails (--rdzv-conf interruption_timeout)");
        note_each(job, wire::EventKind::kNodeSilent, fresh, "is silent");
    }
    return overdue;
}

Duration SilentNodes::waited_for(PeerId id, Instant now) const {
    const auto entry = since_.find(id);
    return entry == since_.end() ? Duration::zero() : std::chrono::floor<std::chrono::seconds>(now - entry->second);
}

}  // namespace ddl::core
