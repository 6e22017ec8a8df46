// Implements the subcommands that talk to a running job: `ddlaunch status`, `stop`, `restart`, `drain` and `resize`.
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <map>
#include <thread>

#include "base/slurm_queue.hpp"
#include "base/text.hpp"
#include "commands/ended_jobs.hpp"
#include "commands/job_client.hpp"
#include "commands/slurm/relay_step.hpp"
#include "commands/subcommands.hpp"
#include "core/agent/departure.hpp"
#include "core/live/resume_wait.hpp"
#include "os/clock.hpp"
#include "os/terminal.hpp"
#include "plan/rendezvous/token.hpp"
#include "run/views/status_table.hpp"

namespace ddl::commands {
namespace {

int not_done(const plan::AskJob& wish, const std::string& why, std::size_t remedy_bytes = 0) {
    static_cast<void>(complain({.message = wish.verb + ": " + printable(why), .remedy_bytes = remedy_bytes}));
    return 1;
}

// Reports that no running job was found, and returns exit code 1. If `ended` describes matching earlier launches, that
// description is printed instead of the error `why`. The error is printed as well if the user's argument may name a
// Slurm job or a host, or if a job id was given with a flag, since `why` may then be the answer of Slurm or that host.
int not_running(const plan::AskJob& wish, const Result<EndedJobs>& ended, const std::string& why,
                std::size_t remedy_bytes = 0) {
    if (wish.json || !ended || ended->text.empty()) {
        not_done(wish, why, remedy_bytes);
        return ended || wish.json ? 1 : not_done(wish, ended.error().message);
    }
    std::fputs(ended->text.c_str(), stderr);
    if (wish.job.empty()) {
        std::fputs(wish.job_id.empty()
                       ? "\nNo job of yours runs on this machine now. For a remote job, pass HOST:PORT.\n"
                       : "",
                   stderr);
    } else if (ended->word == EndedJobs::Word::kOther || !wish.job_id.empty() ||
               (ended->word == EndedJobs::Word::kId && parse_slurm_job_id(wish.job))) {
        not_done(wish, why);
    }
    return 1;
}

std::string names_of(const std::vector<JobAddress>& jobs) {
    std::vector<std::string> names;
    for (const JobAddress& job : jobs) {
        names.push_back(job.name);
    }
    return join(names, ", ");
}

// Resolves an argument of `ddlaunch status` that is not the full id of a running job. The argument is tried, in this
// order, as the id of a recorded earlier launch, a prefix of a running job's id, a prefix of a recorded id, and a host
// name. `as_host` is the result for the last case. Commands that change a job, such as `stop`, accept no prefix.
Result<std::vector<JobAddress>> find_by_start(const plan::AskJob& wish, bool of_all_users, Result<EndedJobs>& ended,
                                              Result<std::vector<JobAddress>> as_host) {
    const EndedJobs::Word word = ended ? ended->word : EndedJobs::Word::kOther;
    const bool is_known_host = word == EndedJobs::Word::kOther && ended && !ended->text.empty();
    std::map<std::string, JobAddress> by_id;
    if (word != EndedJobs::Word::kId && !is_known_host) {
        for (const FoundAgent& agent : local_agents(of_all_users)) {
            if (is_start_of_id(wish.job, agent.job_id)) {
                by_id.emplace(agent.job_id, agent.address);
            }
        }
    }
    if (by_id.empty()) {
        // The start of a name that the user chose as an id may also be a host. If that host has no job, the record is
        // shown.
        const bool is_drawn_id = wish.job.find_first_not_of("0123456789abcdef") == std::string::npos;
        const bool may_be_host =
            word == EndedJobs::Word::kOther || (word == EndedJobs::Word::kStartOfId && !is_drawn_id);
        return may_be_host || !as_host ? as_host : fail("no job with the id " + wish.job + " runs here");
    }
    std::vector<JobAddress> jobs;
    for (const auto& [id, address] : by_id) {
        jobs.push_back(address);
    }
    if (jobs.size() == 1) {
        return jobs;
    }
    ended = EndedJobs{};
    return fail("the ids of several running jobs begin with " + wish.job + ": " + names_of(jobs));
}

control::Request request_of(const plan::AskJob& wish, const plan::HostFacts& host) {
    control::Command command = control::GetStatus{wish.sample.value_or(Duration::zero()), wish.stacks || wish.sample};
    if (wish.verb == "stop") {
        command = control::StopJob{};
    } else if (wish.verb == "restart") {
        command = control::RestartJob{};
    } else if (wish.verb == "drain") {
        command = control::DrainNode{wish.node};
    } else if (wish.verb == "resize") {
        command = control::ResizeJob{wish.nodes};
    }
    return {command, user_text(host.user()) + " on " + host.host_name, wish.job_id};
}

std::string status_text(const wire::JobStatus& status, const plan::AskJob& wish) {
    if (wish.json) {
        return wire::status_json(status) + "\n";
    }
    winsize size{};
    ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size);
    const TerminalStyle terminal = os::style_of(STDOUT_FILENO);
    const run::TableStyle style{.colour = terminal.has_colour,
                                .width = terminal.columns,
                                .height = wish.watch && !wish.stacks && size.ws_row > 2 ? size.ws_row - 2U : 0U,
                                .places = wish.stacks};
    std::string table = (terminal.columns > 0 && wish.watch ? "\x1b[H\x1b[J" : "") + run::status_table(status, style);
    if (wish.sample && status.diagnosis.text.empty()) {
        table += "\nNo verdict: it needs the stacks of at least two ranks that ran during the whole sample.\n";
    }
    return table;
}

bool is_measuring(const wire::JobStatus& status) {
    return std::ranges::any_of(status.nodes, [](const wire::NodeStatus& node) {
        return std::ranges::any_of(node.ranks, [](const auto& rank) { return rank.usage && rank.usage->measuring; });
    });
}

// Sends `request` to the job and returns the answer. A status may need a measurement (resource usage or stack samples),
// and an agent never delays its answer for that. So a first request starts the measurement, and this function waits and
// asks again for the result.
JobAnswer ask_and_measure(const JobAddress& job, const control::Request& request, const plan::AskJob& wish) {
    if (request.steers()) {
        return ask_job(job, request);
    }
    control::Request start = request;
    std::get<control::GetStatus>(start.command).stacks = false;
    const Instant until = os::now() + std::chrono::seconds(2);
    JobAnswer answer = ask_job(job, start);
    if (answer && wish.sample) {
        std::this_thread::sleep_for(*wish.sample);
    }
    while (answer && !wish.sample && is_measuring(std::get<wire::JobStatus>(*answer)) && os::now() < until) {
        std::this_thread::sleep_for(wire::Usage::kMeasuringTime);
        JobAnswer later = ask_job(job, start);
        if (!later) {
            break;
        }
        answer = std::move(later);
    }
    return answer && request.wants_stacks() ? ask_job(job, request) : answer;
}

int watch_job(const JobAddress& job, const control::Request& request, const plan::AskJob& wish,
              const Result<EndedJobs>& ended) {
    bool silent = false;
    for (bool seen = false;; seen = true, ::sleep(2)) {
        const JobAnswer answer = ask_and_measure(job, request, wish);
        if (answer) {
            if (print((seen && !wish.json ? "\n" : "") + status_text(std::get<wire::JobStatus>(*answer), wish)) != 0) {
                return 1;
            }
        } else if (!seen) {
            return not_running(wish, job.endpoints.empty() ? EndedJobs{} : ended, answer.error().message);
        } else if (!answer.error().may_be_there) {
            not_done(wish, "the job has ended, or " + answer.error().message);
            return 0;
        } else if (!silent) {
            not_done(wish, answer.error().message + "; still watching");
        }
        silent = !answer;
    }
}

JobAnswer ask_for(const JobAddress& job, control::Request request, control::Command command) {
    request.command = std::move(command);
    return ask_job(job, request);
}

core::ResumeWait::Outcome await_resume(const JobAddress& job, const control::Request& request,
                                       std::uint64_t old_generation) {
    core::ResumeWait wait(old_generation, os::now());
    for (;;) {
        const JobAnswer resumes = ask_for(job, request, control::GetResumes{old_generation});
        if (!resumes && !resumes.error().may_be_there) {
            return {core::ResumeWait::ExitCode::kUnknown, {"the job has ended, or " + resumes.error().message}};
        }
        if (const auto outcome =
                resumes ? wait.on_resumes(std::get<control::Resumes>(*resumes), os::now()) : wait.on_time(os::now())) {
            (void)ask_for(job, request, control::GetResumes{old_generation, true});
            return *outcome;
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(500));
        if (const JobAnswer status = ask_for(job, request, control::GetStatus{})) {
            wait.on_status(std::get<wire::JobStatus>(*status), os::now());
        }
    }
}

// Returns what went wrong with the drain, or an empty text if the node has left and nothing was lost.
std::string await_drain(const JobAddress& job, const control::Request& request, const control::Done& done) {
    // The margin is for the last snapshot and the workers' exit, which come before the node begins to wait.
    constexpr Duration kLimit = core::kLongestDrain + std::chrono::minutes(10);
    for (const Instant began = os::now(); os::now() < began + kLimit;) {
        const JobAnswer answer = ask_for(job, request, control::GetResumes{done.generation, false, done.drain});
        if (!answer && !answer.error().may_be_there) {
            return "cannot tell whether the node has left: " + answer.error().message;
        }
        if (const auto* const news = answer ? &std::get<control::Resumes>(*answer) : nullptr;
            news != nullptr && (news->drain_outcome || news->exit_code)) {
            (void)ask_for(job, request, control::GetResumes{done.generation, true});
            return news->drain_outcome.value_or(news->exit_code == 0 ? "" : "the agent that was asked has ended first");
        }
        // A short drain is reported promptly, and a long one costs the agent little.
        std::this_thread::sleep_for(
            std::clamp<Duration>((os::now() - began) / 500, std::chrono::milliseconds(20), std::chrono::seconds(1)));
    }
    return "the node has not reported that it has left; see ddlaunch status";
}

// Carries out `restart` and `drain`, which wait for the job to resume.
int steer_and_wait(const JobAddress& job, const control::Request& request, const plan::AskJob& wish) {
    // Send GetResumes first. That request makes the agent stay until we have fetched the result, even if it is the one
    // that leaves, or if the restarted workers finish at once.
    JobAnswer answer = ask_for(job, request, control::GetResumes{});
    answer = answer ? ask_job(job, request) : answer;
    if (!answer) {
        return not_done(wish, answer.error().message);
    }
    const auto& done = std::get<control::Done>(*answer);
    static_cast<void>(print(printable(done.summary) + "\n"));
    if (wish.verb == "drain") {
        const std::string problem = done.drain == 0 ? "" : await_drain(job, request, done);
        return problem.empty() ? 0 : not_done(wish, problem);
    }
    const auto [code, lines] = await_resume(job, request, done.generation);
    for (const std::string& line : lines) {
        static_cast<void>(code == core::ResumeWait::ExitCode::kUnknown ? not_done(wish, line)
                                                                       : print(printable(line) + "\n"));
    }
    return static_cast<int>(code);
}

}  // namespace

int perform(const plan::AskJob& wish, const plan::HostFacts& host) {
    if (plan::lookup(host.environment, kRelayVariable).found) {
        serve_relay(host.environment);
        return 0;
    }
    const control::Request request = request_of(wish, host);
    const bool root_lists = host.user_id == 0 && !request.steers() && !wish.watch && !wish.stacks && !wish.sample;
    Result<std::vector<JobAddress>> jobs = find_jobs(wish, root_lists);
    Result<EndedJobs> ended = EndedJobs{};
    if (wish.verb == "status" &&
        (!jobs || (!jobs->front().endpoints.empty() && wish.job.find(':') == std::string::npos))) {
        ended = ask_ended_jobs(wish, host.environment);
        jobs = wish.job.empty() || !wish.job_id.empty() ? jobs : find_by_start(wish, root_lists, ended, jobs);
    }
    if (!jobs) {
        return not_running(wish, ended, jobs.error().message, jobs.error().remedy_bytes);
    }
    if (!jobs->front().endpoints.empty()) {
        const auto token =
            plan::find_token_or_standard(wish.token_file.empty() ? std::nullopt : std::optional(wish.token_file), host);
        if (!token) {
            return complain(token.error());
        }
        jobs->front().token = token->text;
    }
    if (jobs->size() > 1 && (request.steers() || wish.watch)) {
        return not_done(wish, "several jobs run here; give the id or the endpoint of one: " + names_of(*jobs));
    }
    if (wish.watch) {
        return watch_job(jobs->front(), request, wish, ended);
    }
    if (wish.verb == "restart" || wish.verb == "drain") {
        return steer_and_wait(jobs->front(), request, wish);
    }
    int exit_code = 0;
    for (const JobAddress& job : *jobs) {
        if (const JobAnswer answer = ask_and_measure(job, request, wish); !answer && !job.endpoints.empty()) {
            exit_code = not_running(wish, ended, answer.error().message);
        } else if (!answer) {
            exit_code = not_done(wish, (jobs->size() > 1 ? job.name + ": " : "") + answer.error().message);
        } else if (request.steers()) {
            exit_code |= print(printable(std::get<control::Done>(*answer).summary) + "\n");
        } else {
            std::string heading = &job == &jobs->front() ? "" : "\n";
            heading += job.other_user.empty() ? "" : "A job of " + job.other_user + ":\n";
            exit_code |= print((wish.json ? "" : heading) + status_text(std::get<wire::JobStatus>(*answer), wish));
        }
    }
    return exit_code;
}

}  // namespace ddl::commands
