// Collects the problems that `ddlaunch test` has found, and formats each with what is wrong, on which nodes, why it
// matters, and how to fix it.
//
// This file does no I/O. judge.hpp produces the findings, and the worker on the first node prints them.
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

using Nodes = std::vector<NodeFacts>;  // The facts of all nodes, indexed by node rank.

// kError means that a device is broken or that workers cannot communicate. kWarning means that the job may be slow, or
// may fail later.
enum class Severity : std::uint8_t { kError, kWarning };

struct Advice {
    Severity severity;
    std::string_view why;
    std::string_view fix;
};

struct Finding {
    Advice advice;
    std::string what;
    std::vector<std::size_t> nodes;  // The ranks of the affected nodes. There is always at least one.
};

// Collects findings. Problems with the same text on several nodes are merged into one finding that lists those nodes.
class Findings {
public:
    void add(const Advice& advice, std::size_t node, std::initializer_list<std::string_view> what);
    [[nodiscard]] std::vector<Finding> errors_first() const;

private:
    std::vector<Finding> list_;
    std::map<std::string, std::size_t> places_;  // Maps the `what` text of each finding to its index in list_.
};

// Returns the index of the first occurrence of the most frequent non-empty value, or 0 if all values are empty.
[[nodiscard]] std::size_t most_usual(const std::vector<std::string>& values);

// Lists the names of the nodes with the ranks in `some`. A long list is cut short, as in "h1, h2 and 9 more".
[[nodiscard]] std::string names_of(const std::vector<std::size_t>& some, const Nodes& nodes);
// Formats the speed of a link that sends kBlockBytes in `block_us` microseconds, as in "940 Mbit/s".
[[nodiscard]] std::string rate_text(std::int64_t block_us);
// Formats a bandwidth that is given in megabytes per second, as in "12.5 GB/s".
[[nodiscard]] std::string bandwidth_text(std::int64_t megabytes);
// Returns three lines: `what`, the reason why it matters, and the fix. The last line has no newline.
[[nodiscard]] std::string explained(std::string_view what, const Advice& advice);

// Formats the findings, followed by a summary line. Returns an empty string for a single node without findings.
[[nodiscard]] std::string report(const std::vector<Finding>& findings, const Nodes& nodes);

}  // namespace ddl::commands::health
