#include "commands/ended_jobs.hpp"

#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <span>

#include "base/slurm_queue.hpp"
#include "base/text.hpp"
#include "os/terminal.hpp"
#include "os/unix_socket.hpp"
#include "plan/shell_words.hpp"
#include "run/children/children.hpp"
#include "run/ended/job_record.hpp"
#include "run/ended/record_folder.hpp"
#include "run/views/view_text.hpp"

namespace ddl::commands {
namespace {

using run::JobRecord;

bool has_slurm_id(JobRecord& job, const std::string& name) {
    const std::optional<SlurmJobId> asked = parse_slurm_job_id(name);
    const std::optional<SlurmJobId> own = parse_slurm_job_id(job["slurm_step"]);
    if (!asked || !own || (!asked->step.empty() && asked->step != own->step)) {
        return false;
    }
    // Slurm names a component of a heterogeneous job JOB+OFFSET, and gives it the job number JOB plus OFFSET. A step
    // that spans several components has the number JOB, so both numbers match.
    if (const std::vector<std::string_view> parts = split(asked->job, '+'); parts.size() == 2) {
        const std::int64_t number = parse_integer(parts[0]).value_or(0) + parse_integer(parts[1]).value_or(0);
        return own->job == parts[0] || own->job == std::to_string(number);
    }
    const bool is_of_array = asked->step.empty() && job["slurm_task"].starts_with(asked->job + "_");
    return asked->job == own->job || asked->job == job["slurm_task"] || is_of_array;
}

bool is_end_of_whole_job(JobRecord& job) {
    return job["coordinator"] == "true" || job["max_nodes"] == "1";
}

// A program may also answer Slurm's advance signal with the exit code 0.
bool has_finished(JobRecord& job) {
    return job["exit_code"] == "0" && job["stopped_by"].empty();
}

std::string recorded_outcome(JobRecord& job) {
    if (job["exit_code"].empty()) {
        return "started, and has no result";
    }
    if (has_finished(job)) {
        return "finished with exit code 0";
    }
    if (!is_end_of_whole_job(job)) {
        return "ended on " + job["node"] + " with exit code " + job["exit_code"];
    }
    return (job["stopped_by"].empty() ? "failed with exit code " : "was stopped with exit code ") + job["exit_code"];
}

std::string recorded_time(JobRecord& job) {
    std::string time = job["time"].substr(0, job["time"].find('.'));
    std::ranges::replace(time, 'T', ' ');
    return time;
}

std::string recorded_program(JobRecord& job) {
    const std::string& slurm = job["slurm_task"].empty() ? job["slurm_step"] : job["slurm_task"];
    const std::string in_slurm = slurm.empty() || slurm == job["job_id"] ? "" : ", Slurm " + slurm;
    return run::filled("{} on {}{}", {job["program"], job["node"], in_slurm});
}

// Returns one line of output that consists of `label` and `text`. On a terminal, a long text is wrapped, and its
// further lines are indented by the width of the label.
std::string labelled_row(const std::string& label, const std::string& text, TerminalStyle style,
                         std::string_view colour = {}) {
    const std::string row = label + painted(colour, run::plain_text(text), style);
    return (style.columns == 0 ? row : wrap_words(row, style.columns, label.size())) + "\n";
}

std::string recorded_snapshot(JobRecord& job) {
    std::string text = job["disk_step"].empty() ? "none is known to be" : "step " + job["disk_step"] + " is";
    text += " on disk";
    if (parse_integer(job["share_step"]) > parse_integer(job["disk_step"])) {
        text = run::filled("step {} is on disk if the other nodes wrote their shares too; otherwise {}",
                           {job["share_step"], text});
    }
    return text + "; see ddlaunch snapshots list " + plan::shell_word(job["snapshot_directory"]);
}

// Whether a failed snapshot write has left the job's last steps unsaved. A recorded write error alone does not prove
// that, because a later write may have succeeded.
bool has_lost_steps_to_write_error(JobRecord& job) {
    const bool is_saved =
        !job["disk_step"].empty() && parse_integer(job["disk_step"]) >= parse_integer(job["last_step"]);
    return !is_saved && !job["last_write_error"].empty();
}

std::string how_to_go_on(JobRecord& job) {
    if (job["exit_code"].empty()) {
        return "unless it still runs on " + job["node"] +
               " or another node, it was killed or could not write its result; then launch it again";
    }
    std::string text =
        is_end_of_whole_job(job) ? "" : "this node cannot tell if the other nodes have ended too; if they have, ";
    if (job["stopped_by"].empty() || !job["error"].empty() || !job["place"].empty()) {
        text += "fix the cause (see the job's stderr), and ";
    } else if (job["hung"] == "true") {
        text += "fix the cause of the hang or pass --hang-timeout=auto, and ";
    } else if (has_lost_steps_to_write_error(job)) {
        text += "see that snapshots can be written, and ";
    }
    text += job["slurm_step"].empty() ? "run the same command again" : "submit it again unless Slurm has requeued it";
    const bool may_resume = !job["disk_step"].empty() || !job["share_step"].empty();
    if (may_resume) {
        text +=
            ". By default, it continues from the newest snapshot; a changed program does so only with --resume=latest";
    }
    return text;
}

std::string launch_details(JobRecord& job, TerminalStyle style) {
    constexpr std::string_view kBold = "1";
    constexpr std::string_view kBoldRed = "1;31";
    std::string text = labelled_row("", run::filled("job {} {}", {job["job_id"], recorded_outcome(job)}), style, kBold);
    const auto add = [&text, style](const char* label, const std::string& value, std::string_view colour = {}) {
        text += value.empty() ? "" : labelled_row(run::filled("  {}", {label}), value, style, colour);
    };
    add("error      ", job["error"], kBoldRed);
    add("place      ", job["place"]);
    add("core dump  ", job["core_dump"]);
    add("stalled    ", job["stall"], job["hung"] == "true" ? kBoldRed : "");
    add("where      ", job["stall_place"]);
    add("why        ", job["why"]);
    add("program    ", recorded_program(job));
    add(job["exit_code"].empty() ? "started    " : "ended      ", recorded_time(job));
    add("restarts   ", job["restart_count"] == "0" ? "" : job["restart_count"]);
    add("last step  ", job["last_step"]);
    add("snapshot   ", job["snapshot_directory"].empty() ? "" : recorded_snapshot(job));
    add("warning    ", has_lost_steps_to_write_error(job) ? job["last_write_error"] : "");
    if (!job["differed_step"].empty()) {
        add("warning    ", "the training differed after its resume from step " + job["differed_step"]);
    }
    for (const std::string_view kind : wire::kFindingKindNames) {
        add("finding    ", job["finding_" + std::string(kind)], kBoldRed);
    }
    add("log        ", job["log_file"]);
    add("directory  ", job["directory"]);
    add("next       ", has_finished(job) ? "" : how_to_go_on(job));
    return text;
}

std::string launch_list(std::span<JobRecord> jobs, std::size_t most, TerminalStyle style) {
    std::string list;
    for (JobRecord& job : jobs.first(std::min(most, jobs.size()))) {
        const std::string minute = recorded_time(job).substr(0, std::string_view("2026-01-31 23:59").size());
        const char* const hang = job["hung"] == "true" ? " after a hang" : "";
        list += labelled_row(
            "  " + run::plain_text(minute) + "  ",
            run::filled("{} ({}) {}{}", {job["job_id"], recorded_program(job), recorded_outcome(job), hang}), style);
    }
    return list + (jobs.size() > most ? run::filled("  and {} more\n", {jobs.size() - most}) : "");
}

}  // namespace

bool is_start_of_id(const std::string& word, const std::string& id) {
    // Slurm ids never match by prefix, because job 1234 is unrelated to job 12345.
    return word.size() >= 4 && id.starts_with(word) && !parse_slurm_job_id(id);
}

EndedJobs describe_ended_jobs(const plan::AskJob& command, const std::vector<std::string>& texts, TerminalStyle style) {
    constexpr std::size_t kMaxCandidates = 20;
    // At most this many earlier launches are listed, so that the details of the latest launch stay visible in a
    // terminal with 24 rows.
    constexpr std::size_t kMaxEarlier = 5;
    std::vector<JobRecord> named;
    std::vector<JobRecord> begun;
    bool has_damaged = false;
    bool is_host = command.job == "localhost";
    for (const std::string& text : texts) {
        JobRecord job = run::parse_job_record(text);
        has_damaged = has_damaged || (job.empty() && named.empty() && begun.empty());
        if (job.empty() || (!command.job_id.empty() && command.job_id != job["job_id"])) {
            continue;
        }
        is_host = is_host || command.job == job["node"] || command.job == first_label(job["node"]);
        if (command.job.empty() || command.job == job["job_id"] || has_slurm_id(job, command.job)) {
            named.push_back(std::move(job));
        } else if (is_start_of_id(command.job, job["job_id"])) {
            begun.push_back(std::move(job));
        }
    }
    const std::span<JobRecord> jobs = named.empty() ? begun : named;
    if (jobs.empty()) {
        return {};
    }
    using Word = EndedJobs::Word;
    const Word word = is_host ? Word::kOther : named.empty() ? Word::kStartOfId : Word::kId;
    if (named.empty() &&
        std::ranges::any_of(jobs, [&jobs](JobRecord& job) { return job["job_id"] != jobs[0]["job_id"]; })) {
        return {
            word,
            labelled_row("", "Several ids begin with " + command.job + "; give more of the one that you mean:", style) +
                launch_list(jobs, kMaxCandidates, style)};
    }
    std::string text = launch_details(jobs.front(), style);
    text += has_damaged ? "A later record is unreadable, and may belong to this job.\n" : "";
    if (jobs.size() > 1) {
        const bool is_named = !command.job.empty() || !command.job_id.empty();
        text += is_named ? "\nOther launches:\n" : "\nEarlier jobs (ddlaunch status ID shows one):\n";
        text += launch_list(jobs.subspan(1), kMaxEarlier, style);
    }
    return {word, text};
}

Result<EndedJobs> ask_ended_jobs(const plan::AskJob& command, const std::vector<std::string>& environment) {
    const TerminalStyle style = os::style_of(STDERR_FILENO);
    const std::string folder = run::record_folder(environment);
    net::Loop loop;
    run::Children children(loop);
    const Result<run::Helper> reader = children.fork("ddl-record", [&command, &folder, style](const os::Fd& socket) {
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        const EndedJobs ended = describe_ended_jobs(command, run::load_job_records(folder), style);
        static_cast<void>(os::send_whole(socket.get(), static_cast<char>(ended.word) + ended.text));
    });
    if (!reader || !reader->process->wait_or_abandon(std::chrono::seconds(2))) {
        return fail("the records of earlier jobs in " + folder + " could not be read in time");
    }
    std::string text(65536, '\0');
    const ssize_t size = ::recv(reader->socket.get(), text.data(), text.size(), MSG_DONTWAIT);
    return size < 1
               ? EndedJobs{}
               : EndedJobs{static_cast<EndedJobs::Word>(text[0]), text.substr(1, static_cast<std::size_t>(size) - 1)};
}

}  // namespace ddl::commands
