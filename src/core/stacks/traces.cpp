#include "core/stacks/traces.hpp"

#include <algorithm>
#include <utility>

#include "base/cpu_list.hpp"
#include "base/text.hpp"

namespace ddl::core {
namespace {

bool is_same_place(const wire::Stack& a, const wire::Stack& b) {
    const auto is_same_line = [](const wire::Frame& x, const wire::Frame& y) {
        return x.line == y.line && x.function == y.function;
    };
    // A large job has many traces, so the test that copies nothing comes first.
    return a.source == b.source && a.thread == b.thread && std::ranges::equal(a.frames, b.frames, is_same_line) &&
           (a.frames == b.frames || without_directories(a.frames) == without_directories(b.frames));
}

}  // namespace

void merge(std::vector<wire::Trace>& all, wire::Trace trace) {
    const auto same = std::find_if(all.begin(), all.end(), [&trace](const wire::Trace& other) {
        return trace.ranks.empty() ? other.ranks.empty()
                                   : !other.ranks.empty() && is_same_place(other.stack, trace.stack);
    });
    if (same == all.end()) {
        all.push_back(std::move(trace));
        return;
    }
    if (trace.text.size() > same->text.size()) {  // each node describes the whole job, so the fullest one is enough
        same->text = std::move(trace.text);
    }
    same->dump = std::max(same->dump, trace.dump);
    for (const int rank : trace.ranks) {
        same->ranks.insert(std::ranges::upper_bound(same->ranks, rank), rank);
    }
    same->behind.insert(same->behind.end(), trace.behind.begin(), trace.behind.end());
}

void put_odd_ones_first(std::vector<wire::Trace>& all) {
    const auto order = [](const wire::Trace& trace) {
        return std::pair(trace.ranks.empty(), trace.ranks.size());
    };
    std::stable_sort(all.begin(), all.end(),
                     [&order](const wire::Trace& a, const wire::Trace& b) { return order(a) < order(b); });
}

std::string heading_of(const wire::Trace& trace) {
    const std::string ranks = (trace.ranks.size() == 1 ? "rank " : "ranks ") + cpu_list_text(trace.ranks);
    return trace.stack.source.empty() ? ranks : ranks + " " + stack_heading(trace.stack);
}

std::string describe(const wire::Trace& trace) {
    if (trace.ranks.empty()) {
        const std::string dump = "PyTorch's flight recorder was dumped to " + trace.dump +
                                 "RANK on each rank's node; torchfrtrace reads these files";
        return trace.dump.empty() ? trace.text : trace.text + (trace.text.empty() ? "" : "\n") + dump;
    }
    return heading_of(trace) + (trace.stack.source.empty() ? " " + call_chain(trace.stack.frames)
                                                           : ":\n  " + join(stack_lines(trace.stack.frames), "\n  "));
}

}  // namespace ddl::core
