#include "core/rounds/absences.hpp"

#include <algorithm>
#include <ranges>
#include <set>
#include <utility>

#include "base/cpu_list.hpp"
#include "base/node_list.hpp"
#include "base/plural.hpp"
#include "base/text.hpp"

namespace ddl::core {
namespace {

std::vector<std::string> not_present(const Job& job, std::vector<std::string> names) {
    std::erase_if(names, [&job](const std::string& name) { return name.empty() || job.roster.is_present(name); });
    return names;
}

// Lists the node ranks that no present node has requested. Returns "" unless every present node has requested a rank.
std::string missing_ranks_text(const Job& job) {
    std::set<int> wishes;
    for (const auto& [id, peer] : job.roster) {
        if (!peer.is_present()) {
            continue;
        }
        if (!peer.node().requested_rank) {
            return "";
        }
        wishes.insert(*peer.node().requested_rank);
    }
    std::vector<int> ranks;
    for (int rank = 0; rank < job.sizes().min; ++rank) {
        if (!wishes.contains(rank)) {
            ranks.push_back(rank);
        }
    }
    return (job.has_tasks() ? ", rank " : ", node rank ") + cpu_list_text(ranks);
}

}  // namespace

void Absences::note_left(const std::string& node, const std::string& how) {
    absent_[node] = how;
}

void Absences::note_unable(const Job& job, const std::string& node, const std::string& how, int exit_code) {
    // Cut off the advice that follows "; ", because the user has already seen it.
    absent_[node] = how.substr(0, how.find("; "));
    const std::vector<std::string>& started = job.settings.node_names;
    if ((job.has_tasks() || !job.roster.is_present(node)) &&
        std::find(started.begin(), started.end(), node) != started.end()) {
        unable_[node] = exit_code;
    }
}

void Absences::note_present(const std::string& node) {
    absent_.erase(node);
    unable_.erase(node);
}

std::optional<wire::JobOver> Absences::give_up(const Job& job) {
    constexpr auto kAllHaveCome = std::chrono::seconds(10);
    const std::vector<std::string>& started = job.settings.node_names;
    // `started` lacks the spares that were started outside the scheduler's job, so the present nodes may be more.
    const int able = std::max(static_cast<int>(started.size() - unable_.size()), job.roster.counts().present);
    if (started.empty() || able >= job.sizes().min) {
        give_up_at_.reset();
        return std::nullopt;
    }
    give_up_at_ = give_up_at_.value_or(job.now + kAllHaveCome);
    if (job.now < *give_up_at_ &&
        (job.roster.counts().present < able || not_present(job, started).size() > unable_.size())) {
        return std::nullopt;
    }
    const bool usage =
        std::any_of(unable_.begin(), unable_.end(), [](const auto& one) { return one.second == kExitUsage; });
    return launcher_verdict(usage ? kExitUsage : kExitTooFewNodes,
                            "too few nodes can take part: " + count_text(job) + missing_text(job, {}));
}

std::string Absences::roster_text(const Job& job, const std::vector<FormerPlace>& last_round, bool mark_unready) const {
    const std::string peers = job.has_tasks() ? "" : ": " + peers_text(job, &Peer::is_present, mark_unready);
    return count_text(job) + peers + missing_text(job, last_round);
}

// Describes the missing nodes. It uses the first of these sources that names any: the scheduler's node list, the
// members of the last round, the nodes that reported why they left, and the node ranks that nobody has requested.
std::string Absences::missing_text(const Job& job, const std::vector<FormerPlace>& last_round) const {
    const int missing = job.sizes().min - job.roster.counts().present;
    if (missing <= 0) {
        return "";
    }
    const std::string count = "; missing " + counted_text(missing, job.has_tasks() ? "task" : "node");
    std::vector<std::string> names = not_present(job, job.settings.node_names);
    if (const auto absent = static_cast<int>(names.size()); absent > 0) {
        names.erase(std::unique(names.begin(), names.end()), names.end());  // a machine may have several tasks
        return (missing == 1 && absent == 1 ? "; missing" : count) + (absent > missing ? " out of " : ": ") +
               why_missing(names);
    }
    if (job.has_tasks() && !absent_.empty()) {  // Their machines' other tasks are present.
        return count + ": " + why_missing(std::views::keys(absent_) | std::ranges::to<std::vector>());
    }
    for (const FormerPlace& place : last_round) {
        names.push_back(place.name);
    }
    if (names = not_present(job, names); !names.empty()) {
        return count + ", recently lost: " + node_list_text(names, kNamesShown);
    }
    for (const auto& [name, absence] : absent_) {
        names.push_back(name);
    }
    if (names = not_present(job, names); !names.empty()) {
        const bool all = static_cast<int>(names.size()) == missing;
        return (all && missing == 1 ? "; missing: " : count + (all ? ": " : ", perhaps ")) + why_missing(names);
    }
    return count + missing_ranks_text(job);
}

// Lists the nodes with the reasons for their absence. Nodes with the same reason are grouped, and the rest come last:
// "h2 (it exited with code 2: no such file), h[3-5]".
std::string Absences::why_missing(const std::vector<std::string>& names) const {
    constexpr std::size_t kReasonsShown = 3;
    std::vector<std::pair<std::string, std::vector<std::string>>> reasons;
    std::vector<std::string> silent;
    for (const std::string& name : names) {
        const auto absence = absent_.find(name);
        if (absence == absent_.end()) {
            silent.push_back(name);
            continue;
        }
        const auto same = std::find_if(reasons.begin(), reasons.end(),
                                       [&](const auto& reason) { return reason.first == absence->second; });
        if (same != reasons.end()) {
            same->second.push_back(name);
        } else if (reasons.size() < kReasonsShown) {
            reasons.push_back({absence->second, {name}});
        } else {
            silent.push_back(name);
        }
    }
    std::vector<std::string> texts;
    texts.reserve(reasons.size() + 1);
    for (const auto& [how, nodes] : reasons) {
        texts.push_back(node_list_text(nodes, kNamesShown) + " (" + printable(how) + ")");
    }
    if (!silent.empty()) {
        texts.push_back(node_list_text(silent, kNamesShown));
    }
    return join(texts, ", ");
}

std::string count_text(const Job& job) {
    const int min = job.sizes().min;
    const int max = job.sizes().max;
    const int present = job.roster.counts().present;
    if (job.has_tasks()) {
        const auto machines = std::ranges::distance(job.settings.node_names | std::views::chunk_by(std::equal_to()));
        return std::to_string(present) + " of " + std::to_string(max) + " tasks on " + counted_text(machines, "node") +
               " present";
    }
    if (present > max) {
        return std::to_string(present) + " nodes present (" + std::to_string(present - max) + " spare)";
    }
    return std::to_string(present) + " of " + std::to_string(max) + " nodes present" +
           (min == max ? "" : " (minimum " + std::to_string(min) + ")");
}

std::string peers_text(const Job& job, bool (Peer::*property)() const, bool mark_unready) {
    constexpr std::size_t kWithAddresses = 8;
    std::vector<PeerId> ids;
    std::vector<std::string> texts;
    for (const auto& [id, peer] : job.roster) {
        if ((peer.*property)()) {
            ids.push_back(id);
            texts.push_back(peer.node().name + (peer.address.empty() ? "" : " (" + job.address_of(peer) + ")") +
                            (mark_unready && !peer.ready ? " not ready" : ""));
        }
    }
    return ids.size() <= kWithAddresses ? join(texts, ", ") : job.names_of(ids);
}

}  // namespace ddl::core
