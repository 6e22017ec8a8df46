#include "core/rounds/program_facts.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <map>
#include <utility>

#include "base/node_list.hpp"
#include "base/text.hpp"

namespace ddl::core {
namespace {

constexpr std::size_t kCopiesShown = 4;

std::string date_text(std::int64_t seconds_since_1970) {
    using std::chrono::days;
    const std::chrono::sys_seconds time{std::chrono::seconds(seconds_since_1970)};
    const auto day = std::chrono::floor<days>(time);
    const std::chrono::year_month_day date(day);
    const auto minutes = std::chrono::duration_cast<std::chrono::minutes>(time - day).count();
    std::array<char, 64> text{};
    std::snprintf(text.data(), text.size(), "%04d-%02u-%02u %02d:%02d UTC", static_cast<int>(date.year()),
                  static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                  static_cast<int>(minutes / 60), static_cast<int>(minutes % 60));
    return text.data();
}

struct Copy {
    wire::ProgramFacts program;
    std::vector<std::string> nodes;
};

std::string describe(const Copy& copy) {
    return node_list_text(copy.nodes) + (copy.nodes.size() == 1 ? " has " : " have ") +
           std::to_string(copy.program.bytes) + " bytes, modified " + date_text(copy.program.modified);
}

}  // namespace

bool are_other_programs(const wire::ProgramFacts& one, const wire::ProgramFacts& other) {
    return !one.name.empty() && !other.name.empty() && one.name != other.name;
}

std::string how_commands_differ(const NodeProgram& theirs, const NodeProgram& ours) {
    const std::string on_both = " on " + theirs.node + " differ from those on " + ours.node;
    if (theirs.program.name.empty() || ours.program.name.empty()) {
        return "the program or its arguments" + on_both;
    }
    const std::string name = printable(ours.program.name);
    if (are_other_programs(theirs.program, ours.program)) {
        return theirs.node + " runs " + printable(theirs.program.name) + ", but " + ours.node + " runs " + name;
    }
    const std::vector<std::uint32_t>& words = theirs.program.words;
    const std::vector<std::uint32_t>& own = ours.program.words;
    const auto differ = std::mismatch(words.begin(), words.end(), own.begin(), own.end());
    if (differ.first == words.end() && differ.second == own.end()) {
        return "the path of " + name + ", or Python's own options," + on_both;
    }
    const auto at = static_cast<std::size_t>(differ.first - words.begin()) + 1;
    return "the arguments of " + name + on_both + (at > 1 ? ", first at argument " + std::to_string(at) : "");
}

std::optional<std::string> differing_copies(const std::vector<NodeProgram>& nodes) {
    const bool all_read = std::none_of(nodes.begin(), nodes.end(), [](const NodeProgram& one) {
        return one.program.bytes > 0 && one.program.digest.empty();
    });
    std::map<std::string, std::map<std::pair<std::int64_t, std::string>, Copy>> programs;
    for (const NodeProgram& one : nodes) {
        if (one.program.bytes > 0) {
            Copy& copy = programs[one.program.name][{one.program.bytes, all_read ? one.program.digest : ""}];
            copy.program = one.program;
            copy.nodes.push_back(one.node);
        }
    }
    for (const auto& [name, copies] : programs) {
        if (copies.size() < 2) {
            continue;
        }
        std::vector<Copy> shown;
        for (const auto& [key, copy] : copies) {
            shown.push_back(copy);
        }
        std::stable_sort(shown.begin(), shown.end(),
                         [](const Copy& a, const Copy& b) { return a.nodes.size() < b.nodes.size(); });
        std::vector<std::string> texts;
        for (std::size_t i = 0; i < std::min(shown.size(), kCopiesShown); ++i) {
            texts.push_back(describe(shown[i]));
        }
        const std::size_t rest = shown.size() - texts.size();
        return printable(name) + " is not the same on all nodes: " + join(texts, ", ") +
               (rest > 0 ? ", and there are " + std::to_string(rest) + " more" : "");
    }
    return std::nullopt;
}

}  // namespace ddl::core
