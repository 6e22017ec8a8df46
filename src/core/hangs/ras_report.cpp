#include "core/hangs/ras_report.hpp"

#include <map>
#include <optional>

#include "base/text.hpp"

namespace ddl::core {
namespace {

// Returns the word that follows `lead` in `line`, or an empty string if there is none.
std::string_view word_after(std::string_view line, std::string_view lead) {
    const std::size_t at = line.find(lead);
    line = at == std::string_view::npos ? "" : line.substr(at + lead.size());
    return line.substr(0, line.find(' '));
}

}  // namespace

RasAddress parse_ras_address(std::string_view text) {
    RasAddress address;
    if (const std::size_t colon = text.rfind(':'); colon != std::string_view::npos) {
        address.port = static_cast<std::uint16_t>(parse_integer(text.substr(colon + 1)).value_or(address.port));
        text = text.substr(0, colon);
        text = text.starts_with('[') && text.ends_with(']') ? text.substr(1, text.size() - 2) : text;
        address.host = text.empty() ? address.host : text;
    }
    return address;
}

std::vector<std::string> lines_of_ras_answer(std::string_view answer) {
    std::vector<std::string> lines;
    for (const std::string_view line : split(answer, '\n')) {
        if (line.find_first_not_of(" =\r") != std::string_view::npos && line != "OK") {
            lines.emplace_back(line);
        }
    }
    return lines;
}

// The report has tables like this example, and lists individual ranks only for a minority:
//
//   Communicator ranks have different AllReduce operation counts
//   6 ranks have launched up to operation 20
//   2 ranks have launched up to operation 19
//   Rank 1 -- GPU 1 managed by process 812 on node 10.0.0.1
//   Rank 7 has not launched any operations -- GPU 3 managed by process 77 on node 10.0.0.2
std::vector<RasProcess> lagging_processes(const std::vector<std::string>& lines) {
    // For each table of the report, this maps an operation count to the processes that have that count.
    std::vector<std::map<std::int64_t, std::vector<RasProcess>>> tables;
    std::vector<RasProcess>* group = nullptr;
    for (const std::string_view line : lines) {
        const std::optional<std::int64_t> count = line.find(" not launched any ") != std::string_view::npos
                                                      ? 0
                                                      : parse_integer(word_after(line, " launched up to operation "));
        const std::optional<std::int64_t> pid = parse_integer(word_after(line, " managed by process "));
        if (line.ends_with(" operation counts")) {
            tables.emplace_back();
        }
        if (count && !tables.empty()) {
            group = &tables.back()[*count];
        } else if (!trim(line).starts_with("Rank ")) {
            group = nullptr;
        }
        if (group != nullptr && pid) {
            group->push_back({std::string(word_after(line, " on node ")), *pid});
        }
    }
    std::vector<RasProcess> lagging;
    for (const auto& table : tables) {
        if (table.size() > 1) {
            lagging.insert(lagging.end(), table.begin()->second.begin(), table.begin()->second.end());
        }
    }
    return lagging;
}

// In the report's table of communicators, each row ends with a status and an error column, such as "RUNNING OK".
bool finds_nobody_behind(std::string_view answer) {
    return answer.find(" RUNNING      OK") != std::string_view::npos &&
           answer.find("MISMATCH") == std::string_view::npos && answer.find("INCOMPLETE") == std::string_view::npos;
}

}  // namespace ddl::core
