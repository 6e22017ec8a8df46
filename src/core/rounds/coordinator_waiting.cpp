// What is said of a job that does not get on: who cannot come, whom the others wait for, who is silent.

#include <algorithm>
#include <utility>

#include "base/node_list.hpp"
#include "base/text.hpp"
#include "core/rounds/coordinator.hpp"
#include "core/rounds/program_facts.hpp"

namespace ddl::core {
namespace {

constexpr Duration kFirstQuestion = std::chrono::seconds(60);  // after the others have finished
constexpr Duration kLongestPause = std::chrono::hours(1);
constexpr Duration kAnswers = std::chrono::seconds(1);
constexpr Duration kOthersFallSilent = std::chrono::seconds(2);
constexpr std::size_t kNodesWithRanks = 4;

std::string whole_seconds(Duration time) {
    return std::to_string(std::chrono::duration_cast<std::chrono::seconds>(time).count()) + " s";
}

// "rank 3 on h1 (pid 4711)", "ranks 3, 4 on h1 (pids 4711, 4712)", "12 ranks on h1"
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

// ---- who cannot come --------------------------------------------------------------------------------------------

void Coordinator::note_unable(const std::string& name, const std::string& how, int exit_code) {
    absent_[name] = {how.substr(0, how.find("; ")), exit_code, true};  // without the advice, which was given once
    end_if_too_few_can_come();
}

// Whoever has started the nodes by name starts none of them again: when too few are left, nobody need wait. Those that
// are still on their way are to hear it, too.
void Coordinator::end_if_too_few_can_come() {
    constexpr auto kAllHaveCome = std::chrono::seconds(10);
    if (phase_ != Phase::kGathering || settings_.node_names.empty()) {
        return;
    }
    int able = 0;
    int here = 0;
    int exit_code = kExitTooFewNodes;
    for (const std::string& name : settings_.node_names) {
        const auto absence = absent_.find(name);
        const bool is_there = is_here(name);
        here += is_there ? 1 : 0;
        if (is_there || absence == absent_.end() || !absence->second.ended) {
            ++able;
        } else if (absence->second.exit_code == kExitUsage) {
            exit_code = kExitUsage;
        }
    }
    if (able >= settings_.terms.min_nodes) {
        return;
    }
    if (here < able && (!too_few_at_ || now_ < *too_few_at_)) {
        too_few_at_ = too_few_at_.value_or(now_ + kAllHaveCome);
        return;
    }
    wire::JobOver over;
    over.exit_code = exit_code;
    over.origin = wire::ExitOrigin::kLauncher;
    over.why = "too few nodes can take part: " + count_text() + missing_text(count_present());
    end_job(std::move(over));
}

void Coordinator::heard(PeerId id, Peer& peer, const wire::Unable& unable) {
    const std::string how = "its launcher ended with " + std::to_string(unable.exit_code) + ": " + unable.why;
    if (peer.hello) {
        peer.why_unable = how;  // its session is about to end
        return;
    }
    effects_.emplace_back(DropPeer{id});  // it has said all
    peers_.erase(id);
    const wire::JobTerms& ours = settings_.terms;
    const bool other_job = ours.job_id_typed && !unable.job_id.empty() && unable.job_id != ours.job_id;
    if (phase_ != Phase::kGathering || other_job || is_here(unable.node)) {
        return;
    }
    constexpr int kMostSaid = 8;
    if (++refusals_ <= kMostSaid) {
        send_notice("node " + unable.node + " cannot take part: " + how, true);
    }
    note_unable(unable.node, how, unable.exit_code);
}

// ---- who has not finished ---------------------------------------------------------------------------------------

void Coordinator::expect_the_rest() {
    last_success_ = now_;
    next_question_ = kFirstQuestion;
    ask_who_runs_at_ = now_ + kFirstQuestion;
}

void Coordinator::ask_who_runs() {
    for (auto& [id, peer] : peers_) {
        peer.running.reset();
        if (peer.member && !peer.finished) {
            send(id, wire::WhoRuns{generation_});
        }
    }
    name_the_rest_at_ = now_ + kAnswers;
}

void Coordinator::heard(PeerId /*id*/, Peer& peer, const wire::StillRunning& running) {
    if (!peer.member || running.generation != generation_ || !name_the_rest_at_) {
        return;
    }
    peer.running = running;
    peer.running->count = std::clamp(running.count, 0, peer.hello->node.workers);
    if (running.since_exit > Duration::zero()) {
        last_success_ = std::max<Instant>(last_success_, now_ - running.since_exit);
    }
    const bool all_answered = std::none_of(peers_.begin(), peers_.end(), [](const auto& entry) {
        return entry.second.member && !entry.second.finished && !entry.second.running;
    });
    if (all_answered) {
        name_the_rest();
    }
}

// A program may have ranks that end early by design: it is worth a line once most have ended, and then ever more
// seldom.
void Coordinator::name_the_rest() {
    name_the_rest_at_.reset();
    if (last_success_ + kFirstQuestion > now_) {  // they are just finishing
        ask_who_runs_at_ = last_success_ + kFirstQuestion;
        return;
    }
    next_question_ = std::min(2 * next_question_, kLongestPause);
    ask_who_runs_at_ = now_ + next_question_;
    int ranks = 0;
    int running = 0;
    std::vector<std::string> texts;
    std::vector<const Peer*> nodes;
    for (const auto& [id, peer] : peers_) {
        if (!peer.member) {
            continue;
        }
        ranks += peer.hello->node.workers;
        if (peer.finished || (peer.running && peer.running->count == 0)) {
            continue;
        }
        wire::StillRunning known;
        known.count = peer.hello->node.workers;
        known = peer.running.value_or(known);
        running += known.count;
        nodes.push_back(&peer);
        if (texts.size() < kNodesWithRanks) {
            texts.push_back(running_text(name_of(peer), known));
        }
    }
    if (running == 0 || 2 * running > ranks) {
        return;
    }
    const std::string who = nodes.size() <= kNodesWithRanks ? join(texts, " and ")
                                                            : std::to_string(running) + " ranks on " + names_of(nodes);
    send_notice("waiting for " + who + ", " + whole_seconds(now_ - last_success_) + " after the others finished");
}

// ---- who is silent ----------------------------------------------------------------------------------------------

// In most jobs one rank writes; where all do, they fall silent together, and one line names them.
void Coordinator::heard(PeerId id, Peer& peer, const wire::Quiet& quiet) {
    if (!peer.member || quiet.generation != generation_ || phase_ != Phase::kRunning) {
        return;
    }
    if (!quiet.over) {
        quiet_.insert(id);
        if (!quiet_named_ && !name_the_quiet_at_) {
            quiet_since_ = now_ - quiet.lasted;
            usual_silence_ = quiet.usual;
            name_the_quiet_at_ = now_ + (places_.size() > 1 ? kOthersFallSilent : Duration::zero());
        }
        return;
    }
    quiet_.erase(id);
    if (quiet_.empty()) {
        name_the_quiet_at_.reset();
        if (std::exchange(quiet_named_, false)) {
            send_notice("the workers write again, after " + whole_seconds(now_ - quiet_since_));
        }
    }
}

void Coordinator::name_the_quiet() {
    std::vector<const Peer*> nodes;
    for (const PeerId id : quiet_) {
        if (const auto peer = peers_.find(id); peer != peers_.end() && peer->second.hello) {
            nodes.push_back(&peer->second);
        }
    }
    if (nodes.empty()) {
        return;
    }
    quiet_named_ = true;
    send_notice("no output from " + names_of(nodes) + " for " + whole_seconds(now_ - quiet_since_) +
                    "; the longest pause before was " +
                    whole_seconds(std::max<Duration>(usual_silence_, std::chrono::seconds(1))),
                true);
}

// ---- who does not reach the workers' store ----------------------------------------------------------------------

// Only where some worker uses the store: then all are expected there. An address that was translated on its way says
// nothing about who it is.
void Coordinator::heard(PeerId id, Peer& peer, const wire::StoreClients& clients) {
    if (!peer.member || clients.generation != generation_ || phase_ != Phase::kRunning || clients.addresses.empty()) {
        return;
    }
    const std::set<std::string> seen(clients.addresses.begin(), clients.addresses.end());
    std::vector<const Peer*> absent;
    for (const auto& [other, member] : peers_) {
        if (!member.member || other == id || member.finished) {
            continue;
        }
        const wire::NodeFacts& node = member.hello->node;
        const bool translated = other != PeerId::kLocal && member.address != node.connection_address;
        const bool came = translated || seen.count(member.address) > 0 ||
                          std::any_of(node.addresses.begin(), node.addresses.end(),
                                      [&seen](const std::string& address) { return seen.count(address) > 0; });
        if (!came) {
            absent.push_back(&member);
        }
    }
    if (absent.empty()) {
        return;
    }
    const bool own_port = settings_.terms.backend != "static";  // else agents have come by it
    send_notice("after " + whole_seconds(clients.lasted) + " no worker of " + names_of(absent) +
                    " has connected to the workers' store " + clients.store + ": " +
                    (own_port ? "still starting, or is the port blocked? (--store-port A-B)" : "still starting?"),
                true);
}

// ---- who runs something else ------------------------------------------------------------------------------------

void Coordinator::compare_programs(const std::vector<Candidate>& order) {
    const wire::ProgramFacts& first = order.front().facts.program;
    const bool equal = std::all_of(order.begin(), order.end(), [&first](const Candidate& candidate) {
        const wire::ProgramFacts& other = candidate.facts.program;
        return other.bytes == first.bytes && other.digest == first.digest;
    });
    if (equal) {
        return;
    }
    std::vector<NodeProgram> programs;
    for (const Candidate& candidate : order) {
        programs.push_back({name_of(peers_.at(candidate.peer)), candidate.facts.program});
    }
    const std::optional<std::string> difference = differing_copies(programs);
    if (difference && *difference != compared_) {
        compared_ = *difference;
        send_notice(*difference, true);
    }
}

// ---- time -------------------------------------------------------------------------------------------------------

void Coordinator::waiting_time() {
    const auto due = [this](std::optional<Instant>& deadline) {
        const bool is_due = deadline && *deadline <= now_;
        if (is_due) {
            deadline.reset();
        }
        return is_due;
    };
    if (too_few_at_ && *too_few_at_ <= now_) {
        end_if_too_few_can_come();
        too_few_at_.reset();
    }
    if (due(ask_who_runs_at_)) {
        ask_who_runs();
    }
    if (due(name_the_rest_at_)) {
        name_the_rest();
    }
    if (due(name_the_quiet_at_)) {
        name_the_quiet();
    }
}

void Coordinator::forget_waiting() {
    too_few_at_.reset();
    ask_who_runs_at_.reset();
    name_the_rest_at_.reset();
    name_the_quiet_at_.reset();
    quiet_.clear();
    quiet_named_ = false;
}

}  // namespace ddl::core
