#include "core/hangs/hang_judge.hpp"

#include <algorithm>
#include <functional>
#include <map>
#include <set>

#include "base/cpu_list.hpp"
#include "base/text.hpp"
#include "core/hangs/places.hpp"
#include "core/stacks/stuck_ranks.hpp"

namespace ddl::core {
namespace {

using wire::WaitKind;
using RankTest = std::function<bool(const wire::RankStatus&)>;

std::vector<int> numbers_of(const RankList& ranks, const RankTest& test) {
    std::vector<int> numbers;
    for (const wire::RankStatus* rank : ranks) {
        if (test(*rank)) {
            numbers.push_back(rank->rank);
        }
    }
    std::ranges::sort(numbers);
    return numbers;
}

bool all_ranks(const RankList& ranks, const RankTest& test) {
    return std::ranges::all_of(ranks, [&test](const wire::RankStatus* rank) { return test(*rank); });
}

bool any_rank(const RankList& ranks, const RankTest& test) {
    return !all_ranks(ranks, std::not_fn(test));
}

RankTest waiting_for(WaitKind kind) {
    return [kind](const wire::RankStatus& rank) {
        return rank.activity && rank.activity->wait == kind;
    };
}

std::string place_of(const wire::RankStatus& rank) {
    return rank.activity ? wire::call_chain(wire::without_directories(rank.activity->place.frames)) : "";
}

std::string ranks_text(const std::vector<int>& ranks) {
    return (ranks.size() == 1 ? "rank " : "ranks ") + cpu_list_text(ranks);
}

bool is_suspended(const wire::RankStatus& rank) {
    return rank.state == wire::RankState::kStopped;
}

std::size_t count_places(const RankList& ranks) {
    std::set<std::string> places;
    for (const wire::RankStatus* rank : ranks) {
        places.insert(place_of(*rank));
    }
    return places.size();
}

// ---- the state --------------------------------------------------------------------------------------------------

bool stands_still(const wire::RankStatus& rank, Duration span) {
    return rank.profile && rank.profile->still_for >= span;
}

// Whether the rank has worked within `span`. Stack samples that show the rank both inside and outside of its waits
// count as work, because its collectives evidently complete. A polling loop gives the same samples, so they no longer
// count once an inspection has found the rank spinning for a minute.
bool works(const wire::RankStatus& rank, Duration span) {
    const bool passes_collectives = rank.profile && rank.profile->waiting > 0 &&
                                    rank.profile->waiting < rank.profile->with_stack &&
                                    rank.profile->waiting_for < span && !stands_still(rank, span);
    const bool polls = rank.activity && rank.activity->spins && rank.activity->idle_for >= kHungAfter;
    return (passes_collectives && !polls) || (rank.activity && rank.activity->since_work < span);
}

bool is_idle(const wire::RankStatus& rank, Duration span) {
    return rank.activity && rank.activity->idle_for >= span;
}

// Whether a short series of stack samples shows a hang. Ranks that keep waking up may be in a loop that does very
// little. So it is a hang only if no rank wakes up, or if some ranks wait for others. In the second case the waiting
// ranks must not wake up either, unless another rank has exited or is stuck, so that they may be polling for it.
bool samples_show_a_hang(const RankList& ranks, Duration span, bool has_exited_rank) {
    const auto waits = [](const wire::RankStatus& rank) {
        return rank.profile && mostly_waits(rank);
    };
    const auto is_still = [span](const wire::RankStatus& rank) {
        return stands_still(rank, span);
    };
    const auto is_stuck = [&](const wire::RankStatus& rank) {
        return is_still(rank) && !waits(rank);
    };
    const bool may_poll = has_exited_rank || any_rank(ranks, is_stuck);
    const bool waits_are_held =
        all_ranks(ranks, [&](const auto& rank) { return !waits(rank) || may_poll || is_still(rank); });
    return all_ranks(ranks, is_still) || (any_rank(ranks, waits) && waits_are_held);
}

wire::Collectives collectives_of(const RankList& ranks) {
    wire::Collectives found{};
    for (const wire::RankStatus* rank : ranks) {
        found = std::max(found, rank->activity ? rank->activity->collectives : wire::Collectives());
    }
    return found;
}

// Whether the job may be working on its GPUs unseen. Ranks that only wait for their GPUs look the same whether the
// kernels finish or hang, so only GPU readings or NCCL's counts of collectives can rule that out.
bool gpus_may_work(const RankList& ranks, Duration idle_for) {
    const bool are_read =
        all_ranks(ranks, [](const auto& rank) { return rank.activity && rank.activity->is_gpu_read; });
    const wire::Collectives counts = collectives_of(ranks);
    const bool has_evidence =
        are_read || counts == wire::Collectives::kInOrder || counts == wire::Collectives::kCrossed;
    const auto drives_its_gpu = [](const wire::RankStatus& rank) {
        return waiting_for(WaitKind::kGpu)(rank) || samples_wait_for_gpu(rank);
    };
    return all_ranks(ranks, drives_its_gpu) && (!has_evidence || idle_for < kHungAfter);
}

// Whether the ranks may be moving data although they seem to wait. MPI spins while it transfers data through shared
// memory or RDMA, which no counter shows. A transfer is ruled out only if the ranks are in different collectives.
bool may_be_transferring(const RankList& ranks) {
    std::set<std::string> calls;
    for (const wire::RankStatus* rank : ranks) {
        const wire::Activity& activity = *rank->activity;
        if (activity.wait != WaitKind::kRanks || !activity.spins) {
            return false;
        }
        calls.insert(activity.place.frames.empty() ? "" : activity.place.frames.front().function);
    }
    const auto is_between_two = [](std::string_view call) {
        call.remove_prefix(call.starts_with("PMPI_") ? 1 : 0);
        return starts_with_any(call, {"MPI_Send", "MPI_Ssend", "MPI_Recv", "MPI_Wait", "MPI_Test", "MPI_Probe"});
    };
    return calls.size() == 1 || std::ranges::any_of(calls, is_between_two);
}

std::string_view open_wait_text(WaitKind kind) {
    switch (kind) {
        case WaitKind::kSocket:
            return "waits for a socket or a pipe";
        case WaitKind::kTimer:
            return "waits for a timer or with a timeout";
        case WaitKind::kConsole:
            return "waits for its input, or for room for its output";
        case WaitKind::kFile:
            return "waits for a file system or a driver";
        case WaitKind::kSignal:
            return "waits for a signal";
        case WaitKind::kSnapshots:
            return "waits for a snapshot or checkpoint";
        case WaitKind::kShared:
            return "waits for a semaphore or a pipe that can be reached from outside the job";
        case WaitKind::kSuspended:
            return "is suspended";
        case WaitKind::kHandler:
            return "can be woken by the program's handler for SIGUSR1, SIGUSR2 or SIGALRM";
        default:
            return "was running";
    }
}

std::string open_thread_text(int rank, const wire::OpenWait& open) {
    const wire::Stack& place = open.place;
    const std::string call = wire::call_chain(wire::without_directories(place.frames));
    return (place.thread.empty() ? "a thread" : place.thread) + " of " + ranks_text({rank}) + " " +
           std::string(open_wait_text(open.kind)) + (call.empty() ? "" : " in " + call);
}

bool any_rank_waits_in(const RankList& ranks, std::initializer_list<std::string_view> calls) {
    return any_rank(ranks, [calls](const wire::RankStatus& rank) {
        return waits_in_call(rank.activity->place.frames, calls) ||
               std::ranges::any_of(rank.activity->threads,
                                   [calls](const wire::Stack& stack) { return waits_in_call(stack.frames, calls); });
    });
}

// Describes the first thread that could end the wait. A thread beside a collective counts only if some rank waits for
// data that this thread might send. A sleeping thread is taken for a sender only in a send or receive, because nearly
// every program has one, and broadcasts and waits for a GPU are common in mismatched collectives.
std::string find_open_thread(const RankList& ranks) {
    const bool awaits_message = any_rank_waits_in(ranks, {"send", "Send", "recv", "Recv", "p2p"});
    const bool may_await_data =
        any_rank_waits_in(ranks, {"broadcast", "scatter"}) || any_rank(ranks, waiting_for(WaitKind::kGpu));
    for (const wire::RankStatus* rank : ranks) {
        const std::optional<wire::OpenWait>& open = rank->activity->open_wait;
        const bool awaits_answer = open && open->kind != WaitKind::kTimer && open->kind != WaitKind::kHandler;
        if (open && (!rank->activity->only_ranks_can_end || awaits_message || (may_await_data && awaits_answer))) {
            return open_thread_text(rank->rank, *open);
        }
    }
    return "";
}

// Says why the idle job may still go on, or returns nothing if it is provably deadlocked. Of several open waits, that
// of the first of `ranks` is described.
std::string reason_to_wait(const RankList& ranks, bool has_exited_rank) {
    if (const std::vector<int> suspended = numbers_of(ranks, is_suspended); !suspended.empty()) {
        return ranks_text(suspended) + " may be resumed";
    }
    if (std::string thread = find_open_thread(ranks); !thread.empty()) {
        return thread;
    }
    int peers_hash = 0;
    for (const wire::RankStatus* rank : ranks) {
        if (!rank->activity->only_ranks_can_end) {
            return rank->activity->wait == WaitKind::kUnknown
                       ? "it is not known what " + ranks_text({rank->rank}) + " waits for"
                       : "the GPU of " + ranks_text({rank->rank}) + " is busy or gives no readings";
        }
        peers_hash ^= rank->activity->peers_hash;
    }
    const wire::Collectives collectives = collectives_of(ranks);
    if (peers_hash != 0 || collectives == wire::Collectives::kShared) {
        return "a rank seems to be connected to a process outside the job";
    }
    if (has_exited_rank || any_rank(ranks, waiting_for(WaitKind::kLock))) {
        return "";
    }
    if (all_ranks(ranks, waiting_for(WaitKind::kGpu))) {
        return collectives == wire::Collectives::kCrossed ? "" : "a long kernel or transfer on a GPU looks the same";
    }
    if (ranks.size() == 1 || any_rank(ranks, waiting_for(WaitKind::kRendezvous))) {
        return "a process outside the job may still take part";
    }
    return may_be_transferring(ranks) ? "a long transfer through shared memory or RDMA looks the same" : "";
}

bool has_finished_rank(const wire::JobStatus& status) {
    return std::ranges::any_of(status.nodes, [](const wire::NodeStatus& node) {
        return std::ranges::count(node.ranks, wire::RankState::kFinished, &wire::RankStatus::state) > 0;
    });
}

JobWork state_of_idle_job(const wire::JobStatus& status, const RankList& ranks, Duration span, Duration idle_for) {
    const bool has_exited_rank = has_finished_rank(status);
    const bool is_short_sample =
        idle_for < kHungAfter && any_rank(ranks, [](const auto& rank) { return rank.profile.has_value(); });
    if (!all_ranks(ranks, [span](const auto& rank) { return is_idle(rank, span); }) ||
        (is_short_sample && !samples_show_a_hang(ranks, span, has_exited_rank))) {
        return JobWork::kUnknown;
    }
    if (reason_to_wait(ranks, has_exited_rank).empty()) {
        return JobWork::kDeadlocked;
    }
    return gpus_may_work(ranks, idle_for) ? JobWork::kUnknown : JobWork::kWaitsOutside;
}

// ---- the texts --------------------------------------------------------------------------------------------------

std::string summary_of(const Awaited& awaited, const RankList& ranks) {
    if (awaited.have_exited) {
        return ranks_text(awaited.ranks) + (awaited.ranks.size() == 1 ? " has exited" : " have exited");
    }
    if (ranks.size() == 1 || awaited.ranks.size() == ranks.size()) {
        return (ranks.size() == 1 ? ranks_text({ranks.front()->rank}) : "every rank") +
               (all_ranks(ranks, is_suspended) ? " is suspended" : " is idle");
    }
    if (!awaited.ranks.empty()) {
        return (awaited.is_certain ? "the other ranks wait for " : "the other ranks may be waiting for ") +
               ranks_text(awaited.ranks);
    }
    if (all_ranks(ranks, waiting_for(WaitKind::kRendezvous))) {
        return "the ranks do not find each other; each must read RANK and WORLD_SIZE, or needs "
               "--worker-variables=slurm if it reads SLURM_PROCID";
    }
    const bool all_on_gpu = all_ranks(ranks, waiting_for(WaitKind::kGpu));
    if (all_on_gpu && collectives_of(ranks) != wire::Collectives::kCrossed) {
        return "every rank waits for its GPU";
    }
    if (all_on_gpu || all_ranks(ranks, waiting_for(WaitKind::kRanks))) {
        return all_on_gpu || count_places(ranks) > 1 ? "the ranks wait in different collectives"
                                                     : "every rank waits for another rank";
    }
    return "every rank is idle";
}

// Says whether anything could still end the wait. The ranks that the others wait for are examined first, because what
// those ranks wait for decides whether the job goes on.
std::string outlook_of(const HangVerdict& verdict, RankList ranks, bool has_exited_rank) {
    std::ranges::stable_partition(ranks, [&verdict](const wire::RankStatus* rank) {
        return std::ranges::binary_search(verdict.ranks, rank->rank);
    });
    const std::string reason = reason_to_wait(ranks, has_exited_rank);
    return reason.empty() ? "nothing outside the job can wake it" : "it may still go on, because " + reason;
}

// Describes where in the program the `named` ranks are, or all living ranks if none of them is named. Only the two
// rarest locations are shown, and the error of the first of these ranks that has just printed one.
std::string places_text(const std::vector<int>& named, const RankList& ranks) {
    constexpr std::size_t kPlacesShown = 2;
    const auto is_named = [&named](const wire::RankStatus& rank) {
        return std::ranges::binary_search(named, rank.rank);
    };
    const bool shows_all = !any_rank(ranks, is_named);
    std::map<std::string, std::vector<int>> by_place;
    std::string error;
    for (const wire::RankStatus* rank : ranks) {
        if (shows_all || is_named(*rank)) {
            by_place[place_of(*rank)].push_back(rank->rank);
            if (error.empty() && rank->activity && !rank->activity->error.empty()) {
                error = (named.size() == 1 && !shows_all ? "it" : ranks_text({rank->rank})) + " has printed \"" +
                        rank->activity->error + "\"";
            }
        }
    }
    by_place.erase("");
    std::map<std::pair<std::size_t, int>, std::string> rarest_first;
    for (auto& [place, numbers] : by_place) {
        std::ranges::sort(numbers);
        rarest_first[{numbers.size(), numbers.front()}] =
            ranks_text(numbers) + (numbers.size() == 1 ? " is in " : " are in ") + place;
    }
    std::vector<std::string> texts;
    for (const auto& [order, text] : rarest_first) {
        texts.push_back(text);
    }
    texts.resize(std::min(texts.size(), kPlacesShown));
    if (!error.empty()) {
        texts.push_back(error);
    }
    return join(texts, ", and ");
}

HangVerdict common_facts(const RankList& ranks) {
    HangVerdict verdict{.idle_for = std::chrono::days(365)};
    std::string places;
    for (const wire::RankStatus* rank : ranks) {
        if (rank->activity) {
            verdict.idle_for = std::clamp(rank->activity->idle_for, Duration::zero(), verdict.idle_for);
            verdict.section_limit = std::max(verdict.section_limit, rank->activity->section_limit);
            verdict.has_steps = verdict.has_steps || rank->activity->has_steps;
            verdict.same_output_for =
                std::clamp(rank->activity->same_output_for, Duration::zero(), verdict.same_output_for);
        }
        if (rank->silent_for) {
            verdict.silent_for = std::min(verdict.silent_for.value_or(Duration::max()), *rank->silent_for);
        }
        places += place_of(*rank) + "\n";
    }
    verdict.digest = digest(places);
    return verdict;
}

}  // namespace

std::optional<std::size_t> choose_witness(const wire::JobStatus& status) {
    std::optional<std::size_t> witness;
    Duration shortest = kHungAfter;
    for (std::size_t node = 0; node < status.nodes.size(); ++node) {
        for (const wire::RankStatus& rank : status.nodes[node].ranks) {
            if (rank.activity && rank.activity->idle_for < shortest) {
                shortest = rank.activity->idle_for;
                witness = node;
            }
        }
    }
    return witness;
}

HangVerdict judge_hang(const wire::JobStatus& status, Duration span) {
    const RankList ranks = living_ranks(status);
    HangVerdict verdict = common_facts(ranks);
    verdict.lacks_answers = std::ranges::any_of(
        status.nodes, [](const wire::NodeStatus& node) { return !node.answered && node.group_rank >= 0; });
    if (status.state != wire::JobState::kRunning || ranks.empty()) {
        return verdict;
    }
    const std::vector<int> working = numbers_of(ranks, [span](const auto& rank) { return works(rank, span); });
    const std::vector<int> debugged = numbers_of(ranks, waiting_for(WaitKind::kDebugger));
    if (!debugged.empty()) {
        verdict.state = JobWork::kInDebugger;
        verdict.summary = ranks_text(debugged) + (debugged.size() == 1 ? " is in a debugger" : " are in a debugger");
    } else if (!working.empty()) {
        verdict.state = JobWork::kWorking;
        verdict.ranks = working;
    } else {
        Awaited awaited = stuck_ranks(status);
        const std::vector<int> busy =
            numbers_of(ranks, [span](const auto& rank) { return rank.activity && !is_idle(rank, span); });
        std::erase_if(awaited.ranks, [&busy](int rank) { return std::ranges::binary_search(busy, rank); });
        verdict.state =
            verdict.lacks_answers ? JobWork::kUnknown : state_of_idle_job(status, ranks, span, verdict.idle_for);
        verdict.ranks = awaited.ranks;
        verdict.have_exited = awaited.have_exited;
        if (verdict.is_idle()) {
            verdict.summary = summary_of(awaited, ranks);
            verdict.outlook = outlook_of(verdict, ranks, has_finished_rank(status));
        }
    }
    verdict.places = places_text(verdict.ranks, ranks);
    return verdict;
}

}  // namespace ddl::core
