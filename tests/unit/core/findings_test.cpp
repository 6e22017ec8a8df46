// When a finding is news, for how long it holds, and what it has cost.
#include "core/live/findings.hpp"

#include <gtest/gtest.h>

namespace ddl::core {
namespace {

using namespace std::chrono_literals;

wire::FindingNote slow_rank_report(const std::string& rank, int percent = 50) {
    return {.kind = wire::FindingKind::kSlowRank, .subject = rank, .text = rank + " is slow", .percent = percent};
}

// Returns what the user is told, with a minus sign before a finding that no longer holds.
std::string told_after(JobFindings& findings, const wire::FindingNote& report, Duration time) {
    const std::optional<wire::JobNote> note = findings.note_of(report, Instant(time));
    const std::optional<wire::Finding> news = note ? findings.on_note(*note, Instant(time)) : std::nullopt;
    return news ? (news->holds ? "" : "-") + news->text : "";
}

TEST(Findings, AreSaidOnceAndAgainWhenTheyChange) {
    JobFindings findings;
    const wire::FindingNote over{wire::FindingKind::kSlowRank};
    EXPECT_EQ(told_after(findings, over, 0s), "");
    EXPECT_EQ(told_after(findings, slow_rank_report("1"), 1s), "1 is slow");
    EXPECT_EQ(told_after(findings, slow_rank_report("1", 40), 2s), "");
    EXPECT_EQ(told_after(findings, slow_rank_report("2"), 3s), "2 is slow");
    EXPECT_EQ(told_after(findings, over, 4s), "-2 is slow");
    EXPECT_EQ(told_after(findings, over, 5s), "");
    EXPECT_EQ(told_after(findings, slow_rank_report("2"), 6s), "2 is slow");
}

TEST(Findings, CostTheirShareWhileTheyHold) {
    JobFindings findings;
    wire::FindingNote report = slow_rank_report("1");
    report.lost_ms = 7000;
    told_after(findings, report, 10s);
    report.percent = 10;
    told_after(findings, report, 30s);
    EXPECT_EQ(findings.list(Instant(40s)).at(0).lost, 7s + 10s + 1s);
    JobFindings ended = findings;
    ended.stop_costs(Instant(40s));
    EXPECT_EQ(ended.list(Instant(900s)).at(0).lost, 18s);
    told_after(findings, {wire::FindingKind::kSlowRank}, 50s);
    EXPECT_EQ(findings.list(Instant(900s)).at(0).lost, 19s);
}

TEST(Findings, LapseWithTheirRoundAndAreNoNewsInTheNext) {
    JobFindings findings;
    findings.begin_round(1, Instant(0s));
    const wire::JobNote of_first_round = findings.note_of(slow_rank_report("1"), Instant(0s)).value();
    EXPECT_TRUE(findings.on_note(of_first_round, Instant(0s)));
    findings.begin_round(2, Instant(10s));
    EXPECT_FALSE(findings.holds(wire::FindingKind::kSlowRank));
    EXPECT_EQ(told_after(findings, slow_rank_report("1"), 100s), "");
    EXPECT_TRUE(findings.holds(wire::FindingKind::kSlowRank));
    EXPECT_EQ(findings.list(Instant(102s)).at(0).lost, 6s);

    JobFindings late_node;
    late_node.begin_round(2, Instant(0s));
    EXPECT_FALSE(late_node.on_note(of_first_round, Instant(0s)));
}

TEST(Findings, DistrustAWorkersNumbers) {
    JobFindings findings;
    EXPECT_EQ(told_after(findings, {.kind = static_cast<wire::FindingKind>(200), .text = "odd"}, 0s), "");
    wire::FindingNote report = slow_rank_report("1", INT32_MAX);
    report.lost_ms = INT64_MIN;
    told_after(findings, report, 0s);
    EXPECT_EQ(findings.list(Instant(3s)).at(0).lost, 3s);
    EXPECT_FALSE(findings.on_note({"finding/cut", "off"}, Instant(0s)));
}

}  // namespace
}  // namespace ddl::core
