#include "core/stacks/stuck_ranks.hpp"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

// Whether the rank is mostly on a CPU while its GPU is busy. CUDA spins while it waits, so this reveals a wait such as
// loss.item() even if native frames cannot be read.
bool spins_for_its_gpu(const wire::RankStatus& rank) {
    return rank.usage && rank.usage->gpu_percent > 0 && 2 * rank.profile->running > rank.profile->samples;
}

// Returns the ranks with the lowest counter. Steps are compared first, then heartbeats, then the counts of sections.
// A rank is left out of the comparison of a counter that it does not report.
RankList ranks_behind(const RankList& ranks) {
    std::map<std::pair<int, std::string_view>, std::map<std::int64_t, RankList>> by_number;
    for (const wire::RankStatus* rank : ranks) {
        if (rank->step) {
            by_number[{0, ""}][*rank->step].push_back(rank);
        }
        if (rank->heartbeats) {
            by_number[{1, ""}][*rank->heartbeats].push_back(rank);
        }
        for (const wire::SectionTime& section : rank->sections) {
            by_number[{2, section.name}][section.count].push_back(rank);
        }
    }
    for (const auto& [kind, positions] : by_number) {
        // Heartbeats and sections count only if the lowest count trails the next by exactly one. A larger gap may just
        // mean that some rank has extra heartbeats or sections, as in an evaluation.
        if (positions.size() > 1 &&
            (kind.first == 0 || std::next(positions.begin())->first - 1 == positions.begin()->first)) {
            return positions.begin()->second;
        }
    }
    return {};
}

RankEvidence sampled_evidence(const wire::RankStatus& rank) {
    const wire::Profile& profile = *rank.profile;
    const bool is_still = profile.still_for >= profile.sampled_for * 3 / 4;
    const bool waits = mostly_waits(rank) || (is_still && spins_for_its_gpu(rank));
    return {rank.rank, waits ? RankActivity::kWaits : RankActivity::kElsewhere,
            profile.places.empty() ? "" : profile.places.front().id};
}

RankEvidence inspected_evidence(const wire::RankStatus& rank) {
    using enum wire::WaitKind;
    const wire::WaitKind wait = rank.activity->wait;
    const bool waits = wait == kRanks || wait == kRendezvous || wait == kGpu || wait == kSnapshots;
    return {rank.rank, waits ? RankActivity::kWaits : RankActivity::kElsewhere, wire::stack_text(rank.activity->place)};
}

RankEvidence evidence_on(const wire::RankStatus& rank) {
    if (rank.state == wire::RankState::kStopped) {
        return {rank.rank, RankActivity::kSuspended};
    }
    if (rank.state == wire::RankState::kFinished) {
        return {rank.rank, RankActivity::kExited};
    }
    if (rank.profile && rank.profile->has_stacks()) {
        return sampled_evidence(rank);
    }
    const bool has_place = rank.activity && shows_program(rank.activity->place.frames);
    return has_place ? inspected_evidence(rank) : RankEvidence{rank.rank};
}

Awaited awaited_in_job(const wire::JobStatus& status) {
    std::set<int> behind;
    for (const wire::RankStatus* rank : ranks_behind(living_ranks(status))) {
        behind.insert(rank->rank);
    }
    std::vector<RankEvidence> ranks;
    for (const wire::NodeStatus& node : status.nodes) {
        for (const wire::RankStatus& rank : node.ranks) {
            RankEvidence& evidence = ranks.emplace_back(evidence_on(rank));
            evidence.is_behind = evidence.activity != RankActivity::kWaits && behind.contains(rank.rank);
        }
    }
    return awaited_ranks(ranks, false);
}

}  // namespace

RankList living_ranks(const wire::JobStatus& status) {
    RankList living;
    for (const wire::NodeStatus& node : status.nodes) {
        for (const wire::RankStatus& rank : node.ranks) {
            if (rank.is_alive()) {
                living.push_back(&rank);
            }
        }
    }
    return living;
}

bool mostly_waits(const wire::RankStatus& rank) {
    return 2 * rank.profile->waiting > rank.profile->samples;
}

bool samples_wait_for_gpu(const wire::RankStatus& rank) {
    if (!rank.profile) {
        return false;
    }
    const bool has_gpu = (rank.usage && rank.usage->gpu_memory_bytes) ||
                         std::ranges::any_of(rank.profile->places, [](const wire::SampledPlace& place) {
                             return waits_for_device(place.stack.frames);
                         });
    return has_gpu && (mostly_waits(rank) || spins_for_its_gpu(rank));
}

// No rank is named unless all nodes have answered, because a silent node may be the one that all others wait for.
Awaited stuck_ranks(const wire::JobStatus& status) {
    const bool all_answer = std::ranges::all_of(
        status.nodes, [](const wire::NodeStatus& node) { return node.answered || node.group_rank < 0; });
    Awaited awaited = all_answer ? awaited_in_job(status) : Awaited();
    if (const RankList living = living_ranks(status); all_answer && awaited.ranks.empty() && living.size() == 1) {
        awaited.ranks = {living.front()->rank};  // the only living rank must be the one that holds up the job
    }
    return awaited;
}

}  // namespace ddl::core
