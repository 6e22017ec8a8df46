#include "run/snapshots/task_link.hpp"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include "core/agent/last_words.hpp"
#include "os/unix_socket.hpp"
#include "wire/word_codec.hpp"

namespace ddl::run {
namespace {

// Each connection carries one report. The other members are those of core::WorkerEnded.
struct WorkerReport {
    int local_rank = 0;
    int started_pid = 0;  // It is 0 in the report of an end.
    bool signalled = false;
    int status = 0;
    bool stopped = false;
    bool out_of_memory = false;
    bool lingers = false;
};
DDL_FIELDS(WorkerReport, local_rank, started_pid, signalled, status, stopped, out_of_memory, lingers)

}  // namespace

TaskLink::TaskLink(net::Loop& loop, const plan::LaunchPlan& plan, Callbacks callbacks)
    : loop_(loop),
      plan_(plan),
      callbacks_(std::move(callbacks)),
      name_(os::abstract_name(plan.snapshot_socket + "-agents")),
      wait_limit_(loop) {
}

bool TaskLink::is_first_of_group() const {
    return !plan_.snapshot_socket.empty() && !plan_.leaves_snapshots_to_neighbour();
}

Result<void> TaskLink::listen() {
    return os::listen_at(name_).transform([this](os::Fd fd) {
        listener_.watch = loop_.watch_readable(fd.get(), [this] { accept(); });
        listener_.fd = std::move(fd);
    });
}

bool TaskLink::have_others_workers() const {
    return std::ranges::any_of(connections_, [](const auto& entry) { return entry.second.has_worker; });
}

void TaskLink::limit_wait() {
    wait_limit_.start(std::chrono::seconds(5), [this] {
        std::erase_if(connections_, [](const auto& entry) { return entry.second.has_worker; });
        callbacks_.on_all_ended();
    });
}

void TaskLink::accept() {
    while (std::optional<os::UnixPeer> peer = os::accept_peer(listener_.fd.get())) {
        if (const int fd = peer->fd.get(); peer->uid == ::getuid()) {
            connections_[fd] = {std::move(peer->fd), loop_.watch_readable(fd, [this, fd] { read(fd); })};
        }
    }
}

void TaskLink::read(int fd) {
    std::array<char, 256> bytes{};
    const ssize_t count = ::read(fd, bytes.data(), bytes.size());
    if (count < 0 && errno == EAGAIN) {
        return;
    }
    const auto report =
        wire::decode_fields<WorkerReport>({bytes.data(), count > 0 ? static_cast<std::size_t>(count) : 0});
    if (report && report->started_pid != 0) {
        connections_.at(fd).has_worker = true;
        return callbacks_.on_worker_event(core::WorkerStarted{report->local_rank, report->started_pid});
    }
    if (report) {
        core::WorkerEnded ended;
        ended.local_rank = report->local_rank;
        ended.signalled = report->signalled;
        ended.status = report->status;
        ended.stopped = report->stopped;
        ended.out_of_memory = report->out_of_memory;
        ended.lingers = report->lingers;
        callbacks_.on_worker_event(ended);
    }
    connections_.erase(fd);
    if (!have_others_workers()) {
        callbacks_.on_all_ended();
    }
}

void TaskLink::report(const core::AgentEvent& event) {
    constexpr int kAnswerMilliseconds = 1000;
    const auto* const started = std::get_if<core::WorkerStarted>(&event);
    const auto* const ended = std::get_if<core::WorkerEnded>(&event);
    if (!plan_.leaves_snapshots_to_neighbour() || (started == nullptr && ended == nullptr)) {
        return;
    }
    const int place = plan_.task->rank - plan_.task->first_of_group;
    os::Fd first_agent = os::connect_to_own_user(name_);
    if (started != nullptr) {
        static_cast<void>(os::send_whole(first_agent.get(), wire::encode_fields(WorkerReport{place, started->pid})));
        while_worker_runs_ = std::move(first_agent);
        return;
    }
    // A worker that has failed only because a peer died is reported as stopped, so that it is not blamed.
    const bool has_failed = ended->signalled || ended->status != 0;
    const bool has_lost_peer = core::last_words(ended->message, ended->stderr_tail).kind == core::Words::kPeerLost;
    const WorkerReport report{place,
                              0,
                              ended->signalled,
                              ended->status,
                              ended->stopped || (has_failed && has_lost_peer),
                              ended->out_of_memory,
                              ended->lingers};
    if (os::send_whole(first_agent.get(), wire::encode_fields(report)) && !has_failed) {
        pollfd hung_up{first_agent.get(), POLLIN, 0};
        ::poll(&hung_up, 1, kAnswerMilliseconds);
    }
    if (!ended->lingers) {
        while_worker_runs_.reset();
    }
}

void TaskLink::await_first_agent(int signals, const std::function<bool()>& hurry) const {
    const os::Fd first_agent = plan_.leaves_snapshots_to_neighbour() ? os::connect_to_own_user(name_) : os::Fd();
    std::array<pollfd, 2> any{{{first_agent.get(), POLLIN, 0}, {signals, POLLIN, 0}}};
    while (first_agent && any[0].revents == 0 && !hurry()) {
        ::poll(any.data(), any.size(), -1);
    }
}

}  // namespace ddl::run
