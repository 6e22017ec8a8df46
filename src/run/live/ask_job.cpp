// `ddlaunch status`, `stop`, `drain` and `resize`.
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/text.hpp"
#include "plan/rendezvous/token.hpp"
#include "run/commands/subcommands.hpp"
#include "run/live/job_client.hpp"
#include "run/views/status_table.hpp"

namespace ddl::run {
namespace {

int not_done(const plan::AskJob& wish, const std::string& why) {
    static_cast<void>(complain({wish.verb + ": " + printable(why)}));
    return 1;
}

wire::LiveWord request_of(const plan::AskJob& wish, const plan::HostFacts& host, const std::string& token) {
    using Kind = wire::LiveWord::Kind;
    const Kind kind = wish.verb == "stop"     ? Kind::kStop
                      : wish.verb == "drain"  ? Kind::kDrain
                      : wish.verb == "resize" ? Kind::kResize
                      : wish.stacks           ? Kind::kStacks
                                              : Kind::kStatus;
    const User user = host.user();
    return {kind, 1, wish.node, wish.nodes, wish.job_id, user_text(user) + " on " + host.host_name, token, {}, user};
}

std::string status_text(const wire::JobStatus& status, const plan::AskJob& wish, const plan::HostFacts& host) {
    if (wish.json) {
        return wire::status_json(status) + "\n";
    }
    winsize size{};
    const bool terminal =
        ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && plan::lookup(host.environment, "TERM").value != "dumb";
    const TableStyle style{.colour = terminal && plan::lookup(host.environment, "NO_COLOR").value.empty(),
                           .width = size.ws_col,
                           .height = wish.watch && !wish.stacks && size.ws_row > 2 ? size.ws_row - 2U : 0U};
    const std::string table = (terminal && wish.watch ? "\x1b[H\x1b[J" : "") + status_table(status, style);
    bool unseen = false;
    for (const wire::NodeStatus& node : status.nodes) {
        for (const wire::RankStatus& rank : node.ranks) {
            unseen = unseen || !rank.stdout_seen;
        }
    }
    return table + (unseen ? "Only stderr counts as output: stdout needs -t, -r or --hang-timeout.\n" : "");
}

int watch_job(const JobAddress& job, const wire::LiveWord& request, const plan::AskJob& wish,
              const plan::HostFacts& host) {
    bool silent = false;
    for (bool seen = false;; seen = true, ::sleep(2)) {
        const JobAnswer answer = ask_job(job, request);
        if (answer) {
            if (print((seen && !wish.json ? "\n" : "") + status_text(answer->status, wish, host)) != 0) {
                return 1;
            }
        } else if (!seen) {
            return not_done(wish, answer.error().message);
        } else if (!answer.error().may_be_there) {
            not_done(wish, "the job has ended, or " + answer.error().message);
            return 0;
        } else if (!silent) {
            not_done(wish, answer.error().message + "; still watching");
        }
        silent = !answer;
    }
}

}  // namespace

int perform(const plan::AskJob& wish, const plan::HostFacts& host) {
    const auto token =
        plan::find_token_or_standard(wish.token_file.empty() ? std::nullopt : std::optional(wish.token_file), host);
    if (!token) {
        return complain(token.error());
    }
    const wire::LiveWord request = request_of(wish, host, token->text);
    const bool root_lists = host.user_id == 0 && !request.steers() && !wish.watch && !wish.stacks;
    Result<std::vector<JobAddress>> jobs = find_jobs(wish.job, wish.job_id, root_lists);
    if (!jobs) {
        return not_done(wish, jobs.error().message);
    }
    for (JobAddress& job : *jobs) {
        job.may_lack_token = token->is_standard;
    }
    if (jobs->size() > 1 && (request.steers() || wish.watch)) {
        std::vector<std::string> names;
        for (const JobAddress& job : *jobs) {
            names.push_back(job.name);
        }
        return not_done(wish, "several jobs run here; give the id or the endpoint of one: " + join(names, ", "));
    }
    if (wish.watch) {
        return watch_job(jobs->front(), request, wish, host);
    }
    int exit_code = 0;
    for (const JobAddress& job : *jobs) {
        if (const JobAnswer answer = ask_job(job, request); !answer) {
            exit_code = not_done(wish, answer.error().message);
        } else if (request.steers()) {
            exit_code |= print(printable(answer->text) + "\n");
        } else {
            std::string heading = &job == &jobs->front() ? "" : "\n";
            heading += job.other_user.empty() ? "" : "A job of " + job.other_user + ":\n";
            exit_code |= print((wish.json ? "" : heading) + status_text(answer->status, wish, host));
        }
    }
    return exit_code;
}

}  // namespace ddl::run
