#include "core/stacks/sample_history.hpp"

#include <algorithm>
#include <functional>
#include <map>
#include <numeric>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "core/hangs/places.hpp"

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

// Whether a thread that waits here wakes up only when its wait is over. Barriers and ddlaunch's own waits may poll.
bool wakes_when_served(const wire::Frames& frames) {
    return std::ranges::none_of(frames, [](const wire::Frame& frame) {
        return frame.function.ends_with("barrier") || frame.module == "ddlaunch._collectives" ||
               frame.module == "ddlaunch._snapshots";
    });
}

}  // namespace

std::shared_ptr<const SampleHistory::KnownStack> SampleHistory::known_stack(wire::Frames frames) const {
    constexpr std::ptrdiff_t kSearched = 64;
    const auto end = entries_.rbegin() + std::min(kSearched, std::ssize(entries_));
    const auto same =
        std::find_if(entries_.rbegin(), end, [&frames](const Entry& one) { return one.stack->frames == frames; });
    if (same != end) {
        return same->stack;
    }
    const Wait wait = wait_in(frames);
    const SampleRole role = role_of(frames);
    return std::make_shared<const KnownStack>(KnownStack{std::move(frames), wait, role});
}

// A stretch is a run of samples in one wait, one evaluation, or one call that does work. A wake-up also begins a new
// wait, because short steps fall between the samples. Wake-ups that are over 4 s apart are a DataLoader's polling.
bool SampleHistory::add(ThreadSample sample, Instant now, std::size_t kept) {
    using State = ThreadSample::State;
    Entry entry{now, known_stack(std::move(sample.stack))};
    const auto& [frames, wait, role] = *entry.stack;
    entry.runs = sample.state == State::kRunning;
    entry.waits = sample.state != State::kStopped &&
                  (wait == Wait::kForOthers || (wait == Wait::kInBackward && !entry.runs) || sample.is_on_waiting_line);
    entry.role = sample.serves_pipeline ? SampleRole::kPipeline : role;
    entry.stretch = entry.waits                    ? Stretch::kWait
                    : role == SampleRole::kOffStep ? Stretch::kOffStep
                    : role == SampleRole::kLoader  ? Stretch::kLoader
                                                   : Stretch::kWork;
    const bool is_same = !entries_.empty() && entries_.back().stack == entry.stack;
    const bool has_woken = std::exchange(sleeps_, sample.sleeps) != sample.sleeps;
    if (has_woken || !is_same || (entry.runs && frames.empty())) {
        moved_at_ = now;
    }
    const bool wakes_often = has_woken && now - std::exchange(woke_at_, now) < std::chrono::seconds(4);
    const bool was_served = wakes_often && (entry.waits ? wakes_when_served(frames) : polls_its_loader(frames));
    entry.begins_stretch = entries_.empty() || entries_.back().stretch != entry.stretch ||
                           (entry.stretch == Stretch::kWork ? has_woken || !is_same : was_served);
    const bool begins_wait =
        entry.role == SampleRole::kLoader ||
        (entry.begins_stretch && entry.stretch != Stretch::kWork && entry.role == SampleRole::kStep);
    entries_.push_back(std::move(entry));
    while (entries_.size() > kept) {
        entries_.pop_front();
    }
    return begins_wait;
}

// A pause is a stretch of over 2 s that is clearly longer than the fourth longest, so it does not come with every step.
// A short profile cannot tell a pause from a long step.
int SampleHistory::samples_in_pauses(Stretch stretch, const wire::Profile& profile) const {
    constexpr std::size_t kMostPauses = 3;
    if (profile.sampled_for < std::chrono::seconds(25)) {
        return 0;
    }
    std::vector<int> lengths(kMostPauses + 1);
    for (auto entry = entries_.end() - profile.samples; entry != entries_.end(); ++entry) {
        if (entry->stretch == stretch) {
            lengths.resize(lengths.size() + (entry->begins_stretch ? 1 : 0));
            ++lengths.back();
        }
    }
    std::ranges::sort(lengths, std::greater());
    const double longest_usual =
        std::max(1.5 * lengths[kMostPauses], 2 * profile.samples / seconds(profile.sampled_for));
    return std::accumulate(lengths.begin(), std::ranges::lower_bound(lengths, longest_usual, std::greater()), 0);
}

wire::Profile SampleHistory::profile(Instant since, std::size_t stack_bytes) const {
    wire::Profile profile;
    StackCounts working;
    StackCounts waiting;
    bool has_left_wait = false;
    for (auto entry = entries_.rbegin(); entry != entries_.rend() && entry->at >= since; ++entry) {
        ++profile.samples;
        profile.with_stack += shows_program(entry->stack->frames) ? 1 : 0;
        profile.waiting += entry->waits ? 1 : 0;
        profile.running += entry->runs ? 1 : 0;
        profile.off_step += entry->stretch == Stretch::kOffStep ? 1 : 0;
        profile.loading += entry->stretch == Stretch::kLoader ? 1 : 0;
        profile.in_pipeline += entry->role == SampleRole::kPipeline ? 1 : 0;
        profile.still_for = entries_.back().at - moved_at_;
        profile.sampled_for = entries_.back().at - entry->at;
        has_left_wait = has_left_wait || (!entry->waits && shows_program(entry->stack->frames));
        profile.waiting_for = has_left_wait ? profile.waiting_for : profile.sampled_for;
        ++(entry->waits ? waiting : working)[entry->stack->frames];
    }
    // A call that stands still for long, such as loss.item(), may be a wait that the stack does not show.
    const int standing = samples_in_pauses(Stretch::kWork, profile);
    profile.off_step += standing;
    profile.paused = standing + samples_in_pauses(Stretch::kWait, profile);
    profile.loading -= samples_in_pauses(Stretch::kLoader, profile);
    add_places(profile, std::move(working), false);
    add_places(profile, std::move(waiting), true);
    std::ranges::stable_sort(profile.places, std::greater(), &wire::SampledPlace::samples);
    for (wire::SampledPlace& place : profile.places) {
        drop_outer_frames(place.stack.frames, stack_bytes / profile.places.size());
    }
    return profile;
}

}  // namespace ddl::core
