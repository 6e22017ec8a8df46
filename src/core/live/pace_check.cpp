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

wire::FindingKind finding_kind(const wire::Diagnosis& found) {
    return found.pace == wire::Pace::kLoading ? wire::FindingKind::kLoader : wire::FindingKind::kSlowRank;
}

wire::FindingNote finding_of(const wire::Diagnosis& found, const wire::JobStatus& status) {
    wire::FindingNote finding{.kind = finding_kind(found), .percent = found.lost_percent};
    finding.lost_ms = kPaceRequests[kWholeMinute].window * found.lost_percent / 100 / std::chrono::milliseconds(1);
    finding.place = wire::call_chain(place_in_program(found.stack, {}).frames);
    if (finding.place.empty() && !found.section.empty()) {
        finding.place = concat({"the section '", found.section, "'"});
    }
    if (finding.kind == wire::FindingKind::kLoader) {
        finding.text = found.text;
        finding.remedy = "give the loader more workers (num_workers), or make a sample quicker to read and prepare";
        return finding;
    }
    const auto node = std::ranges::find_if(status.nodes, [&found](const wire::NodeStatus& one) {
        return std::ranges::count(one.ranks, found.ranks.front(), &wire::RankStatus::rank) > 0;
    });
    const bool is_one = found.ranks.size() == 1;
    finding.subject = cpu_list_text(found.ranks);
    finding.text =
        concat({is_one ? "rank " : "ranks ", finding.subject, is_one ? " on " + node->name + " is" : " are",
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
    const std::size_t step = step_++;
    const Duration window = kPaceRequests.at(step).window;
    const wire::Diagnosis likely = diagnose_pace(status, window, Certainty::kLikely);
    const bool is_even = likely.pace == wire::Pace::kUnknown;
    if (status.state != wire::JobState::kRunning ||
        (step == kAfterFirstSamples && is_even && !has_pace_finding(known))) {
        step_ = kPaceRequests.size();
        return {};
    }
    if (step != kWholeMinute) {
        lately_ = likely;
        return {};
    }
    std::vector<wire::FindingNote> findings{{wire::FindingKind::kSlowRank}, {wire::FindingKind::kLoader}};
    if (is_even && !is_pace_hidden(status, window)) {
        return findings;
    }
    const wire::Diagnosis sure = diagnose_pace(status, window, Certainty::kSure);
    const bool goes_on = lately_.pace == wire::Pace::kLoading ||
                         std::ranges::find_first_of(sure.ranks, lately_.ranks) != sure.ranks.end();
    // A loader near its threshold must not be reported by turns as itself and as the slow rank that waits for it.
    const bool is_known_loader = likely.pace == wire::Pace::kLoading && known.holds(wire::FindingKind::kLoader);
    if (sure.lost_percent < kReportedPercent || !goes_on || (is_known_loader && sure.pace != likely.pace)) {
        return {};
    }
    *std::ranges::find(findings, finding_kind(sure), &wire::FindingNote::kind) = finding_of(sure, status);
    return findings;
}

}  // namespace ddl::core
