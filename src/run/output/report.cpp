#include "run/output/report.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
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

constexpr std::string_view kMargin = "ddlaunch:   ";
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

std::string what_happened(const Death& death) {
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
            return death.told_to_end ? std::string(core::what_the_absent_rank_did(death))
                                     : "made no progress and was stopped by ddlaunch";
    }
    return "ended";
}

bool mentions(const Death& death, std::string_view text) {
    const auto has = [text](const std::string& line) {
        return line.find(text) != std::string::npos;
    };
    return has(death.message) || std::any_of(death.stderr_tail.begin(), death.stderr_tail.end(), has);
}

std::string hint_for_signal(int number, bool said_why) {
    switch (number) {
        case SIGKILL:
            return "ddlaunch did not send this SIGKILL; the usual cause is running out of memory (dmesg | grep -i "
                   "oom, memory.events of the cgroup); otherwise a user or the scheduler sent it";
        case SIGABRT:
            return "the program aborted (failed assertion, uncaught C++ exception, a watchdog of its "
                   "communication library)" +
                   std::string(said_why ? "; the reason is in the lines above" : "");
        case SIGSEGV:
            return "invalid memory access, or a stack overflow; run with ulimit -c unlimited for a core dump";
        case SIGBUS:
            return "most often /dev/shm or a disk under a mapped file is full (df -h /dev/shm; containers: --shm-size)";
        case SIGFPE:
            return "arithmetic error, most often an integer division by zero";
        case SIGILL:
            return "the program uses instructions that this CPU lacks; build it for this machine";
        case SIGUSR1:
        case SIGUSR2:
        case SIGXCPU:
            return "the process that got this signal had no handler for it; if that was a wrapper script, start the "
                   "program in it with exec";
        case SIGTERM:
        case SIGINT:
        case SIGHUP:
            return "ddlaunch did not send this signal; it came from the program itself or from outside the job";
        default:
            return "";
    }
}

std::string hint_for_start(int error) {
    switch (error) {
        case ENOENT:
            return "check the path on every node; names without a slash are looked up in PATH";
        case EACCES:
            return "check the permissions: run chmod +x FILE, and make sure that its file system is not mounted noexec";
        case EAGAIN:
            return "too many processes or threads (ulimit -u, pids.max of the cgroup)";
        case EMFILE:
        case ENFILE:
            return "too many open files (ulimit -n)";
        case ENOMEM:
            return "the node has no memory left for another process";
        default:
            return "";
    }
}

// gRPC, which JAX uses, gives no reason. PyTorch's wording depends on its version.
bool is_about_taken_port(std::string_view line) {
    constexpr std::array kPhrases{"Failed to add port to server", "ddress already in use", "EADDRINUSE"};
    return std::ranges::any_of(kPhrases, [line](const char* phrase) { return line.find(phrase) != line.npos; });
}

bool has_number(std::string_view line, std::string_view number) {
    constexpr std::string_view kDigits = "0123456789";
    for (std::size_t at = line.find_first_of(kDigits); at != line.npos; at = line.find_first_of(kDigits)) {
        line.remove_prefix(at);
        const std::string_view digits = line.substr(0, line.find_first_not_of(kDigits));
        if (digits == number) {
            return true;
        }
        line.remove_prefix(digits.size());
    }
    return false;
}

// A bare strerror() names no port. It counts only as the last line of rank 0, which is the rank that would listen.
std::string hint_for_taken_port(const Death& death, std::string_view served_store) {
    if (served_store.empty()) {
        return "";
    }
    const std::string port(served_store.substr(served_store.rfind(':') + 1));
    const std::string advice = "MASTER_PORT (" + port +
                               "), where ddlaunch serves the workers' store; --worker-store=worker leaves that port "
                               "to rank 0";
    const auto names_port = [&port](std::string_view line) {
        return is_about_taken_port(line) && has_number(line, port);
    };
    if (std::ranges::any_of(death.stderr_tail, names_port) ||
        std::ranges::any_of(split(death.message, '\n'), names_port)) {
        return "it tried to listen on " + advice;
    }
    const bool is_bare =
        death.rank == 0 && !death.stderr_tail.empty() && death.stderr_tail.back().ends_with("Address already in use");
    return is_bare ? "it may have tried to listen on " + advice : "";
}

std::string hint_for(const Death& death, std::string_view served_store) {
    if (!death.hardware.empty()) {
        return "hardware fault on " + death.node + ": " + death.hardware;
    }
    if (death.kind == DeathKind::kNodeLost) {
        return death.status == 0
                   ? "check ddlaunch's output on that node, and the node's power, network and memory"
                   : "--node-check or exclude_this_node() found this node faulty; repair it before the next job";
    }
    if (death.kind == DeathKind::kStartFailed) {
        return hint_for_start(death.status);
    }
    if (death.memory_ran_out) {
        return "before that, the kernel killed a process on this node because the memory ran out: possibly one that "
               "this worker had started (a data loader), or another worker";
    }
    if (std::string hint = hint_for_taken_port(death, served_store); !hint.empty()) {
        return hint;
    }
    if (mentions(death, "MemoryError") || mentions(death, "std::bad_alloc") ||
        mentions(death, "Cannot allocate memory")) {
        return "it ran out of memory (limits: ulimit -v, memory.max of the cgroup)";
    }
    if (mentions(death, "BdbQuit") || mentions(death, "EOFError: EOF when reading a line")) {
        return "its standard input was empty; all ranks share piped input, and only rank 0 of a one-node job reads the "
               "terminal; --stdin all lets every rank read it, and --stdin " +
               std::to_string(death.rank) + " this rank only";
    }
    const core::Words words = core::last_words(death).kind;
    if (mentions(death, "connectFullMesh") && (mentions(death, "[127.") || mentions(death, "[::1]"))) {
        return "Gloo offered its peers a loopback address, which it does where a host's name resolves to one "
               "(/etc/hosts); on several nodes, set GLOO_SOCKET_IFNAME to the interface that leads to the others";
    }
    if (death.told_to_end) {
        return death.kind == DeathKind::kHung && death.ran_on
                   ? "it may have failed, and left its process group to tidy up; look for an error in its output"
                   : "";
    }
    if (words == core::Words::kPeerMemory) {
        return "no other rank failed, so suspect the program's own access to another GPU's memory, or the NVLink";
    }
    if (words == core::Words::kPeerLost || words == core::Words::kTimedOut) {
        return words == core::Words::kPeerLost
                   ? "this rank lost its connection to another, but no other rank failed: one may have "
                     "ended too early, with code 0"
                   : "this rank timed out while it waited for another rank";
    }
    // Shells and wrappers report the signal of the program inside in their exit code.
    const bool of_a_child = death.kind == DeathKind::kExited && death.status > 128 && death.status < 128 + 32;
    const std::string hint = death.kind == DeathKind::kSignalled
                                 ? hint_for_signal(death.status, !death.stderr_tail.empty())
                             : of_a_child ? hint_for_signal(death.status - 128, !death.stderr_tail.empty())
                                          : "";
    if (of_a_child && !hint.empty()) {
        return "code " + std::to_string(death.status) + " stands for " + signal_name(death.status - 128) + ": " + hint;
    }
    return hint;
}

// Of a rank that did not fail first: what it says leads nowhere.
std::string hint_for_later(const Death& death, const Death& first, std::string_view served_store) {
    const core::Words words = core::last_words(death).kind;
    const bool survivor = words == core::Words::kPeerLost || words == core::Words::kTimedOut;
    const bool aborted = (death.kind == DeathKind::kSignalled && death.status == SIGABRT) ||
                         (death.kind == DeathKind::kExited && death.status == 128 + SIGABRT);
    return survivor || aborted ? "it ended because of an earlier failure: look at " + who(first)
                               : hint_for(death, served_store);
}

void add_block(std::string& report, std::string_view heading, const std::vector<std::string>& lines) {
    report.append(kMargin).append(heading).append("\n");
    for (const std::string& line : lines) {
        report.append(kMargin).append("  ").append(line).append("\n");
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

std::string first_cause(const Death& first, os::WallTime now, std::string_view served_store) {
    std::string report = "ddlaunch: " + os::time_of_day(time_of(first, now)) + " first failure: " + who(first) + " " +
                         what_happened(first);
    const std::vector<std::string> message =
        first.message.empty() ? std::vector<std::string>{} : lines_of(first.message);
    if (message.size() == 1) {
        report += ": " + message[0];
    }
    report += "\n";
    if (message.size() > 1) {
        add_block(report, "its error file says:", message);
    }
    // A traceback in the error file is on stderr as well.
    if (!first.stderr_tail.empty()) {
        const std::string error = core::last_words("", first.stderr_tail).error;
        const bool said = message.size() > 1 && first.message.find(error) != std::string::npos;
        if (!said) {
            add_block(report, "its last lines on stderr:", first.stderr_tail);
        }
    } else if (message.empty() && !core::is_only_stopped(first) &&
               ((first.kind == DeathKind::kExited && first.status != 0) || first.kind == DeathKind::kSignalled)) {
        report.append(kMargin).append("it wrote nothing to stderr\n");
    }
    if (!first.stdout_tail.empty()) {
        add_block(report, "its last lines on stdout:", first.stdout_tail);
    } else if (first.stdout_unseen && core::exited_without_known_error(first)) {
        report.append(kMargin).append("the reason may be in its stdout, which is not captured here (see --tee)\n");
    }
    if (!first.stack.frames.empty()) {
        add_block(report,
                  first.stack.source + (first.stack.thread.empty() ? "" : " (thread " + first.stack.thread + ")") + ":",
                  wire::stack_lines(first.stack.frames));
    } else if (!first.stack.source.empty()) {
        report.append(kMargin).append(first.stack.source).append("\n");
    }
    if (!first.log_file.empty()) {
        report.append(kMargin).append("its stderr: ").append(first.node + ":" + first.log_file).append("\n");
    }
    if (const std::string hint = hint_for(first, served_store); !hint.empty()) {
        report.append(kMargin).append("hint: ").append(hint).append("\n");
    }
    if (first.undecided) {
        report.append(kMargin).append(
            "the evidence does not show which node is at fault, so this counts against none\n");
    }
    return report;
}

std::string after(const Death& first, const Death& later) {
    const double gap = std::max(0.0, seconds(first.age - later.age));
    std::array<char, 32> text{};
    std::snprintf(text.data(), text.size(), "%.3f s later: ", gap);
    return text.data();
}

std::string further_failures(const std::vector<Death>& deaths, os::WallTime now) {
    std::string report;
    for (std::size_t i = 1; i < deaths.size() && i <= kMaxFurther; ++i) {
        report.append(kMargin).append(os::time_of_day(time_of(deaths[i], now))).append(", ");
        report.append(after(deaths[0], deaths[i]));
        report.append(who(deaths[i])).append(" ").append(what_happened(deaths[i])).append("\n");
    }
    if (deaths.size() > kMaxFurther + 1) {
        report.append(kMargin).append("and " + std::to_string(deaths.size() - kMaxFurther - 1) + " more\n");
    }
    return report;
}

// The program may have changed the variable, so only a worker could tell its value.
std::string own_dumps(const wire::JobOver& over) {
    const bool has_dumped = std::ranges::any_of(over.deaths, [](const Death& death) {
        return mentions(death, "FlightRecorderHook: dumping") || mentions(death, "flight recorder dump before") ||
               mentions(death, "dump debug info") || mentions(death, "Watchdog caught collective");
    });
    if (!has_dumped || std::ranges::any_of(over.traces, [](const wire::Trace& trace) { return !trace.dump.empty(); })) {
        return "";
    }
    return std::string(kMargin) +
           "PyTorch dumps its flight recorder to $TORCH_FR_DUMP_TEMP_FILE and the rank's number; "
           "by default ~/.cache/torch/comm_lib_trace_rank_RANK, and before 2.9 /tmp/nccl_trace_rank_RANK\n";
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

nlohmann::ordered_json json_of(const Death& death, const Death& first, os::WallTime now,
                               std::string_view served_store) {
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
            {"hint", &death == &first ? hint_for(death, served_store) : hint_for_later(death, first, served_store)},
            {"error_file", death.error_file},
            {"log_file", death.log_file},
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

std::string verdict(const wire::JobOver& over, int reported) {
    const std::string as = reported == over.exit_code
                               ? ""
                               : ", which ddlaunch returns as " + std::to_string(reported) + " (see --exit-code)";
    const std::string line = "ddlaunch: exit code " + std::to_string(over.exit_code) + as + ": ";
    if (over.origin == wire::ExitOrigin::kSuccess) {
        return line + "every rank exited with code 0\n";
    }
    if (over.origin == wire::ExitOrigin::kWorker && !over.deaths.empty()) {
        const auto with_status = std::find_if(over.deaths.begin(), over.deaths.end(), core::has_own_status);
        const Death& first = with_status == over.deaths.end() ? over.deaths[0] : *with_status;
        if (core::fell_silent(first)) {
            return line + "the job hung\n";
        }
        const bool rank = first.kind != DeathKind::kNodeLost && first.rank >= 0;
        return line + "taken from " + (rank ? rank_on_node(first) : who(first)) + "\n";
    }
    if (core::is_stopped_by_signal(over) && !over.why.empty()) {
        return line + printable(over.why) + "\n";
    }
    return line +
           (over.origin == wire::ExitOrigin::kWorker ? "taken from a worker" : "set by ddlaunch, not by a worker") +
           (over.why.empty() ? "" : "; " + printable(over.why)) + "\n";
}

std::string earliest_failure(const wire::JobOver& over, const std::vector<wire::JobEvent>& history) {
    const auto first = std::ranges::find(history, wire::EventKind::kRestart, &wire::JobEvent::event);
    if (first == history.end() || over.deaths.empty() || (over.account && first->round == over.account->rounds)) {
        return "";
    }
    // A restart's text goes on with the log file or with the decision.
    const Death& last = over.deaths.front();
    const std::string error = core::lasting_part(core::describe_with_error(last));
    if (starts_with_any(core::lasting_part(first->text), {error + ";", error + " ("}) &&
        first->status.value_or(last.status) == last.status) {
        return "";
    }
    const std::string cause = first->text.substr(0, first->text.rfind("; restart "));
    return concat({"ddlaunch: round ", std::to_string(first->round.value_or(1)),
                   " had another failure: ", printable(cause), "\n"});
}

std::string account_report(const wire::JobOver& over) {
    std::string report;
    if (over.account && over.account->rounds > 1) {
        for (const std::string& line : account_lines(*over.account)) {
            report.append(report.empty() ? "ddlaunch: the job " : kMargin).append(line).append("\n");
        }
    }
    return report;
}

std::string failure_report(const wire::JobOver& over, int reported, os::WallTime now, std::string_view served_store,
                           std::string_view on_history) {
    std::string report;
    if (over.origin == wire::ExitOrigin::kWorker && over.restart_count > 0 && over.account) {
        report = "ddlaunch: round " + std::to_string(over.account->rounds) +
                 " failed, and no restart is left (--max-restarts)\n";
    }
    if (!over.deaths.empty()) {
        report += first_cause(over.deaths[0], now, served_store) + further_failures(over.deaths, now);
        if (!over.traces.empty()) {
            std::vector<std::string> lines;
            for (const wire::Trace& trace : over.traces) {
                std::ranges::move(lines_of(core::describe(trace)), std::back_inserter(lines));
            }
            add_block(report, "what the ranks were doing:", lines);
        }
        report += own_dumps(over);
    }
    return report + account_report(over) + std::string(on_history) + verdict(over, reported);
}

std::string result_json(const wire::JobOver& over, os::WallTime now, const wire::JobStatus& past, bool by_coordinator,
                        const std::vector<wire::ResumeNote>& resumes, const std::string& stopped_by,
                        const core::SavedWork& work) {
    nlohmann::ordered_json result{{"time", os::iso_time(now)},
                                  {"exit_code", over.exit_code},
                                  {"origin", origin_name(over.origin)},
                                  {"coordinator", by_coordinator},
                                  {"why", over.why},
                                  {"restart_count", over.restart_count},
                                  {"deaths", nlohmann::ordered_json::array()}};
    for (const Death& death : over.deaths) {
        result["deaths"].push_back(json_of(death, over.deaths.front(), now, past.store));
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
