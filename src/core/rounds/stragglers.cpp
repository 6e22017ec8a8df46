#include "core/rounds/stragglers.hpp"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "core/deadline.hpp"

namespace ddl::core {
namespace {

// The nodes are first asked which ranks still run this long after the last worker has exited with 0.
constexpr Duration kFirstQuestion = std::chrono::seconds(60);

// Describes the ranks that still run on a node, for example "rank 3 on h1 (pid 4711)", "ranks 3, 4 on h1 (pids 4711,
// 4712)" or "12 ranks on h1".
std::string running_text(const std::string& node, const wire::StillRunning& running) {
    const auto all = static_cast<std::size_t>(running.count);
    if (running.first.size() != all) {
        return std::to_string(running.count) + (all == 1 ? " rank on " : " ranks on ") + node;
    }
    std::vector<std::string> ranks;
    std::vector<std::string> pids;
    for (const wire::Process& process : running.first) {
        ranks.push_back(std::to_string(process.rank));
        pids.push_back(std::to_string(process.pid));
    }
    return (all == 1 ? "rank " : "ranks ") + join(ranks, ", ") + " on " + node + (all == 1 ? " (pid " : " (pids ") +
           join(pids, ", ") + ")";
}

}  // namespace

void Stragglers::on_success(Instant now) {
    last_success_ = now;
    pause_ = kFirstQuestion;
    ask_at_ = now + kFirstQuestion;
}

void Stragglers::on_answer(Job& job, PeerId id, wire::StillRunning running) {
    if (!answers_until_) {
        return;
    }
    running.count = std::clamp(running.count, 0, job.roster.at(id).node().workers);
    if (running.since_exit > Duration::zero()) {
        last_success_ = std::max<Instant>(last_success_, job.now - running.since_exit);
    }
    answers_[id] = std::move(running);
    if (answers_.size() >= asked_) {
        answers_until_.reset();
        name_them(job);
    }
}

void Stragglers::on_time(Job& job) {
    if (take_if_due(ask_at_, job.now)) {
        answers_.clear();
        asked_ = 0;
        answers_until_ = job.now + std::chrono::seconds(1);
        for (const auto& [id, peer] : job.roster) {
            if (peer.is_working()) {
                ++asked_;
                job.send(id, wire::WhoRuns{job.generation});
            }
        }
    }
    if (take_if_due(answers_until_, job.now)) {
        name_them(job);
    }
}

std::optional<Instant> Stragglers::next_deadline() const {
    return earliest({ask_at_, answers_until_});
}

// Prints which ranks still run. A program may let some ranks end early by design, so the message appears only once at
// least half of the ranks have ended, and is repeated at growing intervals.
void Stragglers::name_them(Job& job) {
    constexpr std::size_t kNodesWithRanks = 4;
    if (last_success_ + kFirstQuestion > job.now) {  // A worker has exited recently, so the rest may follow soon.
        ask_at_ = last_success_ + kFirstQuestion;
        return;
    }
    pause_ = std::min<Duration>(2 * pause_, std::chrono::hours(1));
    ask_at_ = job.now + pause_;
    int ranks = 0;
    int running = 0;
    std::vector<std::string> texts;
    std::vector<PeerId> nodes;
    for (const PeerId id : job.roster.members()) {
        const Peer& peer = job.roster.at(id);
        const wire::StillRunning known =
            answers_.contains(id) ? answers_.at(id) : wire::StillRunning{{}, peer.node().workers, {}};
        ranks += peer.node().workers;
        if (peer.finished || known.count == 0) {
            continue;
        }
        running += known.count;
        nodes.push_back(id);
        if (texts.size() < kNodesWithRanks) {
            texts.push_back(running_text(job.name_of(peer), known));
        }
    }
    if (running == 0 || 2 * running > ranks) {
        return;
    }
    const std::string who = nodes.size() <= kNodesWithRanks
                                ? join(texts, " and ")
                                : std::to_string(running) + " ranks on " + job.names_of(nodes);
    job.notify_all("waiting for " + who + ", " + whole_seconds(job.now - last_success_) + " after the others finished");
}

// Warns of nodes from which no worker has connected to the store. It warns only if some worker has connected, because
// only then are all expected to. Nodes behind address translation are skipped, because the store cannot recognize them
// by their address.
void name_those_not_at_the_store(Job& job, PeerId server, const wire::StoreClients& clients) {
    const std::set<std::string> seen(clients.addresses.begin(), clients.addresses.end());
    const auto was_seen = [&seen](const std::string& address) {
        return seen.contains(address);
    };
    std::vector<PeerId> absent;
    for (const auto& [id, peer] : job.roster) {
        if (!peer.is_working() || id == server) {
            continue;
        }
        const wire::NodeFacts& node = peer.node();
        const bool translated = id != PeerId::kLocal && peer.address != node.connection_address;
        if (!translated && !was_seen(peer.address) &&
            std::none_of(node.addresses.begin(), node.addresses.end(), was_seen)) {
            absent.push_back(id);
        }
    }
    if (seen.empty() || absent.empty()) {
        return;
    }
    // With the static backend the store uses the port that the agents have connected to, so that port is not blocked.
    const bool own_port = job.settings.terms.backend != "static";
    job.notify_all("after " + whole_seconds(clients.lasted) + " no worker of " + job.names_of(absent) +
                       " has connected to the workers' store " + clients.store + ": " +
                       (own_port ? "still starting, or is the port blocked? (choose open ports with --store-port A-B)"
                                 : "still starting?"),
                   true);
}

}  // namespace ddl::core
