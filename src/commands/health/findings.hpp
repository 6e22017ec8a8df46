// What a test has found wrong, and how that reads: what, where, why it matters, what to do.
//
// Pure. Collected by commands/health/judge, printed by the first node's worker.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/concat.hpp"
#include "commands/health/facts.hpp"

namespace ddl::commands::health {

using Nodes = std::vector<NodeFacts>;  // by node rank

// kError: workers cannot talk to each other. kWarning: the job may be slow, or fail later.
enum class Severity : std::uint8_t { kError, kWarning };

struct Advice {
    Severity severity;
    std::string_view why;
    std::string_view fix;
};

struct Finding {
    Advice advice;
    std::string what;
    std::vector<std::size_t> nodes;  // never empty
};

// The same thing on many nodes is one finding.
class Findings {
public:
    void add(const Advice& advice, std::size_t node, std::initializer_list<std::string_view> what);
    [[nodiscard]] std::vector<Finding> errors_first() const;

private:
    std::vector<Finding> list_;
    std::map<std::string, std::size_t> places_;  // in list_, by `what`
};

// The first place that has the most frequent value. Empty values do not count; 0 if there is no other.
[[nodiscard]] std::size_t most_usual(const std::vector<std::string>& values);

[[nodiscard]] std::string names_of(const std::vector<std::size_t>& some, const Nodes& nodes);  // "h1, h2 and 9 more"
[[nodiscard]] std::string rate_text(std::int64_t block_us);                                    // "940 Mbit/s"
[[nodiscard]] std::string bandwidth_text(std::int64_t megabytes);                              // "12.5 GB/s"
[[nodiscard]] std::string explained(std::string_view what, const Advice& advice);  // three lines, the last one open

// The findings and a line that sums up. Empty for a single node without any.
[[nodiscard]] std::string report(const std::vector<Finding>& findings, const Nodes& nodes);

}  // namespace ddl::commands::health
