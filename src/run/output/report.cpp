#include "run/output/report.hpp"

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstring>
#include <iterator>
#include <nlohmann/json.hpp>
#include <string_view>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "core/agent/job_exit.hpp"
#include "core/agent/last_words.hpp"
#include "core/rounds/failure_streak.hpp"
#include "core/rounds/first_cause.hpp"
#include "core/rounds/restart_policy.hpp"
#include "core/stacks/deadlock.hpp"
#include "core/stacks/traces.hpp"
#include "ddlaunch/version.h"
#include "run/views/account_text.hpp"

namespace ddl::run {
namespace {

using wire::Death;
using wire::DeathKind;
using Depth = ReportLine::Depth;

constexpr std::size_t kMaxFurther = 8;

std::string rank_on_node(const Death& death) {
    return "rank " + std::to_string(death.rank) + " on " + death.node;
}

std::string who(const Death& death) {
    if (death.kind == DeathKind::kNodeLost) {
        return "node " + death.node;
    }
    if (death.rank < 0) {
        return "the job";
    }
    return rank_on_node(death) + (death.pid > 0 ? " (pid " + std::to_string(death.pid) + ")" : "");
}

std::string how_it_ended(const Death& death) {
    if (core::is_only_stopped(death)) {
        return "was stopped after a hardware fault";
    }
    switch (death.kind) {
        case DeathKind::kExited:
            if (death.lingers) {
                return "raised an uncaught exception, but a thread or an exit handler kept it alive";
            }
            return (death.told_to_end ? "reported an error, was asked to stop, and exited with code "
                                      : "exited with code ") +
                   std::to_string(death.status) + (core::left_early(death) ? " while other ranks still needed it" : "");
        case DeathKind::kSignalled:
            return death.told_to_end ? "reported an error, and was then stopped by ddlaunch"
                                     : "was killed by " + signal_name(death.status);
        case DeathKind::kStartFailed:
            return "could not be started";
        case DeathKind::kNodeLost:
            return death.status == 0 ? "was lost" : "was removed as faulty";
        case DeathKind::kOutOfMemory:
            return "was killed by the kernel because the memory ran out";
        case DeathKind::kHung:
            return death.told_to_end ? std::string(core::what_the_absent_rank_did(death)) : "hung and was stopped";
    }
    return "ended";
}

std::string what_happened(const Death& death) {
    return concat({how_it_ended(death), death.after_script ? wire::kAfterScript : ""});
}

void add_detail(ReportLines& report, std::string text) {
    report.push_back({Depth::kDetail, {std::move(text)}});
}

// The last line that has `error` in it is marked as the cause.
void add_block(ReportLines& report, std::string heading, const std::vector<std::string>& lines,
               std::string_view error = {}) {
    add_detail(report, std::move(heading));
    const auto cause = std::find_if(lines.rbegin(), lines.rend(), [error](const std::string& line) {
        return !error.empty() && line.find(error) != std::string::npos;
    });
    for (const std::string& line : lines) {
        const bool is_cause = cause != lines.rend() && &line == &*cause;
        report.push_back({Depth::kQuotation, {line}, is_cause ? LogLevel::kError : LogLevel::kInfo});
    }
}

std::vector<std::string> lines_of(const std::string& text) {
    std::vector<std::string> lines;
    for (const std::string_view line : split(trim(text), '\n')) {
        lines.emplace_back(line);
    }
    return lines;
}

os::WallTime time_of(const Death& death, os::WallTime now) {
    return now - std::chrono::duration_cast<os::WallTime::duration>(death.age);
}

// Adds what the worker has printed, and where it has crashed.
void add_evidence(ReportLines& report, const Death& first, const std::vector<std::string>& message) {
    if (message.size() > 1) {
        add_block(report, "its error file says:", message, core::last_words(first.message, {}).error);
    }
    // A traceback in the error file is on stderr as well.
    if (!first.stderr_tail.empty()) {
        const core::LastWords words = core::last_words("", first.stderr_tail);
        const bool said = message.size() > 1 && first.message.find(words.error) != std::string::npos;
        if (!said) {
            add_block(report, "its last lines on stderr:", first.stderr_tail,
                      words.kind == core::Words::kNoError ? "" : words.error);
        }
    } else if (message.empty() && !core::is_only_stopped(first) &&
               ((first.kind == DeathKind::kExited && first.status != 0) || first.kind == DeathKind::kSignalled)) {
        add_detail(report, "it wrote nothing to stderr");
    }
    if (!first.stdout_tail.empty()) {
        add_block(report, "its last lines on stdout:", first.stdout_tail);
    } else if (first.stdout_unseen && core::exited_without_known_error(first)) {
        add_detail(report, "the reason may be in its stdout, which is not captured here (see --tee)");
    }
    if (!first.stack.frames.empty()) {
        add_block(report,
                  first.stack.source + (first.stack.thread.empty() ? "" : " (thread " + first.stack.thread + ")") + ":",
                  wire::stack_lines(first.stack.frames));
    } else if (!first.stack.source.empty()) {
        add_detail(report, first.stack.source);
    }
    if (!first.core_dump.empty()) {
        add_detail(report, concat({"its core dump is on ", first.node, ": ", first.core_dump}));
    }
    if (!first.log_file.empty()) {
        add_detail(report, concat({"its stderr: ", first.node, ":", first.log_file}));
    }
}

void add_first_cause(ReportLines& report, const Death& first, os::WallTime now, std::string_view served_store,
                     const LocalProgram& local) {
    const std::vector<std::string> message =
        first.message.empty() ? std::vector<std::string>{} : lines_of(first.message);
    report.push_back(
        {Depth::kHeadline,
         {concat({"first failure: ", who(first), " ", what_happened(first)}), message.size() == 1 ? message[0] : ""},
         LogLevel::kError,
         os::time_of_day(time_of(first, now))});
    add_evidence(report, first, message);
    if (std::string hint = hint_for(first, served_store, local); !hint.empty()) {
        report.push_back({Depth::kDetail, {.remedy = std::move(hint)}});
    }
    if (first.undecided) {
        add_detail(report, "the evidence does not show which node is at fault, so no node is blamed");
    }
}

std::string after(const Death& first, const Death& later) {
    constexpr double kSmallestGap = 0.0005;
    const double gap = seconds(first.age - later.age);
    std::array<char, 32> text{};
    std::snprintf(text.data(), text.size(), "%.3f s later: ", gap);
    return gap < kSmallestGap ? "at the same time: " : text.data();
}

void add_further_failures(ReportLines& report, const std::vector<Death>& deaths, os::WallTime now) {
    for (std::size_t i = 1; i < deaths.size() && i <= kMaxFurther; ++i) {
        add_detail(report, concat({os::time_of_day(time_of(deaths[i], now)), ", ", after(deaths[0], deaths[i]),
                                   who(deaths[i]), " ", what_happened(deaths[i])}));
        if (deaths[i].kind == DeathKind::kHung && deaths[i].rank < 0) {  // no other line says which limit has acted
            report.back().message.why = deaths[i].message;
        }
    }
    if (deaths.size() > kMaxFurther + 1) {
        add_detail(report, "and " + std::to_string(deaths.size() - kMaxFurther - 1) + " more");
    }
}

bool has_dumped_flight_recorder(const Death& death) {
    const std::string output = death.message + join(death.stderr_tail, "\n");
    constexpr std::array kPhrases{"FlightRecorderHook: dumping", "flight recorder dump before", "dump debug info",
                                  "Watchdog caught collective"};
    return std::ranges::any_of(kPhrases, [&output](const char* phrase) { return output.find(phrase) != output.npos; });
}

// The program may have changed the variable, so only a worker could tell its value.
void add_own_dumps(ReportLines& report, const wire::JobOver& over) {
    if (std::ranges::any_of(over.deaths, has_dumped_flight_recorder) &&
        std::ranges::all_of(over.traces, [](const wire::Trace& trace) { return trace.dump.empty(); })) {
        add_detail(report,
                   "PyTorch dumps its flight recorder to $TORCH_FR_DUMP_TEMP_FILE and the rank's number; "
                   "by default ~/.cache/torch/comm_lib_trace_rank_RANK, and before 2.9 /tmp/nccl_trace_rank_RANK");
    }
}

bool has_failed_by_worker(const wire::JobOver& over) {
    return over.origin == wire::ExitOrigin::kWorker && !core::is_stopped_by_signal(over);
}

const char* origin_name(wire::ExitOrigin origin) {
    switch (origin) {
        case wire::ExitOrigin::kSuccess:
            return "success";
        case wire::ExitOrigin::kWorker:
            return "worker";
        case wire::ExitOrigin::kLauncher:
            return "launcher";
    }
    return "";
}

nlohmann::ordered_json json_of(const Death& death, const Death& first, os::WallTime now, std::string_view served_store,
                               const LocalProgram& local) {
    return {{"kind", name_of(death.kind)},
            {"rank", death.rank},
            {"local_rank", death.local_rank},
            {"node", death.node},
            {"pid", death.pid},
            {"status", death.status},
            {"time", os::iso_time(time_of(death, now))},
            {"age_s", seconds(death.age)},
            {"message", death.message},
            {"stderr_tail", death.stderr_tail},
            {"hint", &death == &first ? hint_for(death, served_store, local)
                                      : hint_for_later(death, who(first), served_store, local)},
            {"error_file", death.error_file},
            {"log_file", death.log_file},
            {"core_dump", death.core_dump},
            {"hardware", death.hardware},
            {"told_to_end", death.told_to_end},
            {"undecided", death.undecided},
            {"stdout_tail", death.stdout_tail},
            {"stack", wire::stack_text({death.stack.frames})}};
}

nlohmann::ordered_json json_of(const wire::ResumeNote& resume) {
    return {{"directory", resume.directory},
            {"step", resume.step},
            {"check", wire::check_name(resume.check)},
            {"text", resume.detail}};
}

// With the keys of its event.
nlohmann::ordered_json json_of(const wire::JobEvent& happening) {
    nlohmann::ordered_json entry{{"event", std::string(name_of(happening.event))},
                                 {"time", os::iso_time(os::WallTime(std::chrono::milliseconds(happening.time_ms)))},
                                 {"generation", happening.generation},
                                 {"text", happening.text}};
    entry.update(nlohmann::ordered_json::parse(wire::event_json(happening), nullptr, false));
    return entry;
}

void add_saved_work(nlohmann::ordered_json& result, const core::SavedWork& work, const wire::JobStatus& past) {
    const auto set_if = [&result](const char* key, bool is_known, const auto& value) {
        result[key] = is_known ? nlohmann::ordered_json(value) : nlohmann::ordered_json();
    };
    result["job_id"] = past.job_id;
    result["generation"] = past.generation;
    set_if("last_step", work.last_step.has_value(), work.last_step.value_or(0));
    set_if("disk_step", static_cast<bool>(work.complete), work.complete.step);
    set_if("snapshot_directory", !work.directory.empty(), work.directory);
    result["last_write_error"] = nullptr;
    for (const wire::JobEvent& event : past.history) {
        if (event.event == wire::EventKind::kWriteFailed) {
            result["last_write_error"] = concat({event.host, ": ", event.text});
        }
    }
    result["shares"] = nlohmann::ordered_json::array();
    if (work.partial) {
        result["shares"].push_back({{"step", work.partial.step},
                                    {"snapshot", wire::to_text(work.partial)},
                                    {"parts", work.parts},
                                    {"part_count", work.partial.part_count()}});
    }
}

}  // namespace

ReportLine verdict(const wire::JobOver& over, int reported) {
    const std::string as = reported == over.exit_code
                               ? ""
                               : ", which ddlaunch returns as " + std::to_string(reported) + " (see --exit-code)";
    const std::string code = "exit code " + std::to_string(over.exit_code) + as;
    if (over.origin == wire::ExitOrigin::kSuccess) {
        return {.message = {code + ": every rank exited with code 0"}};
    }
    if (has_failed_by_worker(over) && !over.deaths.empty()) {
        const auto with_status = std::find_if(over.deaths.begin(), over.deaths.end(), core::has_own_status);
        const Death& first = with_status == over.deaths.end() ? over.deaths[0] : *with_status;
        const bool rank = first.kind != DeathKind::kNodeLost && first.rank >= 0;
        return {.message = {core::fell_silent(first)
                                ? code + ": the job hung"
                                : code + ": " + (rank ? rank_on_node(first) : who(first)) + " failed"}};
    }
    if (has_failed_by_worker(over)) {
        return {.message = {.what = code + ": a worker failed", .outcome = over.why}};
    }
    const UserMessage reason = with_remedy_at_end(over.why, static_cast<std::size_t>(over.remedy_bytes));
    return {.message = {.what = code,
                        .why = over.why.empty() ? "set by ddlaunch, not by a worker" : reason.what,
                        .remedy = reason.remedy},
            .level = core::is_stopped_by_signal(over) ? LogLevel::kInfo : LogLevel::kError};
}

ReportLines earliest_failure(const wire::JobOver& over, const std::vector<wire::JobEvent>& history) {
    const auto first = std::ranges::find(history, wire::EventKind::kRestart, &wire::JobEvent::event);
    if (first == history.end() || over.deaths.empty() || (over.account && first->round == over.account->rounds)) {
        return {};
    }
    // A restart's text goes on with the log file or with the decision.
    const Death& last = over.deaths.front();
    const std::string error = core::lasting_part(core::cause_of_restart(last).line());
    if (starts_with_any(core::lasting_part(first->text), {error + ";", error + ".;", error + " ("}) &&
        first->status.value_or(last.status) == last.status) {
        return {};
    }
    return {{.message = {concat({"round ", std::to_string(first->round.value_or(1)), " had another failure"}),
                         first->text.substr(0, first->text.rfind("; restart "))}}};
}

ReportLines account_report(const wire::JobOver& over) {
    ReportLines report;
    if (over.account && over.account->rounds > 1) {
        for (const std::string& line : account_lines(*over.account)) {
            report.push_back(report.empty() ? ReportLine{.message = {"the job " + line}}
                                            : ReportLine{Depth::kDetail, {line}});
        }
    }
    return report;
}

ReportLines cost_report(const wire::JobOver& over, const std::vector<wire::Finding>& findings) {
    ReportLines report;
    if (over.account) {
        for (const std::string& line : cost_lines(findings, over.account->total)) {
            report.push_back({.message = {line}});
        }
    }
    return report;
}

ReportLines failure_report(const wire::JobOver& over, int reported, os::WallTime now, std::string_view served_store,
                           const ReportLines& on_history, const LocalProgram& local) {
    ReportLines report;
    if (has_failed_by_worker(over) && over.restart_count > 0 && over.account) {
        report.push_back({.message = {"round " + std::to_string(over.account->rounds) +
                                      " failed, and no restart is left (--max-restarts)"}});
    }
    if (!over.deaths.empty()) {
        add_first_cause(report, over.deaths[0], now, served_store, local);
        add_further_failures(report, over.deaths, now);
        if (!over.traces.empty()) {
            std::vector<std::string> lines;
            for (const wire::Trace& trace : over.traces) {
                std::ranges::move(lines_of(core::describe(trace)), std::back_inserter(lines));
            }
            add_block(report, "what the ranks were doing:", lines);
        }
        add_own_dumps(report, over);
    }
    std::ranges::move(account_report(over), std::back_inserter(report));
    std::ranges::copy(on_history, std::back_inserter(report));
    report.push_back(verdict(over, reported));
    return report;
}

std::string result_json(const wire::JobOver& over, os::WallTime now, const wire::JobStatus& past, bool by_coordinator,
                        const std::vector<wire::ResumeNote>& resumes, const std::string& stopped_by,
                        const core::SavedWork& work, const LocalProgram& local) {
    nlohmann::ordered_json result{{"time", os::iso_time(now)},
                                  {"exit_code", over.exit_code},
                                  {"origin", origin_name(over.origin)},
                                  {"coordinator", by_coordinator},
                                  {"why", over.why},
                                  {"restart_count", over.restart_count},
                                  {"deaths", nlohmann::ordered_json::array()}};
    for (const Death& death : over.deaths) {
        result["deaths"].push_back(json_of(death, over.deaths.front(), now, past.store, local));
    }
    result["traces"] = nlohmann::ordered_json::array();
    for (const wire::Trace& trace : over.traces) {
        result["traces"].push_back(
            {{"ranks", trace.ranks},
             {"what", trace.ranks.empty() ? core::describe(trace) : trace.text + stack_text(trace.stack)}});
    }
    result["history"] = nlohmann::ordered_json::array();
    for (const wire::JobEvent& happening : past.history) {
        result["history"].push_back(json_of(happening));
    }
    result["resumes"] = nlohmann::ordered_json::array();
    for (const wire::ResumeNote& resume : resumes) {
        result["resumes"].push_back(json_of(resume));
    }
    result["findings"] = nlohmann::ordered_json::parse(wire::findings_json(past.findings), nullptr, false);
    if (std::ranges::any_of(past.findings,
                            [](const auto& one) { return one.holds && one.kind == wire::FindingKind::kNotFinite; })) {
        result["weights_finite"] = false;
    }
    if (over.account) {
        result["began"] = os::iso_time(now - std::chrono::duration_cast<os::WallTime::duration>(over.account->total));
        result["account"] = nlohmann::ordered_json::parse(wire::account_json(*over.account), nullptr, false);
    }
    if (!stopped_by.empty()) {
        result["stopped_by"] = stopped_by;
    }
    add_saved_work(result, work, past);
    result["format"] = 1;
    result["release"] = DDLAUNCH_VERSION;
    return result.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
}

}  // namespace ddl::run
