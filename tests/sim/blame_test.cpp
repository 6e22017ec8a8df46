// Generated rounds that fail, and whom ddlaunch blames for them. For seeds see seeds.hpp.
//
// A healthy node is counted only if one of its ranks leaves the same evidence as a culprit. Where the evidence is
// plain, the culprit is named, its error is quoted, and its node is counted. Each expectation follows from what
// happened, never from ddlaunch's view of it.
//
// Expectations says which rounds are exempt from a check. kExemptions limits how many those are, and in how many of
// them ddlaunch is wrong. The test prints both.
#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <functional>
#include <iomanip>
#include <iostream>

#include "base/message_layout.hpp"
#include "run/output/report.hpp"
#include "sim/blame_job.hpp"
#include "sim/seeds.hpp"

namespace ddl::sim::blame {
namespace {

// Times on two nodes can be compared to within the delay of a message and the pause between two looks at a worker.
constexpr Duration kClockDoubt = std::chrono::milliseconds(500);

class Expectations {
public:
    Expectations(const Round& round, const Outcome& outcome) : round_(round), outcome_(outcome) {
        if (round.culprit) {
            culprit_ = outcome.ranks.at(static_cast<std::size_t>(*round.culprit));
        }
    }

    [[nodiscard]] bool is_culprits(const std::string& node) const {
        return round_.culprit && node == node_name(round_.node_of(*round_.culprit));
    }
    [[nodiscard]] bool names_culprit(const wire::Death& death) const {
        const bool is_whole_node =
            round_.fault == Fault::kLostNode || (round_.fault == Fault::kBrokenGpu && !has_failed_of_own_error());
        return is_culprits(death.node) && (is_whole_node || death.rank == round_.culprit);
    }
    [[nodiscard]] bool may_be_mistaken_for_failed(const std::string& node) const {
        return any_survivor([this, &node](int rank, const Evidence& survivor) {
            return node_name(round_.node_of(rank)) == node && passes_for_culprit(survivor);
        });
    }
    [[nodiscard]] bool may_be_mistaken_for_hung(const std::string& node) const {
        return any_survivor([this, &node](int rank, const Evidence& survivor) {
            return node_name(round_.node_of(rank)) == node && passes_for_hung(survivor);
        });
    }
    [[nodiscard]] bool may_mistake_a_survivor() const {
        return any_survivor(
            [this](int, const Evidence& one) { return passes_for_culprit(one) || passes_for_hung(one); });
    }
    [[nodiscard]] bool has_culprit_said_why() const {
        return culprit_.said.contains(Meaning::kOwnError) || culprit_.said.contains(Meaning::kReason);
    }
    // The report must name the culprit, unless a survivor has left the same evidence.
    [[nodiscard]] bool must_name() const {
        const bool has_double = any_survivor([this](int, const Evidence& one) { return passes_for_culprit(one); });
        const bool has_ended_alone = culprit_.ended_at && !has_rival();
        return must_count() || has_ended_alone || (has_failed_of_own_error() && !has_double);
    }
    [[nodiscard]] bool must_quote() const {
        constexpr std::size_t kFewLines = 10;  // further up, nothing sets plain words apart from other output
        return has_failed_of_own_error() || (culprit_.ended_at && culprit_.said.contains(Meaning::kReason) &&
                                             culprit_.lines_after_reason < kFewLines);
    }
    [[nodiscard]] bool must_count() const {
        if (round_.fault == Fault::kBrokenGpu) {
            return true;
        }
        if (is_shown_by_a_fact()) {  // after another rank's failure, it may be a second fault or a result
            return !any_survivor([this](int, const Evidence& one) {
                return hides_its_reason(one) && failed_at(one) - kClockDoubt < culprit_.ended_at;
            });
        }
        if (round_.fault == Fault::kHang) {
            const bool has_unknown = any_survivor([](int, const Evidence& one) {
                return !speaks_of_peers(one) && (!one.stack || one.stack == Place::kCleanUp);
            });

            return round_.ranks.at(static_cast<std::size_t>(*round_.culprit)).has_readable_stack && has_hung() &&
                   !has_unknown && !has_rival();
        }
        return culprit_.status != 0 && !has_rival();
    }

private:
    static bool speaks_of_peers(const Evidence& rank) {
        return rank.said.contains(Meaning::kLostPeer) || rank.said.contains(Meaning::kTimeout);
    }
    // It has failed, and no word that the launcher can see says that a peer was the reason.
    static bool hides_its_reason(const Evidence& survivor) {
        return !speaks_of_peers(survivor) && (survivor.ended_at || survivor.said.contains(Meaning::kOwnError));
    }

    static Instant failed_at(const Evidence& rank) {
        return rank.said.contains(Meaning::kOwnError) ? rank.said.at(Meaning::kOwnError) : rank.ended_at.value();
    }

    [[nodiscard]] bool any_survivor(const std::function<bool(int, const Evidence&)>& test) const {
        int rank = -1;
        return std::ranges::any_of(outcome_.ranks, [this, &rank, &test](const Evidence& one) {
            return ++rank != round_.culprit && test(rank, one);
        });
    }
    [[nodiscard]] bool has_rival() const {
        return any_survivor([](int, const Evidence& one) { return hides_its_reason(one); });
    }
    [[nodiscard]] bool is_shown_by_a_fact() const {
        using enum Fault;
        return std::ranges::count(std::array{kSignal, kOutOfMemory, kLostNode, kBrokenGpu}, round_.fault) > 0;
    }
    // A rank that is stopped in its main program may have caught the error that it has logged.
    [[nodiscard]] bool has_failed_of_own_error() const {
        return culprit_.said.contains(Meaning::kOwnError) &&
               (culprit_.ended_at || culprit_.has_left_main || culprit_.has_error_file);
    }
    [[nodiscard]] Instant first_timeout() const {
        Instant first = Instant::max();
        for (const Evidence& rank : outcome_.ranks) {
            if (rank.said.contains(Meaning::kTimeout)) {
                first = std::min(first, rank.said.at(Meaning::kTimeout));
            }
        }
        return first;
    }
    [[nodiscard]] bool has_hung() const {
        return outcome_.was_silent || first_timeout() < Instant::max();
    }

    // A survivor that hides its reason does just what a culprit does. It can be told from one only by a fact, by the
    // culprit's error where it has none itself, or by a failure that came clearly earlier.
    [[nodiscard]] bool passes_for_culprit(const Evidence& survivor) const {
        const bool has_error = survivor.said.contains(Meaning::kOwnError);
        if (!hides_its_reason(survivor) || is_shown_by_a_fact() || round_.fault == Fault::kBugOnAllRanks ||
            (has_failed_of_own_error() && !has_error)) {
            return false;
        }
        Instant earlier = first_timeout();
        if (has_failed_of_own_error()) {
            earlier = culprit_.said.at(Meaning::kOwnError);
        } else if (culprit_.status != 0 && !has_error) {
            earlier = *culprit_.ended_at;
        } else if (outcome_.was_silent) {
            return false;
        }
        return failed_at(survivor) - kClockDoubt < earlier;
    }

    // A survivor whose `finally` block runs before its error is printed looks like a rank that never came. Only a sign
    // of the culprit tells them apart.
    [[nodiscard]] bool passes_for_hung(const Evidence& survivor) const {
        const bool looks_absent = survivor.stack == Place::kCleanUp;
        const bool is_culprit_seen = is_shown_by_a_fact() || culprit_.ended_at || culprit_.stack || culprit_.is_behind;
        return looks_absent && !speaks_of_peers(survivor) && has_hung() && !is_culprit_seen;
    }

    const Round& round_;
    const Outcome& outcome_;
    Evidence culprit_;
};

// The columns of the table. Those from kHealthyCounted on fail the test.
enum Column { kRounds, kToName, kToCount, kMistaken, kHealthyCounted, kNotNamed, kNotCounted, kNotQuoted, kNoEnd };
constexpr auto kColumnNames =
    std::to_array<std::string_view>({"rounds", "to name", "to count", "same evidence", "healthy counted", "not named",
                                     "not counted", "not quoted", "no end"});
using Row = std::array<int, kColumnNames.size()>;

enum Exemption {
    kNoFailure,
    kMayMistake,
    kMistakenForFailed,
    kMistakenForHung,
    kNeedNotName,
    kLeftUnnamed,
    kNeedNotCount,
    kLeftUncounted,
    kNeedNotQuote,
    kLeftUnquoted
};
struct UsualShare {
    std::string_view name;
    double percent;  // of all rounds
};
// The shares were measured in 5,000 rounds, and rounded up. An indented line has the exempt rounds in which ddlaunch is
// wrong.
constexpr auto kExemptions = std::to_array<UsualShare>({
    {"no rank fails, so nothing is checked", 0.5},
    {"a survivor looks like a culprit", 5.8},
    {"  its healthy node is counted as failed", 2.6},
    {"  its healthy node is counted as hung", 0.3},
    {"the culprit need not be named", 9.4},
    {"  it is not named", 5.8},
    {"the culprit's node need not be counted", 17.0},
    {"  it is not counted", 13.2},
    {"the culprit's error need not be quoted", 1.7},
    {"  it is not quoted", 1.2},
});
using Exemptions = std::array<int, kExemptions.size()>;

struct Verdict {
    Row row{};
    Exemptions exemptions{};
};

std::string report_of(const Outcome& outcome) {
    return outcome.over ? render(run::failure_report(*outcome.over, outcome.over->exit_code)) : "";
}

Verdict check(const Round& round, const Outcome& outcome) {
    Row row{};
    Exemptions exempt{};
    row[kRounds] = 1;
    // Ranks that answer every error with exit code 0 give the launcher no reason to fail the job.
    const bool has_failed = outcome.was_silent || round.fault == Fault::kLostNode ||
                            std::ranges::any_of(outcome.ranks, [](const Evidence& rank) { return rank.status != 0; });
    row[kNoEnd] = has_failed && !outcome.over;
    exempt[kNoFailure] = !has_failed;
    if (!has_failed || !outcome.over) {
        return {row, exempt};
    }
    const Expectations expected(round, outcome);
    bool is_counted = false;
    for (const wire::NodeFailures& node : outcome.over->account.value().nodes) {
        if (node.in_a_row == 0) {
            continue;
        }
        if (expected.is_culprits(node.name)) {
            is_counted = true;
        } else if (expected.may_be_mistaken_for_failed(node.name)) {
            row[kMistaken] = exempt[kMistakenForFailed] = 1;
        } else if (expected.may_be_mistaken_for_hung(node.name)) {
            row[kMistaken] = exempt[kMistakenForHung] = 1;
        } else {
            row[kHealthyCounted] = 1;
        }
    }
    const wire::Death first = outcome.over->deaths.empty() ? wire::Death() : outcome.over->deaths.front();
    const bool is_named = expected.names_culprit(first);
    const bool is_quoted = report_of(outcome).find(round.reason) != std::string::npos;
    row[kToName] = expected.must_name();
    row[kToCount] = expected.must_count();
    row[kNotNamed] = expected.must_name() && !is_named;
    row[kNotCounted] = expected.must_count() && is_named && !is_counted;
    row[kNotQuoted] = expected.must_quote() && is_named && !is_quoted;

    exempt[kMayMistake] = expected.may_mistake_a_survivor();
    exempt[kNeedNotName] = round.culprit && !expected.must_name();
    exempt[kLeftUnnamed] = exempt[kNeedNotName] > 0 && !is_named;
    exempt[kNeedNotCount] = round.culprit && !expected.must_count();
    exempt[kLeftUncounted] = exempt[kNeedNotCount] > 0 && !is_counted;
    exempt[kNeedNotQuote] = expected.has_culprit_said_why() && !(expected.must_quote() && is_named);
    exempt[kLeftUnquoted] = exempt[kNeedNotQuote] > 0 && !is_quoted;
    return {row, exempt};
}

// The ceiling leaves room for chance, whatever the seeds: four standard deviations, and one round more for short runs.
int ceiling_of(const UsualShare& usual, int rounds) {
    const double share = usual.percent / 100;
    const double mean = share * rounds;
    return static_cast<int>(std::ceil(mean + 4 * std::sqrt(mean * (1 - share)))) + 1;
}

void expect_few_exemptions(const Exemptions& counts, int rounds) {
    std::cout << "\nrounds  ceiling  exemption\n";
    for (std::size_t index = 0; index < counts.size(); ++index) {
        const UsualShare& usual = kExemptions[index];
        const int ceiling = ceiling_of(usual, rounds);
        std::cout << std::setw(6) << counts[index] << std::setw(9) << ceiling << "  " << usual.name << "\n";
        EXPECT_LE(counts[index], ceiling) << usual.name;
    }
}

std::string headline(std::uint64_t seed, const Round& round, const Row& row) {
    std::string text = "DDLAUNCH_SIM_SEED=" + std::to_string(seed) + ": ";
    text += kFaultNames.at(static_cast<std::size_t>(round.fault));
    text += round.culprit ? " of rank " + std::to_string(*round.culprit) : "";
    text += ", " + std::to_string(round.nodes.size()) + " nodes of " + std::to_string(round.ranks_per_node);
    for (std::size_t column = kMistaken; column < row.size(); ++column) {
        text += row[column] > 0 ? "; " + std::string(kColumnNames[column]) : "";
    }
    return text;
}

void print_row(std::string_view name, const auto& cells) {
    std::cout << std::left << std::setw(17) << name << std::right;
    for (std::size_t column = 0; column < cells.size(); ++column) {
        std::cout << std::setw(static_cast<int>(kColumnNames[column].size()) + 2) << cells[column];
    }
    std::cout << "\n";
}

TEST(Blame, FollowsTheEvidenceInGeneratedRounds) {
    constexpr int kMaxHistories = 3;
    const Seeds seeds = chosen_seeds({.count = 5000});
    std::array<Row, kFaultNames.size()> table{};
    Row total{};
    Exemptions all_exemptions{};
    int wrong = 0;
    for (std::uint64_t seed = seeds.first; seed < seeds.first + seeds.count; ++seed) {
        const Round round = make_round(seed);
        const Outcome outcome = play(round);
        const auto [row, exemptions] = check(round, outcome);
        std::ranges::transform(all_exemptions, exemptions, all_exemptions.begin(), std::plus());
        for (Row* sum : {&table.at(static_cast<std::size_t>(round.fault)), &total}) {
            std::ranges::transform(*sum, row, sum->begin(), std::plus());
        }
        const bool is_wrong = std::count(row.begin() + kHealthyCounted, row.end(), 1) > 0;
        wrong += is_wrong ? 1 : 0;
        if (is_wrong || seeds.count == 1) {
            std::cout << headline(seed, round, row) << "\n"
                      << (wrong <= kMaxHistories ? outcome.history + report_of(outcome) + "\n" : "");
        }
    }
    print_row("", kColumnNames);
    for (std::size_t fault = 0; fault < table.size(); ++fault) {
        print_row(kFaultNames[fault], table[fault]);
    }
    print_row("all", total);
    EXPECT_EQ(wrong, 0);
    expect_few_exemptions(all_exemptions, total[kRounds]);
    if (seeds.count >= 200) {
        EXPECT_GT(total[kToCount], total[kRounds] / 2) << "too few rounds have plain evidence";
    }
}

}  // namespace
}  // namespace ddl::sim::blame
