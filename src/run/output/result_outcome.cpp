#include "run/output/result_outcome.hpp"

#include <nlohmann/json.hpp>

#include "base/text.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::run {
namespace {

core::RunEnd end_in(const nlohmann::json& result) {
    using enum core::RunEnd;
    const int code = result.at("exit_code");
    if (result.contains("stopped_by")) {
        return result.at("stopped_by") == "command" ? kStopCommand : kPlannedStop;
    }
    const bool is_programs =
        result.at("origin") == "worker" || code == core::kExitUsage || code == core::kExitDontRetry;
    return code == 0 ? kSuccess : is_programs ? kProgramFailed : kFault;
}

// Returns what has proved the node sick, or "".
std::string fault_of(const std::string& node, const nlohmann::json& result) {
    for (const nlohmann::json& death : result.at("deaths")) {
        if (death.at("node") == node && !death.value("hardware", "").empty()) {
            return death.at("hardware");
        }
    }
    for (const nlohmann::json& event : result.at("history")) {
        if (event.at("event") == "node_excluded" && event.value("host", "") == node) {
            return event.at("text");
        }
    }
    return "";
}

}  // namespace

core::RunOutcome outcome_of_result(const std::string& text, int failure_limit) try {
    const auto result = nlohmann::json::parse(text);
    core::RunOutcome outcome{digest(result.at("time").dump()), end_in(result), result.at("exit_code")};
    if (result.at("disk_step").is_number()) {
        outcome.disk_step = result.at("disk_step").get<std::int64_t>();
    }
    if (result.at("last_write_error").is_string()) {
        outcome.why_unsaved = printable(result.value("last_write_error", ""));
    } else if (outcome.end == core::RunEnd::kPlannedStop && result.at("snapshot_directory").is_string() &&
               result.at("disk_step") < result.at("last_step")) {
        outcome.why_unsaved = "the job was ended before it had written one";
    }
    for (const nlohmann::json& node : result.value("/account/nodes"_json_pointer, nlohmann::json::array())) {
        const std::string name = node.at("name");
        const int in_a_row = node.at("in_a_row");
        if (const std::string fault = fault_of(name, result); !fault.empty()) {
            outcome.sick_nodes.push_back({name, printable(fault)});
        } else if (node.value("excluded", false)) {
            // An earlier coordinator has excluded the node, so this result's history does not say why.
            outcome.sick_nodes.push_back({name, "ddlaunch has excluded it"});
        } else if (failure_limit > 0 && in_a_row >= failure_limit) {
            outcome.sick_nodes.push_back({name, "it caused the last " + std::to_string(in_a_row) + " failures", false});
        }
    }
    return outcome;
} catch (const nlohmann::json::exception&) {
    return {};
}

}  // namespace ddl::run
