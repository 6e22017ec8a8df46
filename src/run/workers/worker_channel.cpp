#include "run/workers/worker_channel.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "os/clock.hpp"
#include "os/shared_memory.hpp"
#include "os/unix_socket.hpp"
#include "os/wall_clock.hpp"
#include "wire/agent_facts.hpp"
#include "wire/job_note.hpp"
#include "wire/progress.hpp"
#include "wire/release.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kMostConnections = 4096;
// python/ddlaunch/_uncaught.py sends this and the error's text on a connection of its own.
constexpr std::string_view kUncaughtMagic = "uncaught\n";
// A library that does not check its agent's release (wire/agent_facts.hpp) is known by the requests of its state layer.
constexpr std::array<std::string_view, 3> kUnnamedReleaseMagics{"DDLPART1", "DDLHOLD1", "DDLMARK1"};

}  // namespace

struct WorkerChannel::Worker {
    os::Fd fd;
    int pid = 0;
    wire::WorkerMessageReader reader;
    std::unique_ptr<net::Watch> watch;
    std::optional<os::SharedMemory> memory;
    std::optional<UncaughtError> uncaught;
    // Another task's worker may ask before this agent has begun the round. Its request waits here.
    std::optional<std::pair<wire::PartRequest, os::Fd>> early_request;
    std::string answer;   // to a request about notes
    int local_rank = -1;  // until its hello
    bool stays = false;
    bool has_run_elastic = false;
    bool is_refused = false;
};

WorkerChannel::WorkerChannel(net::Loop& loop, Sink sink) : loop_(loop), sink_(std::move(sink)), raised_timer_(loop) {
}

WorkerChannel::~WorkerChannel() {
    close();
}

void WorkerChannel::close() {
    at_abstract_name_.reset();
    for_other_tasks_.reset();
    if (const std::string path = std::exchange(path_, ""); !path.empty()) {
        ::unlink(path.c_str());
    }
}

Result<void> WorkerChannel::open(const std::string& path) {
    Result<void> listening = listen(path, at_path_);
    if (listening) {
        path_ = path;
        static_cast<void>(listen(os::abstract_name(path), at_abstract_name_));  // without it, workers use the path
    }
    return listening;
}

Result<void> WorkerChannel::open_for_other_tasks(const std::string& name) {
    return listen(os::abstract_name(name), for_other_tasks_);
}

Result<bool> WorkerChannel::restore_path() {
    if (path_.empty() || ::access(path_.c_str(), F_OK) == 0) {
        return false;
    }
    const Result<void> listening = listen(path_, at_path_);
    return listening ? Result<bool>(true) : unexpected(listening.error());
}

Result<void> WorkerChannel::listen(const std::string& name, std::optional<Listener>& listener) {
    Result<os::Fd> fd = os::listen_at(name);
    if (!fd) {
        return unexpected(fd.error());
    }
    if (listener) {
        arrived(listener->fd.get());
    }
    const int number = fd->get();
    listener.emplace(Listener{std::move(*fd), loop_.watch_readable(number, [this, number] { arrived(number); })});
    return {};
}

void WorkerChannel::begin_round(std::uint64_t generation, int base_rank, int workers) {
    generation_ = generation;
    base_rank_ = base_rank;
    count_ = workers;
    raised_ = {};
    steps_of_ended_ = {};
    for (const SharedPage& shared : pages()) {
        shared.page->steps.first = 0;
        shared.page->steps.opened = 0;
        shared.page->steps.training = 0;
    }
    set_stop_phase(wire::StopPhase::kRunning);
    for (auto next = workers_.begin(); next != workers_.end();) {
        const auto& [fd, worker] = *next++;
        if (auto early = std::exchange(worker->early_request, std::nullopt)) {
            answer_part_request(fd, early->first, std::move(early->second));
        }
    }
}

void WorkerChannel::await_last_snapshot() {
    if (stop_phase_ == wire::StopPhase::kRunning) {
        set_stop_phase(wire::StopPhase::kAwaitsSnapshot);
    }
}

void WorkerChannel::stop_round() {
    raised_.on_round_stopped();
    set_stop_phase(wire::StopPhase::kEnding);
}

void WorkerChannel::set_stop_phase(wire::StopPhase phase) {
    stop_phase_ = phase;
    for (const SharedPage& shared : pages()) {
        shared.page->stop_phase = phase;
    }
}

void WorkerChannel::break_round(const std::vector<int>& local_ranks) {
    stop_round();
    for (const auto& [fd, worker] : workers_) {
        if (worker->stays && worker->memory && std::ranges::count(local_ranks, worker->local_rank) > 0) {
            static_cast<wire::ProgressPage*>(worker->memory->data())->mark_broken(generation_);
        }
    }
}

void WorkerChannel::on_worker_ended(core::WorkerEnded& ended) {
    raised_.on_worker_ended(ended, os::now());
    answer_raised();
}

std::optional<UncaughtError> WorkerChannel::uncaught_error(int pid) const {
    for (const auto& [fd, worker] : workers_) {
        if (worker->pid == pid && worker->uncaught) {
            return worker->uncaught;
        }
    }
    return std::nullopt;
}

void WorkerChannel::answer_raised() {
    const Instant now = os::now();
    for (const int local_rank : raised_.take_due(now)) {
        tell(local_rank, wire::PassOn{});
    }
    if (const std::optional<Instant> next = raised_.next_deadline()) {
        raised_timer_.start(*next - now, [this] { answer_raised(); });
    }
}

void WorkerChannel::arrived(int listener) {
    while (auto peer = os::accept_peer(listener)) {
        if ((peer->uid != ::getuid() && peer->uid != 0) || workers_.size() >= kMostConnections) {
            continue;
        }
        const int fd = peer->fd.get();
        auto worker = std::make_unique<Worker>();
        worker->fd = std::move(peer->fd);
        worker->pid = peer->pid;
        worker->watch = loop_.watch_readable(fd, [this, fd] { readable(fd); });
        workers_[fd] = std::move(worker);
    }
}

void WorkerChannel::readable(int fd) {
    std::array<char, 4096> bytes{};
    os::Fd passed;
    const ssize_t count = os::receive(fd, bytes.data(), bytes.size(), passed);
    if (count <= 0) {
        if (count == 0 || (errno != EAGAIN && errno != EINTR)) {
            drop(fd);
        }
        return;
    }
    if (workers_.at(fd)->is_refused) {
        return;
    }
    const std::string_view received(bytes.data(), static_cast<std::size_t>(count));
    if (workers_.at(fd)->local_rank < 0 && take_request(fd, received, passed)) {
        return;
    }
    if (passed) {
        take_memory(*workers_.at(fd), std::move(passed));
    }
    workers_.at(fd)->reader.feed(received);
    for (;;) {
        const auto found = workers_.find(fd);
        if (found == workers_.end() || found->second->is_refused) {
            return;
        }
        auto message = found->second->reader.next();
        if (!message) {
            drop(fd);
            return;
        }
        if (!*message) {
            return;
        }
        heard(*found->second, **message);
    }
}

// Handles the first bytes of a connection if they are a request that has the connection to itself, and returns whether
// they are.
bool WorkerChannel::take_request(int fd, std::string_view bytes, os::Fd& passed) {
    Worker& worker = *workers_.at(fd);
    const auto& magic = wire::kSessionMagic;
    if (asked_ && bytes.size() >= magic.size() && std::memcmp(bytes.data(), magic.data(), magic.size()) == 0) {
        os::Fd caller = std::move(worker.fd);
        drop(fd);
        asked_(std::move(caller), bytes.substr(magic.size()));
    } else if (noted_ && bytes.starts_with(wire::kNoteMagic)) {
        worker.answer = noted_(bytes.substr(wire::kNoteMagic.size()));
        send_answer(fd, worker.answer);
    } else if (bytes.starts_with(kUncaughtMagic)) {
        worker.uncaught = UncaughtError{os::now(), printable(bytes.substr(kUncaughtMagic.size()), "\n\t")};
    } else if (const auto request = asked_for_parts_ ? wire::decode_part_request(bytes) : std::nullopt) {
        answer_part_request(fd, *request, std::move(passed));
    } else if (std::ranges::count(kUnnamedReleaseMagics, bytes.substr(0, wire::kPartMagic.size())) > 0) {
        refuse_library(worker, wire::kUnnamedRelease);
    } else {
        return false;
    }
    return true;
}

// A list of notes may be longer than the socket's buffer. The connection is closed after it.
void WorkerChannel::send_answer(int fd, std::string_view rest) {
    const ssize_t count = ::send(fd, rest.data(), rest.size(), MSG_NOSIGNAL);
    if (count == std::ssize(rest) || (count < 0 && errno != EAGAIN)) {
        drop(fd);
        return;
    }
    rest.remove_prefix(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    workers_.at(fd)->watch = loop_.watch_writable(fd, [this, fd, rest] { send_answer(fd, rest); });
}

void WorkerChannel::answer_part_request(int fd, const wire::PartRequest& request, os::Fd passed) {
    if (request.generation > generation_ && for_other_tasks_) {
        workers_.at(fd)->early_request.emplace(request, std::move(passed));
        return;
    }
    if (request.generation == generation_) {
        asked_for_parts_(fd, request, std::move(passed));
    } else {
        static_cast<void>(os::send_whole(fd, wire::encode_part_answer({wire::PartAnswer::Code::kOtherRound})));
    }
    drop(fd);
}

// Ends the job with a verdict that names both releases. The connection stays open and gets no answer, so the worker
// waits until it is stopped. If it were closed, the worker would conclude that it has no agent, and train from the
// start.
void WorkerChannel::refuse_library(Worker& worker, std::string_view release) {
    worker.is_refused = true;
    sink_(
        core::WorkerJudged{-1, {wire::VerdictKind::kDoNotRetry, wire::library_refusal(release, wire::own_release())}});
}

// One that is of no use is as good as none.
void WorkerChannel::take_memory(Worker& worker, os::Fd descriptor) {
    auto memory = os::SharedMemory::map(std::move(descriptor), wire::kProgressPageBytes);
    if (memory && !worker.memory &&
        static_cast<const wire::ProgressPage*>(memory->data())->version == wire::kProgressPageVersion) {
        worker.memory = std::move(*memory);
    }
}

std::vector<SharedPage> WorkerChannel::pages() const {
    std::vector<SharedPage> pages;
    for (const auto& [fd, worker] : workers_) {
        if (worker->local_rank >= 0 && worker->memory) {
            pages.push_back(
                {worker->local_rank, worker->pid, static_cast<wire::ProgressPage*>(worker->memory->data())});
        }
    }
    return pages;
}

StepSpan WorkerChannel::steps() const {
    StepSpan span = steps_of_ended_;
    for (const SharedPage& shared : pages()) {
        const auto first = static_cast<std::int64_t>(shared.page->steps.first - 1);
        const auto last = static_cast<std::int64_t>(shared.page->steps.asked - 1);
        if (first >= 0 && last >= 0) {
            span = {std::min(span.first.value_or(first), first), std::max(span.last.value_or(last), last)};
        }
    }
    return span;
}

WorkerChannel::Snapshot WorkerChannel::newest_snapshot() const {
    std::optional<Snapshot> newest;
    for (const SharedPage& shared : pages()) {
        const std::uint64_t step = shared.page->snapshot.step;
        const Snapshot told{step == 0 ? 0 : shared.page->snapshot.taken_at.load(), step};
        if ((step != 0 || shared.page->steps.asked != 0) && (!newest || told.taken_at > newest->taken_at)) {
            newest = told;
        }
    }
    return newest.value_or(snapshot_of_ended_);
}

std::optional<wire::SnapshotStatus> WorkerChannel::snapshot() const {
    const Snapshot newest = newest_snapshot();
    if (newest.step == 0) {
        return std::nullopt;
    }
    const auto now = static_cast<std::uint64_t>(os::wall_now().time_since_epoch() / std::chrono::milliseconds(1));
    return wire::SnapshotStatus{static_cast<std::int64_t>(newest.step - 1),
                                std::chrono::milliseconds(now - std::min(now, newest.taken_at))};
}

wire::ProgressPage* WorkerChannel::page(int local_rank) const {
    wire::ProgressPage* found = nullptr;
    for (const SharedPage& shared : pages()) {
        const bool steps = shared.page->steps.asked.load() != 0;  // helpers of a rank don't
        if (shared.local_rank == local_rank && (found == nullptr || steps)) {
            found = shared.page;
        }
    }
    return found;
}

void WorkerChannel::heard(Worker& worker, const wire::WorkerMessage& message) {
    if (const auto* greeting = std::get_if<wire::WorkerHello>(&message)) {
        hello(worker, *greeting);
    } else if (worker.local_rank < 0) {
        drop(worker.fd.get());
    } else if (const auto* released = std::get_if<wire::Released>(&message)) {
        sink_(core::WorkerReleased{worker.local_rank, released->generation});
    } else if (const auto* doubt = std::get_if<wire::StateInDoubt>(&message)) {
        sink_(core::WorkerReleased{worker.local_rank, doubt->generation, printable(doubt->why)});
    } else if (const auto* raised = std::get_if<wire::Raised>(&message)) {
        raised_.on_raised(worker.local_rank, *raised, os::now());
        answer_raised();
    } else if (const auto* written = std::get_if<wire::CheckpointWritten>(&message)) {
        sink_(core::WorkerWroteCheckpoint{written->generation});
    } else if (const auto* passed = std::get_if<wire::StepPassed>(&message)) {
        sink_(core::WorkerPassedStep{worker.local_rank, passed->generation});
    } else if (const auto* verdict = std::get_if<wire::Verdict>(&message)) {
        const int fd = worker.fd.get();
        // It may end this connection.
        sink_(core::WorkerJudged{worker.local_rank, {verdict->kind, printable(verdict->why)}});
        if (workers_.count(fd) > 0) {
            static_cast<void>(os::send_whole(fd, wire::encode(*verdict)));
        }
    } else if (std::holds_alternative<wire::LimitsChanged>(message)) {
        if (page_or_limit_came_) {
            page_or_limit_came_();
        }
    } else if (const auto* stack = std::get_if<wire::StackTaken>(&message)) {
        for (const auto& came : stack_came_) {
            came(worker.local_rank, *stack);
        }
    } else {
        drop(worker.fd.get());  // only agents say the rest
    }
}

void WorkerChannel::hello(Worker& worker, const wire::WorkerHello& hello) {
    if (hello.protocol != wire::kWorkerProtocol) {
        refuse_library(worker, "in another release (protocol " + std::to_string(hello.protocol) + ")");
        return;
    }
    const int local_rank = hello.rank - base_rank_;
    const bool fits = hello.generation == generation_ && local_rank >= 0 && local_rank < count_ &&
                      (worker.local_rank < 0 || worker.local_rank == local_rank);
    if (!fits) {
        drop(worker.fd.get());
        return;
    }
    worker.local_rank = local_rank;
    if (worker.memory) {
        static_cast<wire::ProgressPage*>(worker.memory->data())->stop_phase = stop_phase_;
    }
    if (worker.memory && page_or_limit_came_) {
        page_or_limit_came_();
    }
    if (hello.stays && std::exchange(worker.has_run_elastic, true)) {
        raised_.on_caught(local_rank);
    }
    if (std::exchange(worker.stays, hello.stays) != hello.stays) {
        sink_(core::WorkerRegistered{local_rank, hello.stays});
    }
}

void WorkerChannel::tell(int local_rank, const wire::WorkerMessage& message) {
    std::vector<int> deaf;
    const std::string bytes = wire::encode(message);
    for (const auto& [fd, worker] : workers_) {
        if (worker->local_rank == local_rank && worker->stays && !os::send_whole(fd, bytes)) {
            deaf.push_back(fd);
        }
    }
    for (const int fd : deaf) {
        drop(fd);
    }
}

void WorkerChannel::drop(int fd) {
    const auto found = workers_.find(fd);
    const int local_rank = found->second->stays ? found->second->local_rank : -1;
    if (found->second->memory) {
        steps_of_ended_ = steps();
        snapshot_of_ended_ = newest_snapshot();
    }
    workers_.erase(found);
    if (local_rank >= 0) {
        sink_(core::WorkerRegistered{local_rank, false});
    }
}

}  // namespace ddl::run
