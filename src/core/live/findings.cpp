#include "core/live/findings.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::core {

// The text of the job note of a finding.
struct SharedFinding {
    wire::FindingNote report{};
    bool holds = false;
};
DDL_FIELDS(SharedFinding, report, holds)

namespace {

// A report comes from a worker, so its numbers may be anything.
bool make_valid(wire::FindingNote& report) {
    constexpr std::int64_t kTenYearsMs = std::int64_t{3650} * 86'400'000;
    report.percent = std::clamp(report.percent, 0, 100);
    report.lost_ms = std::clamp<std::int64_t>(report.lost_ms, 0, kTenYearsMs);
    return report.kind != wire::FindingKind::kUnknown &&
           static_cast<std::size_t>(report.kind) < wire::kFindingKindNames.size();
}

}  // namespace

std::int64_t JobFindings::Entry::lost_ms(Instant now) const {
    return report.lost_ms + (holds ? (now - counted_at) / std::chrono::milliseconds(1) * report.percent / 100 : 0);
}

wire::Finding JobFindings::Entry::finding(Instant now) const {
    return {report.kind, report.text, report.place, report.remedy, holds, std::chrono::milliseconds(lost_ms(now))};
}

void JobFindings::begin_round(std::uint64_t generation, Instant now) {
    generation_ = std::max(generation_, generation);
    for (auto& [key, entry] : entries_) {
        if (entry.generation < generation_) {
            entry.report.lost_ms = entry.lost_ms(now);
            entry.holds = false;
        }
    }
}

void JobFindings::stop_costs(Instant now) {
    for (auto& [key, entry] : entries_) {
        entry.report.lost_ms = entry.lost_ms(now);
        entry.report.percent = 0;
    }
}

std::optional<wire::JobNote> JobFindings::note_of(wire::FindingNote report, Instant now) const {
    if (!make_valid(report)) {
        return std::nullopt;
    }
    const std::string key = concat({wire::kFindingNoteKey, wire::name_of(report.kind), "/", digest(report.topic)});
    const Entry known = entries_.contains(key) ? entries_.at(key) : Entry();
    const bool holds = !report.text.empty();
    if (!holds && !known.holds) {
        return std::nullopt;
    }
    const std::int64_t lost_ms = known.lost_ms(now) + (known.holds ? 0 : report.lost_ms);
    SharedFinding shared{holds ? report : known.report, holds};
    shared.report.lost_ms = lost_ms;
    return wire::JobNote{key, wire::encode_fields(shared), generation_};
}

std::optional<wire::Finding> JobFindings::on_note(const wire::JobNote& note, Instant now) {
    auto shared =
        note.key.starts_with(wire::kFindingNoteKey) ? wire::decode_fields<SharedFinding>(note.text) : std::nullopt;
    if (!shared || !make_valid(shared->report)) {
        return std::nullopt;
    }
    Entry& entry = entries_[note.key];
    entry = {shared->report, note.generation, shared->holds && note.generation >= generation_, now, entry.said_subject};
    if (shared->holds && !entry.holds) {
        return std::nullopt;  // The note is about an earlier round.
    }
    const auto subject = entry.holds ? std::optional(entry.report.subject) : std::nullopt;
    return std::exchange(entry.said_subject, subject) != subject ? std::optional(entry.finding(now)) : std::nullopt;
}

std::vector<wire::Finding> JobFindings::list(Instant now) const {
    std::vector<wire::Finding> findings;
    findings.reserve(entries_.size());
    for (const auto& [key, entry] : entries_) {
        findings.push_back(entry.finding(now));
    }
    return findings;
}

bool JobFindings::holds(wire::FindingKind kind) const {
    return std::ranges::any_of(
        entries_, [kind](const auto& entry) { return entry.second.holds && entry.second.report.kind == kind; });
}

}  // namespace ddl::core
