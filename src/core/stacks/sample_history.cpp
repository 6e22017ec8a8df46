#include "core/stacks/sample_history.hpp"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::core {
namespace {

// Orders stacks with the longest first, so that a stack comes before the shorter stacks of its callers.
struct IsDeeper {
    bool operator()(std::span<const wire::Frame> a, std::span<const wire::Frame> b) const {
        return a.size() != b.size() ? a.size() > b.size()
                                    : a.data() != b.data() && std::ranges::lexicographical_compare(b, a);
    }
};
using StackCounts = std::map<std::span<const wire::Frame>, int, IsDeeper>;

// Adds the frequent stacks to the profile. The samples of a rare stack are credited to its caller, so that work which
// is spread over many lines shows up as the call that leads to them.
void add_places(wire::Profile& profile, StackCounts counts, bool waits) {
    constexpr int kMaxPlaces = 12;
    for (const auto& [frames, count] : counts) {
        if (!frames.empty() && count * kMaxPlaces >= profile.samples) {
            const wire::Stack stack{{frames.begin(), frames.end()}};
            std::string identity;
            for (const wire::Frame& frame : without_directories(stack.frames)) {
                identity += concat(
                    {frame.module, "\n", frame.function, "\n", frame.file, "\n", std::to_string(frame.line), "\n"});
            }
            profile.places.push_back({digest(identity), count, waits, stack});
        } else if (frames.size() > 1) {
            counts[frames.subspan(1)] += count;
        }
    }
}

}  // namespace

void SampleHistory::add(ThreadSample sample, Instant now) {
    using State = ThreadSample::State;
    const bool runs = sample.state == State::kRunning;
    const bool is_same = !entries_.empty() && *entries_.back().stack == sample.stack;
    if (std::exchange(sleeps_, sample.sleeps) != sample.sleeps || !is_same || (runs && sample.stack.empty())) {
        moved_at_ = now;
    }
    wait_ = is_same ? wait_ : wait_in(sample.stack);
    const bool waits =
        sample.state != State::kStopped && (wait_ == Wait::kForOthers || (wait_ == Wait::kInBackward && !runs));
    auto stack = is_same ? entries_.back().stack : std::make_shared<const wire::Frames>(std::move(sample.stack));
    entries_.push_back({now, std::move(stack), waits, runs});
    if (entries_.size() > kMaxSamples) {
        entries_.pop_front();
    }
}

wire::Profile SampleHistory::profile(Instant since, std::size_t stack_bytes) const {
    wire::Profile profile;
    StackCounts working;
    StackCounts waiting;
    bool has_left_wait = false;
    for (auto entry = entries_.rbegin(); entry != entries_.rend() && entry->at >= since; ++entry) {
        ++profile.samples;
        profile.with_stack += shows_program(*entry->stack) ? 1 : 0;
        profile.waiting += entry->waits ? 1 : 0;
        profile.running += entry->runs ? 1 : 0;
        profile.still_for = entries_.back().at - moved_at_;
        profile.sampled_for = entries_.back().at - entry->at;
        has_left_wait = has_left_wait || (!entry->waits && shows_program(*entry->stack));
        profile.waiting_for = has_left_wait ? profile.waiting_for : profile.sampled_for;
        ++(entry->waits ? waiting : working)[*entry->stack];
    }
    add_places(profile, std::move(working), false);
    add_places(profile, std::move(waiting), true);
    std::ranges::stable_sort(profile.places, std::greater(), &wire::SampledPlace::samples);
    for (wire::SampledPlace& place : profile.places) {
        drop_outer_frames(place.stack.frames, stack_bytes / profile.places.size());
    }
    return profile;
}

}  // namespace ddl::core
