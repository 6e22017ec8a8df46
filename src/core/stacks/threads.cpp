#include "core/stacks/threads.hpp"

#include <algorithm>
#include <functional>

#include "base/text.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

bool waits_for_threads(const wire::Stack& stack) {
    return !stack.frames.empty() && (stack.frames.front().function == kFutexFrame ||
                                     starts_with_any(stack.frames.front().module, {"libgomp", "libomp"}));
}

// Leaves each trace the ranks for which `keeps(trace, rank)` is true, and drops those that have lost all.
void filter_ranks(std::vector<wire::Trace>& traces, const auto& keeps) {
    std::vector<wire::Trace> kept;
    for (wire::Trace& trace : traces) {
        const bool had_ranks = !trace.ranks.empty();
        std::erase_if(trace.ranks, [&](int rank) { return !keeps(trace, rank); });
        if (!had_ranks || !trace.ranks.empty()) {
            kept.push_back(std::move(trace));
        }
    }
    traces = std::move(kept);
}

}  // namespace

// A library that is linked statically shows only in the function's name.
bool is_library_thread(const wire::Stack& stack) {
    return !stack.thread.empty() && !stack.frames.empty() &&
           (is_in_communication_library(stack.frames.back()) ||
            starts_with_any(stack.frames.back().module, {"libddlaunch", "libopen-", "libpmix", "libevent", "libuc",
                                                         "libfabric", "libibverbs", "libhsa-", "libcupti"}) ||
            starts_with_any(stack.thread, {"gloo::", "c10d::", "ddl::", "ddlaunch::", "ncclProxy", "ncclIb",
                                           "ncclAsync", "bootstrapRoot", "rasThreadMain", "persistentSocketThread"}));
}

void ThreadChoice::observe(const wire::Stack& stack) {
    if (wait_in(stack.frames) != Wait::kNone) {
        training_kinds_.insert(stack.thread);
    }
}

// A trainer that waits for threads may be an idle member of a pool, or at a barrier behind one that waits for ranks.
int ThreadChoice::priority(const wire::Stack& stack) const {
    const bool trains = training_kinds_.contains(stack.thread);
    if (wait_in(stack.frames) != Wait::kNone) {
        return 3;
    }
    if (waits_for_threads(stack)) {
        return trains ? 2 : 0;
    }
    return trains ? 4 : 1;
}

void keep_likeliest_threads(std::vector<wire::Stack>& stacks, std::size_t count) {
    ThreadChoice choice;
    for (const wire::Stack& stack : stacks) {
        choice.observe(stack);
    }
    const auto others = stacks.begin() + (stacks.empty() ? 0 : 1);
    std::stable_sort(others, stacks.end(),
                     [&choice](const auto& a, const auto& b) { return choice.priority(a) > choice.priority(b); });
    stacks.resize(std::min(stacks.size(), count));
}

std::vector<wire::Trace> without_common_threads(std::vector<wire::Trace> traces) {
    std::set<int> ranks;
    for (const wire::Trace& trace : traces) {
        ranks.insert(trace.ranks.begin(), trace.ranks.end());
    }
    std::set<const wire::Trace*> common;
    std::set<int> with_others;
    for (const wire::Trace& trace : traces) {
        if (ranks.size() > 1 && trace.ranks.size() == ranks.size() && wait_in(trace.stack.frames) == Wait::kNone) {
            common.insert(&trace);
        } else {
            with_others.insert(trace.ranks.begin(), trace.ranks.end());
        }
    }
    filter_ranks(traces, [&](const wire::Trace& trace, int rank) {
        return !common.contains(&trace) || !with_others.contains(rank);
    });
    return traces;
}

std::vector<wire::Trace> one_thread_per_rank(std::vector<wire::Trace> traces) {
    traces = without_common_threads(std::move(traces));
    ThreadChoice choice;
    for (const wire::Trace& trace : traces) {
        choice.observe(trace.stack);
    }
    std::ranges::stable_sort(traces, std::greater(),
                             [&choice](const wire::Trace& trace) { return choice.priority(trace.stack); });
    std::set<int> placed;
    filter_ranks(traces, [&placed](const wire::Trace& /*trace*/, int rank) { return placed.insert(rank).second; });
    return traces;
}

}  // namespace ddl::core
