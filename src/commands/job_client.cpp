#include "commands/job_client.hpp"

#include <dirent.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <memory>
#include <set>
#include <utility>

#include "base/message.hpp"
#include "base/text.hpp"
#include "commands/slurm/slurm_jobs.hpp"
#include "net/agent_sessions.hpp"
#include "net/keys.hpp"
#include "net/timer.hpp"
#include "os/host.hpp"
#include "os/unix_socket.hpp"
#include "plan/flags/grammar.hpp"

namespace ddl::commands {
namespace {

constexpr std::uint16_t kUsualPort = 29400;
constexpr const char* kSilentHere = "the agent on this machine does not answer";

std::chrono::seconds patience_for(const control::Request& request) {
    if (std::holds_alternative<control::StopJob>(request.command)) {
        return control::kWaitForStopConfirmations + std::chrono::seconds(4);
    }
    return std::chrono::seconds(request.wants_stacks() ? 15 : 5);
}

unexpected<NoAnswer> no_answer(std::string message, bool may_be_there) {
    return unexpected<NoAnswer>(NoAnswer{std::move(message), may_be_there});
}

std::expected<os::Fd, NoAnswer> call_agent(const std::string& path, bool of_any_user, std::chrono::seconds patience) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    path.copy(address.sun_path, sizeof address.sun_path - 1);
    os::Fd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const timeval limit{patience.count(), 0};
    ::setsockopt(fd.get(), SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    ::setsockopt(fd.get(), SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    struct stat info {};
    ucred peer{};
    socklen_t size = sizeof peer;
    errno = 0;
    const bool ours = ::lstat(path.c_str(), &info) == 0 && S_ISSOCK(info.st_mode) &&
                      (of_any_user || info.st_uid == ::geteuid()) &&
                      ::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0 &&
                      ::getsockopt(fd.get(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && peer.uid == info.st_uid;
    if (!ours) {
        // connect() times out if the agent is frozen and its listen queue has filled up.
        const bool waited = errno == EAGAIN || errno == EINTR;
        return no_answer(kSilentHere, waited);
    }
    return fd;
}

// Passes one received message to `reader`. Returns true, and sets `answer`, once the reply is complete or turns out to
// be invalid. Returns false if more chunks of the reply must be read.
bool take_answer(control::Reader& reader, const wire::Message& message, JobAnswer& answer) {
    const auto* chunk = std::get_if<wire::ControlChunk>(&message);
    auto reply = reader.take(chunk != nullptr ? *chunk : wire::ControlChunk());
    if (!reply) {
        answer = no_answer("the agent has answered, but " + reply.error().message, false);
    } else if (*reply) {
        answer = std::move((*reply)->body);
    }
    return !reply || reply->has_value();
}

JobAnswer ask_here(const JobAddress& job, const control::Request& request) {
    const std::expected<os::Fd, NoAnswer> agent =
        call_agent(job.socket, !job.other_user.empty(), patience_for(request));
    if (!agent) {
        return unexpected<NoAnswer>(agent.error());
    }
    JobAnswer answer = no_answer(kSilentHere, true);
    const std::string magic(wire::kSessionMagic.begin(), wire::kSessionMagic.end());
    if (!os::send_whole(agent->get(), magic + wire::encode(wire::Message(control::chunks_of({request, 1}).front())))) {
        return answer;
    }
    wire::MessageReader messages;
    control::Reader reader;
    std::array<char, 16384> bytes{};
    for (auto message = messages.next(); message; message = messages.next()) {
        if (*message) {
            if (take_answer(reader, **message, answer)) {
                break;
            }
        } else if (const ssize_t count = ::recv(agent->get(), bytes.data(), bytes.size(), 0); count > 0) {
            messages.feed({bytes.data(), static_cast<std::size_t>(count)});
        } else if (count == 0 || errno != EINTR) {
            break;
        }
    }
    return answer;
}

JobAnswer ask_at(const JobAddress& job, const plan::Endpoint& endpoint, const control::Request& request) {
    if (const Result<void> loaded = net::load_encryption(); !loaded) {
        return no_answer(loaded.error().message, false);
    }
    const auto keys = std::make_shared<net::Keys>();
    keys->token = job.token;
    keys->has_public_key = true;
    const bool may_be_id = job.name.find_first_of(":.,") == std::string::npos;
    const std::string nobody =
        (may_be_id ? "\"" + job.name + "\" is not the id of a job that runs here; if it is a host, " : "") +
        "no job answers at " + host_and_port(endpoint.host, endpoint.port);
    JobAnswer answer = no_answer(nobody, true);
    net::Loop loop;
    control::Reader reader;
    std::unique_ptr<net::AgentLink> link;
    const auto end = [&] {
        link->close_when_sent([] {});
        loop.stop();
    };
    const auto give_up = [&](const std::string& why, bool may_be_there) {
        answer = no_answer(why, may_be_there);
        end();
    };
    net::LinkCallbacks callbacks;
    callbacks.up = [&](const std::string& /*own*/) {
        link->send(control::chunks_of({request, 1}).front());
    };
    callbacks.received = [&](const wire::Message& message) {
        if (const auto* refused = std::get_if<wire::Refused>(&message)) {
            give_up(refused->reason, false);
        } else if (take_answer(reader, message, answer)) {
            end();
        }
    };
    callbacks.down = [&](const std::string& why) {
        give_up(nobody + " (" + why + ")", true);
    };
    callbacks.retrying = [&](const std::string& why, bool nobody_listens) {
        const std::string advice = may_be_id ? "to see this machine's jobs, run `ddlaunch status` alone"
                                             : "if the job has not ended, try it on one of its nodes";
        give_up(nobody + " (" + why + "); " + advice, !nobody_listens);
    };
    callbacks.refused = [&](const std::string& why) {
        give_up(why, false);
    };
    net::Timer limit(loop);
    limit.start(patience_for(request), end);
    link = std::make_unique<net::AgentLink>(loop, std::vector<net::LinkTarget>{{endpoint.host, endpoint.port}},
                                            std::move(callbacks), keys);
    loop.run();
    return answer;
}

bool is_reply_to(const control::Request& request, const control::Body& reply) {
    if (std::holds_alternative<control::GetResumes>(request.command)) {
        return std::holds_alternative<control::Resumes>(reply);
    }
    return request.steers() ? std::holds_alternative<control::Done>(reply)
                            : std::holds_alternative<wire::JobStatus>(reply);
}

std::set<std::string> agent_sockets() {
    const std::string folder = os::scratch_base();
    std::set<std::string> paths;
    const std::unique_ptr<DIR, int (*)(DIR*)> names(::opendir(folder.c_str()), ::closedir);
    while (const dirent* const entry = names ? ::readdir(names.get()) : nullptr) {
        if (const std::string_view name = entry->d_name; name.starts_with("ddlaunch-") && name.ends_with(".sock")) {
            paths.insert(folder + "/" + std::string(name));
        }
    }
    return paths;
}

// Returns "user UID" for the owner of the file, or an empty string if this user owns it. The uid is not converted to a
// name, because a hanging directory service such as LDAP would then block the listing of jobs.
std::string other_owner_of(const std::string& path) {
    struct stat info {};
    return ::lstat(path.c_str(), &info) == 0 && info.st_uid != ::geteuid() ? "user " + std::to_string(info.st_uid) : "";
}

}  // namespace

std::vector<FoundAgent> local_agents(bool of_all_users) {
    const control::Request who{control::Identify{}};
    std::vector<FoundAgent> agents;
    for (const std::string& path : agent_sockets()) {
        const std::string other_user = of_all_users ? other_owner_of(path) : "";
        if (const JobAnswer answer = ask_job({path, {}, "", other_user}, who)) {
            const auto& it = std::get<wire::JobStatus>(*answer);
            const std::string name =
                it.job_id + " (" + it.program + (it.endpoint.empty() ? "" : " at " + it.endpoint) + ")";
            agents.push_back({{path, {}, name, other_user}, it.job_id, it.slurm_step, it.endpoint});
        } else if (answer.error().may_be_there) {
            agents.push_back({.address = {path, {}, "one that does not answer", other_user}, .answers = false});
        }
    }
    return agents;
}

Result<std::vector<JobAddress>> find_jobs(const plan::AskJob& wish, bool of_all_users) {
    const std::string& job = wish.job;
    const std::string& job_id = wish.job_id;
    const auto endpoints = plan::parse_endpoints(job, kUsualPort).value_or(std::vector<plan::Endpoint>());
    const std::string first = endpoints.empty() ? job : host_and_port(endpoints.front().host, endpoints.front().port);
    const std::vector<FoundAgent> agents = local_agents(of_all_users);
    std::vector<JobAddress> found;
    // This set avoids listing a job twice when several of its agents run on this machine.
    std::set<std::string> names;
    for (const FoundAgent& agent : agents) {
        // An agent that does not answer has no id and no endpoint, so it fits only if nothing was asked for.
        const bool fits = (job.empty() || job == agent.job_id || first == agent.endpoint) &&
                          (job_id.empty() || job_id == agent.job_id);
        if (fits && (names.insert(agent.address.name + agent.address.other_user).second || agent.endpoint.empty())) {
            found.push_back(agent.address);
        }
    }
    if (const std::optional<SlurmJobId> id = parse_slurm_job_id(job); id && found.empty()) {
        const Result<JobAddress> address = find_slurm_job(*id, wish, agents);
        return address ? Result<std::vector<JobAddress>>(std::vector{*address}) : unexpected(address.error());
    }
    // An argument of 16 hex digits is taken for a job id that ddlaunch has generated, and not for a host name. Docker's
    // generated host names are hex too, but have 12 digits.
    const bool is_drawn_id = job.size() == 16 && job.find_first_not_of("0123456789abcdef") == std::string::npos;
    if (found.empty() && (job.empty() || endpoints.empty() || is_drawn_id)) {
        const std::string& wanted = job.empty() ? job_id : job;
        return fail_with_remedy("no job " + (wanted.empty() ? "" : wanted + " ") + "of this user runs on this machine",
                                "for a remote job, pass its endpoint (HOST:PORT)");
    }
    if (found.empty()) {
        return std::vector<JobAddress>{{"", endpoints, job}};
    }
    return found;
}

JobAnswer ask_job(const JobAddress& address, const control::Request& request) {
    JobAnswer answer = no_answer("no endpoint", false);
    if (!address.socket.empty()) {
        answer = ask_here(address, request);
    } else if (address.relay) {
        answer = address.relay(request);
    }
    for (auto endpoint = address.endpoints.begin(); !answer && endpoint != address.endpoints.end(); ++endpoint) {
        const bool one_is_silent = answer.error().may_be_there;
        answer = ask_at(address, *endpoint, request);
        if (!answer && one_is_silent) {
            answer = no_answer(answer.error().message, true);
        }
    }
    if (const auto* refusal = answer ? std::get_if<control::Refusal>(&*answer) : nullptr) {
        // After a refusal, the job may still be running only if we asked through its Unix socket. A TCP port may belong
        // to another job by now.
        return no_answer(refusal->reason, !address.socket.empty());
    }
    if (answer && !is_reply_to(request, *answer)) {
        return no_answer("the agent's reply does not fit the request", false);
    }
    return answer;
}

}  // namespace ddl::commands
