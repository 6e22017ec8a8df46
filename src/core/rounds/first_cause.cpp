#include "core/rounds/first_cause.hpp"

#include <algorithm>
#include <array>
#include <csignal>
#include <optional>
#include <set>
#include <tuple>
#include <utility>

#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "core/stacks/deadlock.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

using TimesByNode = std::set<std::pair<std::string, Instant>>;

TimesByNode deaths_of_workers(const std::vector<DatedDeath>& deaths) {
    TimesByNode times;
    for (const auto& [death, at] : deaths) {
        if (death.kind != wire::DeathKind::kNodeLost) {
            times.emplace(death.node, at);
        }
    }
    return times;
}

// Dates a node's loss kLossLag earlier, but not before the last death that the node has reported.
Instant loss_began(const DatedDeath& loss, const TimesByNode& reported) {
    const auto last = std::make_reverse_iterator(reported.upper_bound({loss.death.node, loss.at}));
    const Instant began = loss.at - kLossLag;
    return last != reported.rend() && last->first == loss.death.node ? std::max(began, last->second) : began;
}

bool hangs(const wire::Death& death) {
    return death.kind == wire::DeathKind::kHung;
}

bool was_stopped(const wire::Death& death) {
    return hangs(death) && death.status == SIGSTOP;
}

// Returns the earliest date for other hangs: a rank that waits for a suspended process hangs because of it.
Instant just_after_last_suspension(const std::vector<DatedDeath>& deaths) {
    Instant last{};
    for (const DatedDeath& dated : deaths) {
        if (was_stopped(dated.death)) {
            last = std::max(last, dated.at + Duration(1));
        }
    }
    return last;
}

// Deaths that no program chooses as its answer to a peer's death.
bool is_sudden(const wire::Death& death) {
    constexpr std::array kSudden = {SIGKILL, SIGSEGV, SIGBUS, SIGILL, SIGFPE};
    return death.kind == wire::DeathKind::kOutOfMemory ||
           (death.kind == wire::DeathKind::kSignalled && !death.told_to_end &&
            std::find(kSudden.begin(), kSudden.end(), death.status) != kSudden.end());
}

// No other rank's failure can have led to these.
bool is_from_outside(const wire::Death& death) {
    return death.kind == wire::DeathKind::kNodeLost || death.kind == wire::DeathKind::kOutOfMemory ||
           was_stopped(death) || (is_sudden(death) && death.status == SIGKILL);
}

// The output of a killed rank is ignored, because the kill explains its death. That of a crashed rank counts, because
// a library may crash while it tears down a failed collective.
LastWords words_of(const wire::Death& death) {
    const bool has_ended = death.kind == wire::DeathKind::kExited || death.kind == wire::DeathKind::kSignalled;
    return has_ended && !is_from_outside(death) ? last_words(death) : LastWords{};
}

struct Suspect {
    wire::Death death;
    Instant at{};
    Evidence evidence = Evidence::kFailure;
    bool has_own_error = false;
    bool timed_out = false;
    std::vector<int> failed_ranks{};  // The rank has only repeated the error of these ranks.
};

using Suspects = std::vector<Suspect>;

Evidence evidence_of(const LastWords& words) {
    if (words.kind == Words::kPeerLost || words.kind == Words::kTimedOut) {
        return words.has_own_error_too ? Evidence::kBothErrors : Evidence::kSurvivor;
    }
    return words.kind == Words::kPeerMemory ? Evidence::kPeerMemory : Evidence::kFailure;
}

// Python writes an exception's type and its message separately, so a rank may have been stopped between the two.
// Only the message would tell whether PyTorch has lost a peer.
bool may_lack_its_message(const wire::Death& death) {
    return death.told_to_end && !death.stderr_tail.empty() &&
           (death.stderr_tail.back() == "RuntimeError" || trim(death.stderr_tail.back()) == "RuntimeError:");
}

Suspects suspects_of(std::vector<DatedDeath> deaths) {
    const TimesByNode reported = deaths_of_workers(deaths);
    const Instant stopped_at = just_after_last_suspension(deaths);
    Suspects suspects;
    for (DatedDeath& dated : deaths) {
        if (dated.death.kind == wire::DeathKind::kNodeLost) {
            dated.at = loss_began(dated, reported);
        } else if (is_sudden(dated.death)) {
            dated.at -= kSuddenDeathLag;
        } else if (hangs(dated.death) && !was_stopped(dated.death)) {
            dated.at = std::max(dated.at, stopped_at);
        }
        const LastWords words = words_of(dated.death);
        const bool has_own_error = words.kind == Words::kOwnError && !dated.death.may_be_old &&
                                   !may_lack_its_message(dated.death) &&
                                   !words.error.ends_with("Fatal Python error: Aborted");
        const Evidence evidence = dated.death.after_script ? Evidence::kLeftEarly : evidence_of(words);
        suspects.push_back({std::move(dated.death), dated.at, evidence, has_own_error, words.kind == Words::kTimedOut});
        if (repeats_error_of_others(words, suspects.back().death.rank)) {
            suspects.back().failed_ranks = words.failed_ranks;
        }
    }
    return suspects;
}

// Neither its end, nor an error file, nor PyTorch shows that it has failed.
bool has_only_text(const Suspect& one) {
    return one.evidence == Evidence::kFailure && one.death.message.empty() &&
           (one.death.told_to_end || left_early(one.death)) && !context_of_error(one.death.stderr_tail).is_final;
}

// Decides for a rank with has_only_text() whether its error is recent enough to be a cause.
// `first_failure` is when the first rank failed for certain.
bool has_failed_of_its_error(const Suspect& one, std::optional<Instant> first_failure, bool has_outside_cause) {
    if (!one.has_own_error) {
        return false;
    }
    const bool was_exiting = !one.death.ran_on && !left_early(one.death);
    if (was_exiting) {
        return !first_failure || one.at >= *first_failure - kSlowestExit;
    }
    return first_failure && one.at >= *first_failure - kSlowestTidying && !has_outside_cause;
}

// Lowers the evidence against ranks that only exited with 0, or that have probably caught their error.
void weigh_texts(Suspects& suspects) {
    std::optional<Instant> first_failure;
    bool has_outside_cause = false;
    for (const Suspect& one : suspects) {
        if (!has_only_text(one) && !hangs(one.death)) {
            first_failure = std::min(first_failure.value_or(one.at), one.at);
        }
        has_outside_cause = has_outside_cause || is_from_outside(one.death);
    }
    for (Suspect& one : suspects) {
        if (has_only_text(one) && !has_failed_of_its_error(one, first_failure, has_outside_cause)) {
            one.evidence = left_early(one.death) ? Evidence::kLeftEarly : Evidence::kOldError;
        }
    }
}

// A survivor may exit with 1 or abort without a message, even before the culprit has printed its error.
void weigh_bare_exits(Suspects& suspects) {
    const bool has_error = std::ranges::any_of(
        suspects, [](const Suspect& one) { return one.evidence == Evidence::kFailure && one.has_own_error; });
    for (Suspect& one : suspects) {
        const bool is_usual_end = (one.death.kind == wire::DeathKind::kExited && one.death.status == 1) ||
                                  (one.death.kind == wire::DeathKind::kSignalled && one.death.status == SIGABRT);
        if (has_error && is_usual_end && one.evidence == Evidence::kFailure && !one.has_own_error) {
            one.evidence = Evidence::kBareExit;
        }
    }
}

// Of errors that may have been caught, the latest is the likeliest cause.
void sort_by_evidence(Suspects& suspects) {
    std::ranges::stable_sort(suspects, {}, [](const Suspect& one) {
        const bool is_survivor_with_exit_0 = one.evidence >= Evidence::kBothErrors && left_early(one.death);
        return std::tuple(is_survivor_with_exit_0, one.evidence,
                          one.at.time_since_epoch() * (one.evidence == Evidence::kOldError ? -1 : 1));
    });
}

std::string node_of(const std::vector<NodeEvidence>& nodes, int rank) {
    const auto node =
        std::ranges::find_if(nodes, [rank](const auto& one) { return rank < one.base_rank + one.workers; });
    return node == nodes.end() ? "" : node->name;
}

// A distributed checkpoint numbers the ranks within its process group. So its list is believed only if a listed rank
// has an error too. A rank that saves alone calls itself 0, which shows when the real rank 0 fails without that error.
void weigh_repeated_errors(Suspects& suspects) {
    for (Suspect& one : suspects) {
        const auto listed = std::ranges::find_first_of(suspects, one.failed_ranks, {},
                                                       [](const Suspect& other) { return other.death.rank; });
        if (listed != suspects.end() && listed->has_own_error) {
            one.evidence = Evidence::kSurvivor;
        } else if (listed != suspects.end() && one.failed_ranks.back() == 0) {
            one.failed_ranks.clear();
        }
    }
}

// Puts the rank that the others waited for first, if the stacks or its last output name one.
void weigh_traces(Suspects& suspects, const std::vector<wire::Trace>& traces, const std::vector<NodeEvidence>& nodes) {
    std::vector<wire::Death> deaths;
    for (const Suspect& one : suspects) {
        if (one.evidence != Evidence::kOldError) {
            deaths.push_back(one.death);
        }
    }
    std::vector<int> others;
    const std::optional<wire::Death> stuck = stuck_rank(deaths, traces, &others);
    const auto explains_the_wait = [&stuck, &suspects](const Suspect& one) {
        if (one.evidence != Evidence::kOldError || context_of_error(one.death.stderr_tail).is_followed) {
            return false;
        }
        // The error was its last output, as when one of its threads has died. That says more than its stack.
        return stuck ? one.death.rank == stuck->rank && one.has_own_error : fell_silent(suspects.front().death);
    };
    const auto raised = std::ranges::find_if(suspects, explains_the_wait);
    if (!stuck && raised == suspects.end()) {
        return;
    }
    wire::Death awaited = raised != suspects.end() ? raised->death : stuck.value_or(wire::Death{});
    awaited.node = node_of(nodes, awaited.rank);
    const bool is_on_one_node = others.empty() || node_of(nodes, others.back()) == awaited.node;
    awaited.undecided = !stuck || stuck->undecided || left_early(awaited) || !is_on_one_node;
    const auto same = std::ranges::find(suspects, awaited.rank, [](const Suspect& one) { return one.death.rank; });
    if (same != suspects.end() && (hangs(same->death) || same->evidence == Evidence::kOldError)) {
        awaited.stderr_tail = same->death.stderr_tail;
        awaited.stdout_tail = same->death.stdout_tail;
        suspects.erase(same);
    }
    suspects.insert(suspects.begin(), {std::move(awaited), {}, Evidence::kAwaited});
}

// Returns the death of the broken GPU's rank; for another device, the node's first own death. Adds it if there is none.
Suspect& suspect_for_fault(Suspects& suspects, const NodeEvidence& node) {
    wire::Death stopped;
    stopped.kind = wire::DeathKind::kSignalled;
    stopped.status = SIGTERM;
    stopped.told_to_end = true;
    stopped.node = node.name;
    stopped.local_rank = std::clamp(node.hardware.local_rank, 0, std::max(node.workers - 1, 0));
    stopped.rank = node.base_rank + stopped.local_rank;
    const auto found = std::ranges::find_if(suspects, [&stopped, &node](const Suspect& one) {
        const bool is_affected = node.hardware.local_rank >= 0
                                     ? one.death.rank == stopped.rank
                                     : one.death.node == node.name && !has_lost_a_peer(one.death);
        return is_affected && !left_early(one.death);
    });
    return found != suspects.end() ? *found : suspects.emplace_back(Suspect{std::move(stopped)});
}

// A fault that the round began with explains only a first death that is on its node anyway.
void weigh_hardware(Suspects& suspects, const std::vector<NodeEvidence>& nodes) {
    const wire::Death first = suspects.front().death;
    if (first.kind == wire::DeathKind::kNodeLost || first.kind == wire::DeathKind::kStartFailed) {
        return;  // no device explains these, and the loss of a node can make devices elsewhere report errors
    }
    for (const NodeEvidence& node : nodes) {
        if (!node.hardware.text.empty() && (node.hardware.is_new || node.name == first.node)) {
            (node.hardware.is_new ? suspect_for_fault(suspects, node) : suspects.front()).death.hardware =
                node.hardware.text;
        }
    }
    for (Suspect& one : suspects) {  // a node that has left for its hardware has named the fault itself
        one.evidence = one.death.hardware.empty() ? one.evidence : Evidence::kHardware;
    }
    std::stable_partition(suspects.begin(), suspects.end(),
                          [](const Suspect& one) { return one.evidence == Evidence::kHardware; });
    suspects.front().death.age = std::max(suspects.front().death.age, first.age);
}

// Time alone does not decide between nodes: a culprit may close its connections first, and survivors may say anything.
bool is_rival(const Suspect& other, const Suspect& first) {
    if (other.timed_out && (other.at < first.at || !first.has_own_error)) {
        return true;  // the round had hung before
    }
    if (other.death.node == first.death.node || fell_silent(other.death) || other.evidence >= Evidence::kBothErrors) {
        return false;
    }
    if (hangs(other.death)) {
        return hangs(first.death);
    }
    const bool has_failed = other.evidence == first.evidence || other.evidence == Evidence::kBareExit;
    if (is_sudden(first.death)) {  // a crash says more than an exit code
        return has_failed && (is_sudden(other.death) || other.has_own_error);
    }
    const bool is_recent = other.at >= first.at - kSlowestExit;
    if (other.evidence == Evidence::kLeftEarly) {  // a survivor may exit with 0, but not before the culprit's error
        return is_recent && (!first.has_own_error || other.at < first.at);
    }
    return other.evidence == Evidence::kOldError ? is_recent && !first.has_own_error : has_failed;
}

bool is_undecided(const Suspects& suspects, const std::vector<wire::Trace>& traces) {
    const Suspect& first = suspects.front();
    if (first.evidence == Evidence::kHardware || is_from_outside(first.death)) {
        return false;
    }
    if (first.evidence == Evidence::kAwaited) {
        return first.death.undecided;
    }
    const auto shows_its_wait = [&first](const wire::Trace& trace) {
        return std::ranges::binary_search(trace.ranks, first.death.rank) && wait_in(trace.stack.frames) != Wait::kNone;
    };
    return first.evidence >= Evidence::kLeftEarly || !first.failed_ranks.empty() || fell_silent(first.death) ||
           (hangs(first.death) && std::ranges::any_of(one_thread_per_rank(traces), shows_its_wait)) ||
           std::ranges::any_of(suspects, [&first](const Suspect& other) { return is_rival(other, first); });
}

}  // namespace

std::vector<wire::Death> first_cause(std::vector<DatedDeath> deaths, const std::vector<wire::Trace>& traces,
                                     const std::vector<NodeEvidence>& nodes) {
    Suspects suspects = suspects_of(std::move(deaths));
    weigh_repeated_errors(suspects);
    weigh_texts(suspects);
    weigh_bare_exits(suspects);
    sort_by_evidence(suspects);
    if (!suspects.empty() && !nodes.empty()) {
        if (suspects.front().evidence != Evidence::kFailure || !suspects.front().has_own_error) {
            weigh_traces(suspects, traces, nodes);
        }
        weigh_hardware(suspects, nodes);
        suspects.front().death.undecided = is_undecided(suspects, traces);
    }
    std::vector<wire::Death> ordered;
    for (Suspect& one : suspects) {
        const bool is_kept_for_coordinator = nodes.empty() && one.evidence >= Evidence::kBothErrors;
        if (ordered.empty() || !left_early(one.death) || is_kept_for_coordinator) {
            ordered.push_back(std::move(one.death));
        }
        // The cause is at least as old as the survivors' errors. Only the coordinator, which has `nodes`, redates it.
        if (one.evidence >= Evidence::kBothErrors && !nodes.empty()) {
            ordered.front().age = std::max(ordered.front().age, ordered.back().age);
        }
    }
    return ordered;
}

bool only_survived(const wire::Death& death) {
    const Words words = words_of(death).kind;
    return words == Words::kPeerLost || words == Words::kTimedOut;
}

bool has_lost_a_peer(const wire::Death& death) {
    const LastWords words = words_of(death);
    return words.kind == Words::kPeerLost || words.kind == Words::kPeerMemory ||
           repeats_error_of_others(words, death.rank);
}

bool left_early(const wire::Death& death) {
    return death.kind == wire::DeathKind::kExited && death.status == 0 && !death.told_to_end;
}

bool has_own_status(const wire::Death& death) {
    if (!death.told_to_end) {
        return !left_early(death);
    }
    // Handlers of the signal exit with 0, or as a shell would.
    constexpr int kBySignal = 128;
    return death.kind == wire::DeathKind::kExited && death.status != 0 && death.status != kBySignal + SIGTERM &&
           death.status != kBySignal + SIGINT;
}

}  // namespace ddl::core
