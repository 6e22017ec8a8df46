#include "core/live/pace_check.hpp"

#include <algorithm>
#include <array>

#include "base/concat.hpp"
#include "base/cpu_list.hpp"
#include "core/hangs/places.hpp"
#include "core/stacks/diagnosis.hpp"

namespace ddl::core {
namespace {

enum PaceStep : std::uint8_t { kBeginSampling, kAfterFirstSamples, kGoOnSampling, kLatestSamples, kWholeMinute };
constexpr auto kPaceRequests = std::to_array<PaceCheck::Request>({
    {{}, std::chrono::seconds(15), false},
    {std::chrono::seconds(15), std::chrono::seconds(15), true},
    {{}, std::chrono::seconds(45), false},
    {std::chrono::seconds(45), std::chrono::seconds(20), true},
    {{}, std::chrono::seconds(60), true},
});
// A loss of a fifth must be named although a minute's samples measure it only to within a few points.
constexpr int kReportedPercent = 15;

bool have_common_rank(const std::vector<int>& ranks, const std::vector<int>& others) {
    return std::ranges::find_first_of(ranks, others) != ranks.end();
}

wire::FindingNote finding_of(const wire::Diagnosis& found, const wire::JobStatus& status) {
    wire::FindingNote finding{.kind = wire::FindingKind::kSlowRank, .percent = found.lost_percent};
    finding.lost_ms = kPaceRequests[kWholeMinute].window * found.lost_percent / 100 / std::chrono::milliseconds(1);
    finding.place = wire::call_chain(place_in_program(found.stack, {}).frames);
    if (finding.place.empty() && !found.section.empty()) {
        finding.place = concat({"the section '", found.section, "'"});
    }
    if (found.pace == wire::Pace::kLoading) {
        finding.kind = wire::FindingKind::kLoader;
        finding.text = found.text;
        finding.remedy = "give the loader more workers (num_workers), or make a sample quicker to read and prepare";
        return finding;
    }
    const auto node = std::ranges::find_if(status.nodes, [&found](const wire::NodeStatus& one) {
        return std::ranges::count(one.ranks, found.ranks.front(), &wire::RankStatus::rank) > 0;
    });
    const bool is_one = found.ranks.size() == 1;
    finding.text =
        concat({is_one ? "rank " : "ranks ", cpu_list_text(found.ranks), is_one ? " on " + node->name + " is" : " are",
                " slow, so that the other ranks wait for ", std::to_string(found.lost_percent), " % of the time"});
    finding.remedy = "share the extra work among all ranks, or take it out of the step";
    if (is_one && status.nodes.size() > 1) {
        finding.remedy += ". If all ranks do the same work, replace the node with ddlaunch drain " + node->name;
    }
    return finding;
}

}  // namespace

bool has_pace_finding(const JobFindings& known) {
    return known.holds(wire::FindingKind::kSlowRank) || known.holds(wire::FindingKind::kLoader);
}

std::optional<PaceCheck::Request> PaceCheck::request() const {
    return step_ < kPaceRequests.size() ? std::optional(kPaceRequests.at(step_)) : std::nullopt;
}

std::vector<wire::FindingNote> PaceCheck::on_answer(const wire::JobStatus& status, const JobFindings& known) {
    if (!request() || status.generation != generation_ || status.state != wire::JobState::kRunning) {
        stop();
        return {};
    }
    const std::size_t step = step_++;
    const Duration window = kPaceRequests.at(step).window;
    const wire::Diagnosis likely = diagnose_pace(status, window, Certainty::kLikely);
    const bool is_even = likely.pace == wire::Pace::kUnknown && !is_pace_hidden(status, window);
    if (step == kAfterFirstSamples && is_even && !has_pace_finding(known)) {
        stop();
    }
    if (step != kWholeMinute) {
        lately_ = likely;
        return {};
    }
    std::vector<wire::FindingNote> findings{{wire::FindingKind::kSlowRank}, {wire::FindingKind::kLoader}};
    if (is_even) {
        named_ranks_.clear();
        return findings;
    }
    const wire::Diagnosis sure = diagnose_pace(status, window, Certainty::kSure);
    const bool goes_on = lately_.pace == wire::Pace::kLoading || have_common_rank(sure.ranks, lately_.ranks);
    // A loader near its threshold must not be reported by turns as itself and as the slow rank that waits for it.
    const bool is_known_loader = likely.pace == wire::Pace::kLoading && known.holds(wire::FindingKind::kLoader);
    if (sure.lost_percent < kReportedPercent || !goes_on || (is_known_loader && sure.pace != likely.pace)) {
        return {};
    }
    wire::FindingNote& finding = findings.at(sure.pace == wire::Pace::kSlow ? 0 : 1) = finding_of(sure, status);
    if (sure.pace == wire::Pace::kSlow) {
        // Chance decides which of several slow ranks stand out in a check, so that is no news.
        named_ranks_ = have_common_rank(sure.ranks, named_ranks_) ? named_ranks_ : sure.ranks;
        finding.subject = cpu_list_text(named_ranks_);
    }
    return findings;
}

}  // namespace ddl::core
