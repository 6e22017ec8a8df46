#include "commands/ended_jobs.hpp"

#include <sys/prctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <csignal>

#include "base/slurm_queue.hpp"
#include "base/text.hpp"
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
    // The components of a heterogeneous job have consecutive numbers, and a step across them has the first.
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

std::string recorded_outcome(JobRecord& job) {
    if (job["exit_code"].empty()) {
        return "started, and has no result";
    }
    if (job["exit_code"] == "0") {
        return "finished with exit code 0";
    }
    if (!is_end_of_whole_job(job)) {
        return "ended there with exit code " + job["exit_code"];
    }
    return (job["stopped_by"].empty() ? "failed with exit code " : "was stopped with exit code ") + job["exit_code"];
}

std::string launch_summary(JobRecord& job) {
    std::string time = job["time"].substr(0, job["time"].find('.'));
    std::ranges::replace(time, 'T', ' ');
    const std::string& slurm = job["slurm_task"].empty() ? job["slurm_step"] : job["slurm_task"];
    const std::string in_slurm = slurm.empty() || slurm == job["job_id"] ? "" : ", Slurm " + slurm;
    return run::filled("{}  job {} ({} on {}{}) {}",
                       {time, job["job_id"], job["program"], job["node"], in_slurm, recorded_outcome(job)});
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

// A later write may have succeeded.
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
    std::string text = is_end_of_whole_job(job) ? "" : "other nodes may have gone on; if not, ";
    if (job["stopped_by"].empty()) {
        text += "fix the cause, which the job's stderr has in full, and ";
    } else if (has_lost_steps_to_write_error(job)) {
        text += "see that snapshots can be written, and ";
    }
    text += job["slurm_step"].empty() ? "run the same command again" : "submit it again unless Slurm has requeued it";
    const bool may_resume = !job["disk_step"].empty() || !job["share_step"].empty();
    if (may_resume) {
        text += "; to go on from the newest snapshot, give no --resume, or --resume=latest if the program has changed";
    }
    return text;
}

std::string launch_details(JobRecord& job) {
    std::string text = "The last launch on record:\n  " + run::plain_text(launch_summary(job)) + "\n";
    const auto add = [&text](const char* label, const std::string& value) {
        text += value.empty() ? "" : run::filled("  {}{}\n", {label, run::plain_text(value)});
    };
    add("why        ", job["why"]);
    add("restarts   ", job["restart_count"]);
    add("last step  ", job["last_step"]);
    add("snapshot   ", job["snapshot_directory"].empty() ? "" : recorded_snapshot(job));
    add("warning    ", has_lost_steps_to_write_error(job) ? job["last_write_error"] : "");
    add("warning    the training differed after its resume from step ", job["differed_step"]);
    add("log        ", job["log_file"]);
    add("directory  ", job["directory"]);
    add("next       ", job["exit_code"] == "0" ? "" : how_to_go_on(job));
    return text;
}

}  // namespace

std::string ended_jobs_text(const plan::AskJob& command, const std::vector<std::string>& texts) {
    constexpr int kMaxListed = 10;
    const bool is_named = !command.job.empty() || !command.job_id.empty();
    bool has_damaged = false;
    std::string details;
    std::string list;
    int others = 0;
    for (const std::string& text : texts) {
        JobRecord job = run::parse_job_record(text);
        if (job.empty()) {
            has_damaged = true;
            continue;
        }
        const bool fits = (command.job.empty() || command.job == job["job_id"] || has_slurm_id(job, command.job)) &&
                          (command.job_id.empty() || command.job_id == job["job_id"]);
        if (fits && is_named && details.empty()) {
            details = launch_details(job);
            details += has_damaged ? "A later record is unreadable, and may belong to this job.\n" : "";
        } else if (fits && ++others <= kMaxListed) {
            list += run::filled("  {}\n", {run::plain_text(launch_summary(job))});
        }
    }
    list += others > kMaxListed ? run::filled("  and {} more\n", {others - kMaxListed}) : "";
    const char* const heading = is_named ? "Other launches:\n" : "Recent jobs (ddlaunch status ID shows one):\n";
    return details + (list.empty() ? "" : heading + list);
}

Result<std::string> ask_ended_jobs(const plan::AskJob& command, const std::vector<std::string>& environment) {
    const std::string folder = run::record_folder(environment);
    net::Loop loop;
    run::Children children(loop);
    const Result<run::Helper> reader = children.fork("ddl-record", [&command, &folder](const os::Fd& socket) {
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        static_cast<void>(os::send_whole(socket.get(), ended_jobs_text(command, run::load_job_records(folder))));
    });
    if (!reader || !reader->process->wait_or_abandon(std::chrono::seconds(2))) {
        return fail("the records of earlier jobs in " + folder + " could not be read in time");
    }
    std::string text(65536, '\0');
    const ssize_t size = ::recv(reader->socket.get(), text.data(), text.size(), MSG_DONTWAIT);
    return size < 0 ? "" : text.substr(0, static_cast<std::size_t>(size));
}

}  // namespace ddl::commands
