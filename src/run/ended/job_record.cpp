#include "run/ended/job_record.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "core/rounds/restart_policy.hpp"
#include "run/output/known_errors.hpp"
#include "run/views/view_text.hpp"
#include "wire/json_text.hpp"

namespace ddl::run {
namespace {

// Parses a line of a Python traceback, such as `File "a.py", line 3, in load`. faulthandler leaves out the second
// comma, and a SyntaxError names no function.
std::optional<wire::Frame> python_frame(std::string_view line) {
    constexpr std::string_view kFile = "File \"";
    constexpr std::string_view kLine = "\", line ";
    if (!line.starts_with(kFile) || line.find(kLine, kFile.size()) == std::string_view::npos) {
        return std::nullopt;
    }
    const std::string_view file = line.substr(0, line.find(kLine, kFile.size())).substr(kFile.size());
    const std::vector<std::string_view> rest = split(line.substr(kFile.size() + file.size() + kLine.size()), ' ');
    return wire::frame_at(std::string(rest.size() > 2 ? rest[2] : "<module>"),
                          concat({file, ":", rest[0].substr(0, rest[0].find(','))}));
}

// Extracts Python frames from a dead worker's output, innermost first. They come from the traceback that ends in the
// line `error`, or from the crash report that faulthandler has printed.
wire::Frames traceback_of(const wire::Death& death, const std::string& error) {
    const std::string output =
        join({death.message, join(death.stderr_tail, "\n"), join(death.stdout_tail, "\n")}, "\n");
    wire::Frames frames;
    wire::Frames found;
    bool is_in_crash = false;
    const std::vector<std::string_view> printed = split(output, '\n');
    for (const std::string& plain : core::plain_lines({printed.begin(), printed.end()})) {
        const std::string_view line = trim(plain);
        const std::optional<wire::Frame> frame = python_frame(line);
        is_in_crash = frame ? is_in_crash : line.starts_with("Current thread 0x");
        if (frame && is_in_crash) {
            found.push_back(*frame);
        } else if (frame) {
            frames.insert(frames.begin(), *frame);
        } else if ((line == error || (line.ends_with(':') && error.starts_with(line))) &&
                   frames.size() > found.size()) {
            found = frames;
        } else if (starts_with_any(line, {core::kTraceback, "+-+-"})) {
            frames.clear();
        } else if (is_in_crash) {
            found.clear();
        }
    }
    return found;
}

bool is_in_library(const wire::Frame& frame) {
    const bool is_in_package = frame.module.find('.') != std::string::npos || frame.file == "__init__.py";
    return (frame.is_python() && is_in_package) || frame.file.find("/lib/python") != std::string::npos ||
           frame.file.starts_with("<frozen") ||
           starts_with_any(frame.module, {"kernel", "libc.so", "libc-", "libpthread", "libstdc++", "libgcc_s"});
}

// Describes where a failure happened: the innermost frame of the program's own code, followed by the library if the
// failure was inside a library. `frames` must not be empty.
std::string place_text(const wire::Frames& frames) {
    const auto own = std::ranges::find_if_not(frames, is_in_library);
    const wire::Frame& inner = frames.front();
    if (own == frames.begin() || own == frames.end()) {
        return wire::call_chain({inner});
    }
    // Cut off the build id, which follows the module's name after a comma.
    const std::string library = inner.module.substr(0, inner.module.find(','));
    return wire::call_chain({*own}) + ", inside " +
           (inner.is_python() || library.empty() ? wire::call_chain({inner}) : library);
}

// Returns a line of the worker's output only if it is known to be an error, because other output is not to be recorded.
std::string error_line(const wire::Death& death) {
    if (const core::LastWords words = core::last_words(death); words.kind != core::Words::kNoError) {
        return words.error + words.continued;
    }
    return find_known_error(death) != nullptr ? core::final_error(death) : core::failed_gpu_call(death);
}

}  // namespace

JobRecord failure_record(const wire::Death& death) {
    constexpr std::size_t kMaxErrorColumns = 400;
    const bool has_ended_itself = death.kind == wire::DeathKind::kExited || death.kind == wire::DeathKind::kSignalled;
    const std::string error = has_ended_itself && !death.may_be_old && !death.ran_on ? error_line(death) : "";
    const wire::Frames frames = death.stack.frames.empty() && !error.empty()
                                    ? traceback_of(death, error)
                                    : wire::without_wrappers(death.stack.frames);
    // If there are no frames, `stack.source` holds a hint on how to get a stack, which is recorded instead.
    JobRecord record{{"error", cut_to_columns(printable(error), kMaxErrorColumns)},
                     {"place", frames.empty() ? death.stack.source : place_text(frames)}};
    if (!death.core_dump.empty()) {
        record["core_dump"] = concat({"on ", death.node, ": ", death.core_dump});
    }
    return record;
}

JobRecord stall_record(const core::Stall& stall) {
    const std::string lasted = span_text((stall.until - stall.since) / std::chrono::milliseconds(1));
    return {{"stall", concat({stall.is_hang ? "the job had hung for " : "the job had made no step for ", lasted,
                              stall.summary.empty() ? "" : ": ", stall.summary})},
            {"stall_place", stall.places},
            {"hung", stall.is_hang ? "true" : "false"}};
}

// The part of the reason that describes the first death is rebuilt from the death's fields. The remaining text is cut
// at the first colon or parenthesis, because quoted text begins there.
std::string unquoted_reason(const wire::JobOver& over) {
    std::string cause;
    std::string rest = over.why;
    if (!over.deaths.empty() && rest.starts_with(core::describe(over.deaths.front()))) {
        wire::Death first = over.deaths.front();
        rest.erase(0, core::describe(first).size());
        // In this case the message came from a hook or from the program, so it must not be recorded.
        if (first.kind == wire::DeathKind::kNodeLost && first.status != 0) {
            first.message = first.hardware;
        }
        cause = core::describe(first);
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
