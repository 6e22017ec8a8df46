#include "commands/health/findings.hpp"

#include <algorithm>

#include "base/plural.hpp"

namespace ddl::commands::health {
namespace {

constexpr std::size_t kMostNames = 16;
constexpr std::size_t kMostShown = 50;

std::string range_of_rates(const Nodes& nodes) {
    std::int64_t shortest = kUnlimited;
    std::int64_t longest = 0;
    for (const NodeFacts& node : nodes) {
        for (const Link& link : node.links) {
            shortest = link.best_us > 0 ? std::min(shortest, link.best_us) : shortest;
            longest = std::max(longest, link.best_us);
        }
    }
    return longest == 0 ? "" : concat({"; TCP links carry ", rate_text(longest), " to ", rate_text(shortest)});
}

}  // namespace

void Findings::add(const Advice& advice, std::size_t node, std::initializer_list<std::string_view> what) {
    const auto [place, is_new] = places_.try_emplace(concat(what), list_.size());
    if (is_new) {
        list_.push_back({advice, place->first, {}});
    }
    std::vector<std::size_t>& nodes = list_[place->second].nodes;
    if (nodes.empty() || nodes.back() != node) {
        nodes.push_back(node);
    }
}

std::vector<Finding> Findings::errors_first() const {
    std::vector<Finding> sorted;
    for (const Severity severity : {Severity::kError, Severity::kWarning}) {
        for (const Finding& finding : list_) {
            if (finding.advice.severity == severity) {
                sorted.push_back(finding);
            }
        }
    }
    return sorted;
}

std::size_t most_usual(const std::vector<std::string>& values) {
    std::map<std::string, std::size_t> counts;
    for (const std::string& value : values) {
        counts[value] += value.empty() ? 0U : 1U;
    }
    std::size_t best = 0;
    for (std::size_t i = 0; i < values.size(); ++i) {
        best = counts[values[i]] > counts[values[best]] ? i : best;
    }
    return best;
}

std::string names_of(const std::vector<std::size_t>& some, const Nodes& nodes) {
    std::string text;
    for (std::size_t i = 0; i < std::min(some.size(), kMostNames); ++i) {
        text.append(i == 0 ? "" : ", ").append(nodes[some[i]].name);
    }
    return some.size() > kMostNames ? concat({text, " and ", std::to_string(some.size() - kMostNames), " more"}) : text;
}

std::string rate_text(std::int64_t block_us) {
    const std::int64_t megabits = kBlockBytes * 8 / std::max<std::int64_t>(block_us, 1);
    if (megabits == 0) {
        return "less than 1 Mbit/s";
    }
    return megabits < 10'000 ? std::to_string(megabits) + " Mbit/s" : std::to_string(megabits / 1000) + " Gbit/s";
}

std::string bandwidth_text(std::int64_t megabytes) {
    return megabytes < 1000
               ? std::to_string(megabytes) + " MB/s"
               : concat({std::to_string(megabytes / 1000), ".", std::to_string(megabytes / 100 % 10), " GB/s"});
}

std::string explained(std::string_view what, const Advice& advice) {
    return concat({what, "\n  why: ", advice.why, "\n  fix: ", advice.fix});
}

std::string report(const std::vector<Finding>& findings, const Nodes& nodes) {
    if (findings.empty() && nodes.size() == 1) {
        return "";
    }
    std::string text;
    std::size_t errors = 0;
    for (std::size_t i = 0; i < findings.size(); ++i) {
        const Finding& finding = findings[i];
        const bool error = finding.advice.severity == Severity::kError;
        errors += error ? 1U : 0U;
        if (i < kMostShown) {
            text += concat({error ? "error on " : "warning on ", names_of(finding.nodes, nodes), ": ",
                            explained(finding.what, finding.advice), "\n"});
        }
    }
    const std::string hidden =
        findings.size() > kMostShown ? concat({" (", std::to_string(findings.size() - kMostShown), " not shown)"}) : "";
    return concat({text, "checked ", counted_text(nodes.size(), "node"), ": ", counted_text(errors, "error"), ", ",
                   counted_text(findings.size() - errors, "warning"), hidden, range_of_rates(nodes), "\n"});
}

}  // namespace ddl::commands::health
