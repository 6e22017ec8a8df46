#include "core/hangs/node_work.hpp"

#include <algorithm>
#include <utility>

namespace ddl::core {

RankWork& NodeWork::rank(int local_rank) {
    return ranks_.try_emplace(local_rank, firm_work_at_).first->second;
}

void NodeWork::note_firm_work(Instant now) {
    firm_work_at_ = now;
    next_native_stacks_at_ = {};
    native_stacks_interval_ = kHungAfter;
}

void NodeWork::excuse(Instant now) {
    for (auto& [local_rank, work] : ranks_) {
        work.note_work(now);
    }
    note_firm_work(now);
}

void NodeWork::note_progress(int local_rank, Instant now) {
    note_collectives(local_rank, now);
    lead_.reset();
}

void NodeWork::note_collectives(int local_rank, Instant now) {
    rank(local_rank).note_work(now);
    note_firm_work(now);
}

// Records a reading of the rank's counters. If they were not being read because another rank worked, this rank is
// assumed to have worked during that time too.
WorkSign NodeWork::on_counters(int local_rank, RankCounters counters, Instant now) {
    RankWork& work = rank(local_rank);
    if (!work.has_counters()) {
        work.note_work(std::min(firm_work_at_, now));
    }
    const WorkSign sign = work.on_counters(std::move(counters), now);
    if (needs_no_stack(sign)) {
        note_firm_work(now);
        lead_ = Lead{local_rank, sign};
    } else if (lead_ && lead_->local_rank == local_rank) {
        lead_.reset();
    }
    return sign;
}

void NodeWork::forget_counters(std::optional<int> kept) {
    for (auto& [local_rank, work] : ranks_) {
        if (local_rank != kept) {
            work.forget_counters();
        }
    }
}

void NodeWork::on_inspection(int local_rank, RankWait wait) {
    rank(local_rank).on_inspection(std::move(wait));
}

void NodeWork::note_native_stacks(Instant now) {
    constexpr Duration kLongestInterval = std::chrono::minutes(30);
    next_native_stacks_at_ = now + native_stacks_interval_;
    native_stacks_interval_ = std::min(2 * native_stacks_interval_, kLongestInterval);
}

std::set<int> NodeWork::busy_threads(int local_rank) const {
    const auto found = ranks_.find(local_rank);
    return found == ranks_.end() ? std::set<int>() : found->second.busy_threads();
}

std::optional<wire::Activity> NodeWork::activity(int local_rank, Instant now) const {
    const auto found = ranks_.find(local_rank);
    const wire::Activity activity = (found == ranks_.end() ? RankWork(firm_work_at_) : found->second).activity(now);
    const bool is_read = found != ranks_.end() && found->second.has_counters();
    return is_read || now - activity.since_work >= firm_work_at_ ? std::optional(activity) : std::nullopt;
}

Duration NodeWork::idle_for(Instant now) const {
    Duration idle = now - firm_work_at_;
    for (const auto& [local_rank, work] : ranks_) {
        idle = std::min(idle, work.activity(now).idle_for);
    }
    return idle;
}

// Most hangs begin with one rank going idle while the others stay busy. So a rank that has gone idle triggers an
// inspection at once, without waiting for the next interval.
bool NodeWork::needs_inspection(Instant now) const {
    const bool has_gone_idle =
        std::ranges::any_of(ranks_, [now](const auto& one) { return one.second.has_gone_idle(now - kHungAfter / 4); });
    return now >= native_stacks_allowed_from() && (now >= next_native_stacks_at_ || has_gone_idle);
}

}  // namespace ddl::core
