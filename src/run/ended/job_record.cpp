#include "run/ended/job_record.hpp"

#include <algorithm>
#include <cctype>
#include <nlohmann/json.hpp>

#include "core/agent/last_words.hpp"
#include "core/rounds/restart_policy.hpp"
#include "wire/json_text.hpp"

namespace ddl::run {
namespace {

// Returns "KeyError" for "KeyError: 'x'", and nothing unless the error begins with such a name.
std::string exception_type(const wire::Death& death) {
    const std::string error = core::last_words(death).error;
    const std::string type = error.substr(0, error.find(": "));
    const bool is_name =
        std::ranges::all_of(type, [](unsigned char c) { return std::isalpha(c) != 0 || c == '.' || c == '_'; });
    const bool is_cause = death.kind == wire::DeathKind::kExited && !core::exited_without_known_error(death);
    return is_name && is_cause && (type.ends_with("Error") || type.ends_with("Exception")) ? type : "";
}

}  // namespace

// The first death is described anew from its fields. The rest ends before a colon or parenthesis, where quotes begin.
std::string unquoted_reason(const wire::JobOver& over) {
    std::string cause;
    std::string rest = over.why;
    if (!over.deaths.empty() && rest.starts_with(core::describe(over.deaths.front()))) {
        wire::Death first = over.deaths.front();
        rest.erase(0, core::describe(first).size());
        if (first.kind == wire::DeathKind::kNodeLost && first.status != 0) {  // a hook or the program gave this message
            first.message = first.hardware;
        }
        const std::string type = exception_type(first);
        cause = core::describe(first) + (type.empty() ? "" : ": " + type);
    } else if (over.origin == wire::ExitOrigin::kLauncher && over.exit_code == core::kExitInternal) {
        return rest;
    }
    const std::size_t after_flag = rest.starts_with("--") ? rest.find(' ') : 0;
    return cause + rest.substr(0, std::min(rest.find(": ", after_flag), rest.find(" (")));
}

std::string job_record_text(const JobRecord& launch, std::string_view result) {
    nlohmann::json record = launch;
    if (!result.empty()) {
        nlohmann::json whole = wire::parse_json(result);
        for (const char* key : {"time", "exit_code", "stopped_by", "coordinator", "restart_count", "last_step",
                                "disk_step", "snapshot_directory", "last_write_error", "format"}) {
            record[key] = whole[key];
        }
        for (nlohmann::json& share : whole["shares"]) {
            record["share_step"] = std::max(record["share_step"], share["step"]);
        }
        record["log_file"] = whole["deaths"][0]["log_file"];
        for (nlohmann::json& resume : whole["resumes"]) {
            if (resume["check"] == "differed") {
                record["differed_step"] = resume["step"];
            }
        }
    }
    return wire::json_text(record) + "\n";
}

JobRecord parse_job_record(std::string_view text) {
    constexpr std::size_t kMaxValueBytes = 1000;
    const nlohmann::json json = wire::parse_json(text);
    JobRecord record;
    if (!json.contains("job_id")) {
        return record;
    }
    for (const auto& item : json.items()) {
        if (item.value().is_string()) {
            record[item.key()] = item.value().get<std::string>().substr(0, kMaxValueBytes);
        } else if (item.value().is_number() || item.value().is_boolean()) {
            record[item.key()] = wire::json_text(item.value());
        }
    }
    return record;
}

}  // namespace ddl::run
