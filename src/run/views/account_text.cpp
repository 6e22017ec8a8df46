#include "run/views/account_text.hpp"

#include <algorithm>
#include <cstdint>

#include "base/plural.hpp"
#include "base/text.hpp"
#include "run/views/view_text.hpp"

namespace ddl::run {
namespace {

constexpr Duration kShortestShown = std::chrono::milliseconds(50);  // A shorter time would be shown as "0.0s".

std::string account_time(Duration time) {
    const std::int64_t ms = time / std::chrono::milliseconds(1);
    const std::int64_t tenths = (ms + 50) / 100;
    return time < std::chrono::minutes(1) ? filled("{}.{}s", {tenths / 10, tenths % 10}) : span_text(ms);
}

std::string lost_time_line(const wire::JobAccount& account) {
    std::vector<std::string> parts;
    if (account.standstill >= kShortestShown) {
        parts.push_back(account_time(account.standstill) + " hanging");
    }
    for (const wire::LostTime& lost : wire::kLostTimes) {
        const Duration apart = lost.time == &wire::JobAccount::detecting ? account.standstill : Duration::zero();
        const Duration time = account.*lost.time - apart;
        if (time < kShortestShown) {
            continue;
        }
        if (lost.time != &wire::JobAccount::repeating) {
            parts.push_back(filled("{} {}", {account_time(time), lost.label}));
        } else if (account.repeated_steps.value_or(0) > 0 && account.rounds > 1) {
            parts.push_back(
                filled("{} repeating {}", {account_time(time), counted_text(*account.repeated_steps, "step")}));
        }
    }
    return parts.empty() ? "" : "time lost: " + join(parts, ", ");
}

std::string failures_line(const wire::JobAccount& account) {
    constexpr std::size_t kShown = 5;
    std::vector<std::string> parts;
    for (const wire::NodeFailures& node : account.nodes) {
        if (parts.size() == kShown) {
            parts.emplace_back("and others");
            break;
        }
        parts.push_back(filled("{} of {} on {}{}", {node.failures, account.failures, plain_text(node.name),
                                                    node.excluded ? " (excluded)" : ""}));
    }
    return "failures by node: " + join(parts, ", ");
}

std::string training_text(const wire::JobAccount& account) {
    if (!account.steps_reported) {
        return filled("the workers ran for {} of that", {account_time(account.unknown.value_or(account.training))});
    }
    const double share = account.total > Duration::zero() ? seconds(account.training) / seconds(account.total) : 0;
    const bool may_repeat = account.rounds > 1 && !account.repeated_steps;
    return filled("{} of training ({} %){}",
                  {account_time(account.training), static_cast<int>(100 * std::clamp(share, 0.0, 1.0)),
                   may_repeat ? ", including any steps repeated after a restart" : ""});
}

}  // namespace

std::vector<std::string> account_lines(const wire::JobAccount& account) {
    std::vector<std::string> lines = {
        filled("ran for {} in {}: {}",
               {account_time(account.total), counted_text(account.rounds, "round"), training_text(account)})};
    if (std::string lost = lost_time_line(account); !lost.empty()) {
        lines.push_back(std::move(lost));
    }
    if (!account.nodes.empty()) {
        lines.push_back(failures_line(account));
    }
    if (account.program_fault_rank) {
        lines.push_back(filled("rank {} failed in the same way on two nodes; check the program or its data",
                               {*account.program_fault_rank}));
    }
    if (account.same_error_rounds > 1) {
        lines.push_back(
            filled("the same error ended {} rounds in a row, with no sign of progress", {account.same_error_rounds}));
    }
    return lines;
}

std::map<wire::FindingKind, Duration> lost_by_kind(const std::vector<wire::Finding>& findings) {
    std::map<wire::FindingKind, Duration> lost;
    for (const wire::Finding& finding : findings) {
        lost[finding.kind] = std::max(lost[finding.kind], finding.lost);
    }
    return lost;
}

std::vector<std::string> cost_lines(const std::vector<wire::Finding>& findings, Duration total) {
    constexpr std::array<std::string_view, wire::kFindingKindNames.size()> kCauses = {
        "a finding has cost",
        "training on weights that were not finite has cost",
        "training on replicas that differed has cost",
        "a slow rank has cost",
        "waiting for the data loader has cost",
        "a throttled GPU has cost up to"};
    std::vector<std::string> lines;
    for (const auto& [kind, lost] : lost_by_kind(findings)) {
        const Duration time = std::min(lost, total);
        lines.push_back(
            filled("{} {} % of the job's time ({})", {kCauses.at(static_cast<std::size_t>(kind)),
                                                      time / std::max(total / 100, Duration(1)), account_time(time)}));
    }
    return lines;
}

}  // namespace ddl::run
