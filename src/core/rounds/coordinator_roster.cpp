// Who is here and who is missing, as numbers and as text.

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/cpu_list.hpp"
#include "base/node_list.hpp"
#include "base/text.hpp"
#include "core/rounds/coordinator.hpp"

namespace ddl::core {
namespace {

constexpr std::size_t kNamesShown = 16;
constexpr std::size_t kWithAddresses = 8;
constexpr std::size_t kReasonsShown = 3;

}  // namespace

int Coordinator::count_ready() const {
    return static_cast<int>(std::count_if(
        peers_.begin(), peers_.end(), [](const auto& entry) { return entry.second.ready && !entry.second.leaving; }));
}

int Coordinator::count_present() const {
    return static_cast<int>(std::count_if(
        peers_.begin(), peers_.end(), [](const auto& entry) { return entry.second.hello && !entry.second.leaving; }));
}

// After a takeover: whether somebody may still run the last round. This node's own agent greets once its workers have
// ended, even if it had the former coordinator itself. Where two rounds may have been the last, neither may run; once
// somebody has been in the later one, the earlier is over.
bool Coordinator::survivors_missing() const {
    const auto local = peers_.find(PeerId::kLocal);
    if (expected_ > 0 && local != peers_.end() && !local->second.hello) {
        return true;
    }
    std::set<std::string> here;
    std::set<std::string> survivors;
    for (const auto& [id, peer] : peers_) {
        if (!peer.ready || peer.leaving) {
            continue;
        }
        here.insert(peer.hello->node.incarnation);
        if (peer.survivor_of >= 0) {
            survivors.insert(peer.hello->node.incarnation);
        }
    }
    if (has_opened() || settings_.last.empty()) {
        return static_cast<int>(survivors.size()) < expected_;
    }
    return std::any_of(settings_.last.begin(), settings_.last.end(), [&](const wire::RoundConfig& round) {
        return round.generation >= last_run_ && may_run_elsewhere(round, here, survivors);
    });
}

// Voters are known by name, the other nodes by number. Who is here, or has ended, runs nothing; the round's coordinator
// is expected by nobody.
bool Coordinator::may_run_elsewhere(const wire::RoundConfig& round, const std::set<std::string>& here,
                                    const std::set<std::string>& survivors) const {
    const std::size_t first = settings_.former_may_come ? 0 : 1;
    std::set<std::string> voters;
    for (std::size_t i = 0; i < round.voters.size(); ++i) {
        const std::string& voter = round.voters[i].incarnation;
        if (i >= first && here.count(voter) == 0 && ended_voters_.count(voter) == 0) {
            return true;
        }
        voters.insert(voter);
    }
    const auto others = std::count_if(survivors.begin(), survivors.end(),
                                      [&](const std::string& survivor) { return voters.count(survivor) == 0; });
    return others < round.nodes - static_cast<int>(std::max(round.voters.size(), first));
}

// Who was elected is a survivor itself, and may hear the end without having said hello.
bool Coordinator::all_survivors_came() const {
    if (settings_.last.empty()) {
        return expected_ > 0 && static_cast<int>(came_.size()) >= expected_;
    }
    std::set<std::string> came = came_;
    came.insert(settings_.self.incarnation);
    return std::none_of(settings_.last.begin(), settings_.last.end(), [&](const wire::RoundConfig& round) {
        return round.generation >= last_run_ && may_run_elsewhere(round, came, came);
    });
}

int Coordinator::members_running() const {
    return static_cast<int>(std::count_if(
        peers_.begin(), peers_.end(), [](const auto& entry) { return entry.second.member && !entry.second.finished; }));
}

std::string Coordinator::count_text() const {
    const int min = settings_.terms.min_nodes;
    const int max = settings_.terms.max_nodes;
    return std::to_string(count_present()) + " of " + (min == max ? "" : std::to_string(min) + " to ") +
           std::to_string(max) + " nodes here";
}

bool Coordinator::is_here(const std::string& name) const {
    return std::any_of(peers_.begin(), peers_.end(), [&name](const auto& entry) {
        return entry.second.hello && !entry.second.leaving && entry.second.hello->node.name == name;
    });
}

// Containers and cloned machines may all be called the same.
std::string Coordinator::name_of(const Peer& peer) const {
    const wire::NodeFacts& node = peer.hello->node;
    const bool alone = std::none_of(peers_.begin(), peers_.end(), [&node](const auto& entry) {
        const auto& other = entry.second.hello;
        return other && other->node.name == node.name && other->node.incarnation != node.incarnation;
    });
    const std::string& address = peer.address.empty() ? settings_.self.address : peer.address;
    return alone || address.empty() ? node.name : node.name + " (" + address + ")";
}

std::string Coordinator::names_of(const std::vector<const Peer*>& peers) const {
    std::set<std::string> different;
    std::vector<std::string> names;
    for (const Peer* peer : peers) {
        names.push_back(peer->hello->node.name);
        different.insert(names.back());
    }
    if (different.size() < names.size() || names.size() == 1) {
        const std::size_t shown = std::min(names.size(), kNamesShown);
        std::transform(peers.begin(), peers.begin() + static_cast<std::ptrdiff_t>(shown), names.begin(),
                       [this](const Peer* peer) { return name_of(*peer); });
        const std::size_t rest = names.size() - shown;
        names.resize(shown);
        return join(names, ", ") + (rest > 0 ? " and " + std::to_string(rest) + " more" : "");
    }
    return node_list_text(names, kNamesShown);
}

// Few nodes with their addresses, many by ranges of their names.
std::string Coordinator::roster_text() const {
    std::vector<std::string> here;
    std::vector<const Peer*> all;
    for (const auto& [id, peer] : peers_) {
        if (!peer.hello || peer.leaving) {
            continue;
        }
        all.push_back(&peer);
        if (all.size() <= kWithAddresses) {
            here.push_back(peer.hello->node.name + (peer.address.empty() ? "" : " (" + peer.address + ")") +
                           (peer.ready || last_counter_ == 0 || phase_ != Phase::kGathering ? "" : " not ready"));
        }
    }
    const int present = count_present();
    std::string text =
        count_text() + ": " + (all.size() <= kWithAddresses ? join(here, ", ") : names_of(all)) + missing_text(present);
    if (last_call_until_) {
        const auto left = std::chrono::ceil<std::chrono::seconds>(*last_call_until_ - now_);
        return text + "; starting in " + std::to_string(left.count()) + " s unless more come";
    }
    if (gathering_until_ && phase_ == Phase::kGathering) {
        const auto left = std::chrono::ceil<std::chrono::seconds>(*gathering_until_ - now_);
        text += left.count() > 0 ? "; " + std::to_string(left.count()) + " s left" : "";
    }
    return text;
}

std::string Coordinator::progress_text() const {
    if (phase_ != Phase::kStopping) {
        const bool enough = count_present() >= settings_.terms.min_nodes;
        const std::string voters = enough && !has_authority() ? quorum_.text(now_) : "";
        const bool alone = last_counter_ == 0 && count_present() < 2 && !settings_.line_for_others.empty();
        return "waiting for nodes at " + settings_.endpoint_text + ": " + roster_text() +
               (voters.empty() ? "" : "; " + voters) + (alone ? "; " + settings_.line_for_others : "");
    }
    std::vector<const Peer*> busy;
    std::vector<std::string> addressed;
    for (const auto& [id, peer] : peers_) {
        if (peer.member && !peer.ready) {
            busy.push_back(&peer);
            addressed.push_back(peer.hello->node.name + (peer.address.empty() ? "" : " (" + peer.address + ")"));
        }
    }
    const auto left = std::chrono::ceil<std::chrono::seconds>(stopping_until_.value_or(now_) - now_);
    return "waiting for the workers to end on " +
           (busy.size() <= kWithAddresses ? join(addressed, ", ") : names_of(busy)) + "; " +
           std::to_string(left.count()) + " s left";
}

// Names who is missing as far as that can be known: by whoever has started the nodes, by the last round, by the node
// ranks that were asked for, or since a node has said that it cannot come.
std::string Coordinator::missing_text(int here) const {
    const int missing = settings_.terms.min_nodes - here;
    if (missing <= 0) {
        return "";
    }
    const std::string count = "; missing " + std::to_string(missing);
    const auto absent_of = [this](const auto& names) {
        std::vector<std::string> absent;
        std::copy_if(names.begin(), names.end(), std::back_inserter(absent),
                     [this](const std::string& name) { return !name.empty() && !is_here(name); });
        return absent;
    };
    if (const std::vector<std::string> names = absent_of(settings_.node_names); !names.empty()) {
        const auto absent = static_cast<int>(names.size());
        return (missing == 1 && absent == 1 ? "; missing" : count) + (absent > missing ? " of " : ": ") +
               why_missing(names);
    }
    std::vector<std::string> former;
    std::transform(places_.begin(), places_.end(), std::back_inserter(former),
                   [](const FormerPlace& place) { return place.name; });
    if (const std::vector<std::string> lost = absent_of(former); !lost.empty()) {
        return count + ", lately lost: " + node_list_text(lost, kNamesShown);
    }
    std::vector<std::string> told;
    for (const auto& [name, absence] : absent_) {
        told.push_back(name);
    }
    if (const std::vector<std::string> names = absent_of(told); !names.empty()) {
        const bool all = static_cast<int>(names.size()) == missing;
        return (all && missing == 1 ? "; missing: " : count + (all ? ": " : ", perhaps ")) + why_missing(names);
    }
    std::set<int> wishes;
    for (const auto& [id, peer] : peers_) {
        if (!peer.hello || peer.leaving) {
            continue;
        }
        if (!peer.hello->node.requested_rank) {
            return count;
        }
        wishes.insert(*peer.hello->node.requested_rank);
    }
    std::vector<int> ranks;
    for (int rank = 0; rank < settings_.terms.min_nodes; ++rank) {
        if (wishes.count(rank) == 0) {
            ranks.push_back(rank);
        }
    }
    return count + ", node rank " + cpu_list_text(ranks);
}

// Nodes that miss for the same reason are named together: "h2 (its launcher ended with 2: no such file), h[3-5]".
std::string Coordinator::why_missing(const std::vector<std::string>& names) const {
    std::vector<std::pair<std::string, std::vector<std::string>>> reasons;
    std::vector<std::string> silent;
    for (const std::string& name : names) {
        const auto absence = absent_.find(name);
        if (absence == absent_.end()) {
            silent.push_back(name);
            continue;
        }
        const auto same = std::find_if(reasons.begin(), reasons.end(),
                                       [&](const auto& reason) { return reason.first == absence->second.how; });
        if (same != reasons.end()) {
            same->second.push_back(name);
        } else if (reasons.size() < kReasonsShown) {
            reasons.push_back({absence->second.how, {name}});
        } else {
            silent.push_back(name);
        }
    }
    std::vector<std::string> texts;
    for (const auto& [how, nodes] : reasons) {
        texts.push_back(node_list_text(nodes, kNamesShown) + " (" + printable(how) + ")");
    }
    if (!silent.empty()) {
        texts.push_back(node_list_text(silent, kNamesShown));
    }
    return join(texts, ", ");
}

void Coordinator::send_notice(const std::string& text, bool warning) {
    for (const auto& [id, peer] : peers_) {
        if (peer.hello) {
            send(id, wire::Notice{text, warning, true});
        }
    }
}

}  // namespace ddl::core
