#include "commands/slurm/relay_step.hpp"

#include <poll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <filesystem>
#include <iostream>
#include <utility>

#include "base/node_list.hpp"
#include "base/text.hpp"
#include "commands/subcommands.hpp"
#include "os/clock.hpp"
#include "os/fd_pair.hpp"
#include "os/host.hpp"
#include "os/own_program.hpp"
#include "os/unix_socket.hpp"

namespace ddl::commands {
namespace {

using LineKind = wire::RelayLine::Kind;

std::string text_of_message(control::Message message) {
    std::string text;
    for (const wire::ControlChunk& chunk : control::chunks_of(std::move(message))) {
        text += chunk.piece;
    }
    return text;
}

control::Message message_of_text(const std::string& text) {
    return control::Reader().take({text, false}).value_or(std::nullopt).value_or(control::Message());
}

// Returns the relay's first output: one line for each local agent, and a line that ends the list. The texts are
// truncated because all relays write at the same time, and srun may interleave lines that are longer than 1024 bytes.
std::string agent_lines(std::int64_t task, std::string_view node) {
    constexpr std::size_t kMaxTextBytes = 160;
    std::string lines;
    for (const FoundAgent& agent : local_agents(false)) {
        lines += wire::encode_relay_line({agent.answers ? LineKind::kAgent : LineKind::kSilent, task,
                                          agent.address.socket, agent.address.name.substr(0, kMaxTextBytes),
                                          agent.slurm_step, agent.job_id.substr(0, kMaxTextBytes)});
    }
    return lines + wire::encode_relay_line({LineKind::kListed, task, "", std::string(node)});
}

wire::RelayLine pass_to_agent(const wire::RelayLine& line) {
    control::Message message = message_of_text(line.text);
    auto* const request = std::get_if<control::Request>(&message.body);
    if (request == nullptr) {
        return {LineKind::kGone, line.task, line.socket, "the request was damaged on its way through srun"};
    }
    JobAnswer answer = ask_job({line.socket}, *request);
    if (!answer) {
        const LineKind kind = answer.error().may_be_there ? LineKind::kSilent : LineKind::kGone;
        return {kind, line.task, line.socket, answer.error().message};
    }
    return {LineKind::kAnswer, line.task, line.socket, text_of_message({std::move(*answer), message.id})};
}

// Returns the srun command that starts one relay on each node of `node_list`. The step shares the job's resources
// (--overlap), so it neither waits for resources nor delays the job's later steps.
std::vector<std::string> relay_command(const QueuedJob& job, const std::string& node_list, std::size_t nodes) {
    std::vector<std::string> command = {"srun",
                                        "--jobid=" + job.srun_job_id(),
                                        "--job-name=ddlaunch-status",
                                        "--nodelist=" + node_list,
                                        "--nodes=" + std::to_string(nodes),
                                        "--ntasks=" + std::to_string(nodes),
                                        "--ntasks-per-node=1",
                                        "--cpus-per-task=1",
                                        "--overlap",
                                        "--gres=none",
                                        "--mem=0",
                                        "--mpi=none",
                                        "--immediate=10",
                                        "--no-kill",
                                        "--kill-on-bad-exit=0",
                                        "--chdir=/",
                                        "--quiet"};
    if (!job.component().empty()) {
        command.push_back("--het-group=" + job.component());
    }
    std::error_code ignored;
    command.insert(command.end(), {os::own_program(), "status"});
    return command;
}

}  // namespace

void serve_relay(const std::vector<std::string>& environment) {
    // Ignore these signals, because Slurm sends a job's signals to all of its steps. If a relay were killed by one,
    // sacct would show that as a failure of the job.
    for (const int number : {SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2, SIGPIPE}) {
        ::signal(number, SIG_IGN);
    }
    const std::int64_t task = parse_integer(plan::lookup(environment, "SLURM_PROCID").value).value_or(0);
    bool can_write = print(agent_lines(task, plan::lookup(environment, "SLURMD_NODENAME").value)) == 0;
    for (std::string text; can_write && std::getline(std::cin, text);) {
        const std::optional<wire::RelayLine> line = wire::decode_relay_line(text);
        if (line && line->kind == LineKind::kRequest && line->task == task) {
            can_write = print(wire::encode_relay_line(pass_to_agent(*line))) == 0;
        }
    }
}

Result<std::shared_ptr<RelayStep>> RelayStep::start(const QueuedJob& job) {
    constexpr std::size_t kMaxJobNodes = 1U << 20U;
    const Result<std::vector<std::string>> nodes = expand_node_list(job.nodes, kMaxJobNodes);
    if (!nodes) {
        return fail("the nodes of Slurm job " + job.id + ": " + nodes.error().message);
    }
    std::string node_list = job.nodes;
    for (std::size_t count = nodes->size();;) {
        auto step = std::make_shared<RelayStep>();
        const Result<void> spawned = step->spawn(relay_command(job, node_list, count));
        const std::vector<std::string> answered = spawned ? step->read_agents(count) : std::vector<std::string>();
        if (answered.empty()) {
            return fail("cannot run ddlaunch on the nodes of Slurm job " + job.id + " (" +
                        (spawned ? step->first_error() : spawned.error().message) + "); try the command on " +
                        nodes->front() + ", without the id");
        }
        if (answered.size() == count) {
            step->is_complete_ = step->is_complete_ && count == nodes->size();
            return step;
        }
        // srun forwards no stdin to any task while one node hangs. So start a new step on only the nodes that have
        // answered.
        node_list = join(answered, ",");
        count = answered.size();
    }
}

Result<void> RelayStep::spawn(std::vector<std::string> command) {
    Result<os::SocketPair> pair = os::make_socket_pair(SOCK_STREAM);
    if (!pair) {
        return unexpected(pair.error());
    }
    stream_ = std::move(pair->ours);
    errors_ = os::Fd(::memfd_create("srun-errors", MFD_CLOEXEC));
    os::SpawnRequest request;
    request.arguments = std::move(command);
    request.environment = without_slurm_options(os::environment());
    request.environment.push_back(std::string(kRelayVariable) + "=1");
    request.standard_in = request.standard_out = pair->theirs.get();
    request.standard_err = errors_.get();
    // Let srun outlive this process. After Ctrl-C the relays then see the end of their input and exit, so the Slurm
    // step completes normally.
    request.outlives_us = true;
    auto child = children_.spawn(request);
    if (!child) {
        return fail(child.error().text());
    }
    srun_ = std::move(*child);
    return {};
}

// Closes the relays' input, which makes them exit. If a node hangs, srun would wait a long time for it, so after a
// timeout srun gets SIGTERM, which makes it cancel the step.
RelayStep::~RelayStep() {
    constexpr Duration kExitTimeout = std::chrono::seconds(2);
    ::shutdown(stream_.get(), SHUT_WR);
    if (srun_ && !srun_->wait(kExitTimeout)) {
        srun_->kill(SIGTERM);
        srun_->wait(kExitTimeout);
    }
}

std::vector<std::string> RelayStep::read_agents(std::size_t nodes) {
    constexpr Duration kStartTimeout = std::chrono::seconds(30);
    // After one node has answered, the next one gets this long. The time exceeds the 5 s that a relay waits for a
    // frozen agent.
    constexpr Duration kLateNodeTimeout = std::chrono::seconds(7);
    Instant deadline = os::now() + kStartTimeout;
    std::vector<std::string> answered;
    is_complete_ = true;
    while (answered.size() < nodes) {
        std::optional<wire::RelayLine> line = read_line(deadline);
        if (!line) {
            break;
        }
        if (line->kind == LineKind::kAgent) {
            agents_.push_back(std::move(*line));
        } else if (line->kind == LineKind::kListed) {
            answered.push_back(line->text);
            deadline = os::now() + kLateNodeTimeout;
        } else {
            is_complete_ = false;
        }
    }
    std::ranges::stable_sort(agents_, {}, &wire::RelayLine::task);
    return answered;
}

JobAnswer RelayStep::ask(const wire::RelayLine& agent, const control::Request& request) {
    // This timeout is longer than the time that the relay itself waits for the agent.
    constexpr Duration kAnswerTimeout = std::chrono::seconds(20);
    const wire::RelayLine question{LineKind::kRequest, agent.task, agent.socket,
                                   text_of_message({request, ++last_id_})};
    has_ended_ = has_ended_ || !os::send_whole(stream_.get(), wire::encode_relay_line(question));
    const Instant deadline = os::now() + kAnswerTimeout;
    while (const std::optional<wire::RelayLine> line = read_line(deadline)) {
        if (line->task != agent.task || line->socket != agent.socket) {
            continue;
        }
        if (line->kind != LineKind::kAnswer) {
            return unexpected<NoAnswer>(NoAnswer{line->text, line->kind == LineKind::kSilent});
        }
        if (control::Message answer = message_of_text(line->text); answer.id == last_id_) {
            return std::move(answer.body);
        }
    }
    return unexpected<NoAnswer>(has_ended_ ? NoAnswer{"Slurm has ended the step ddlaunch-status", false}
                                           : NoAnswer{"the job's node does not answer", true});
}

std::optional<wire::RelayLine> RelayStep::read_line(Instant deadline) {
    constexpr std::size_t kMaxLineBytes = 64U << 20U;
    std::array<char, 16384> bytes{};
    for (std::size_t scanned = 0;;) {
        if (const std::size_t end = input_.find('\n', scanned); end != std::string::npos) {
            std::optional<wire::RelayLine> line = wire::decode_relay_line(std::string_view(input_).substr(0, end));
            input_.erase(0, end + 1);
            scanned = 0;
            if (line) {
                return line;
            }
            continue;
        }
        scanned = input_.size();
        if (has_ended_ || os::now() >= deadline) {
            return std::nullopt;
        }
        if (pollfd stream{stream_.get(), POLLIN, 0}; ::poll(&stream, 1, os::milliseconds_until(deadline)) > 0) {
            const ssize_t count = ::recv(stream_.get(), bytes.data(), bytes.size(), MSG_DONTWAIT);
            input_.append(bytes.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
            has_ended_ = count == 0 || (count < 0 && errno != EINTR) || input_.size() > kMaxLineBytes;
        }
    }
}

std::string RelayStep::first_error() const {
    std::array<char, 300> bytes{};
    const ssize_t count = ::pread(errors_.get(), bytes.data(), bytes.size(), 0);
    const std::string_view text(bytes.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    return text.empty() ? "no node answers" : std::string(text.substr(0, text.find('\n')));
}

}  // namespace ddl::commands
