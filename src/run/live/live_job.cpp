#include "run/live/live_job.hpp"

#include <unistd.h>

#include <set>
#include <utility>

#include "base/text.hpp"
#include "core/deadline.hpp"
#include "core/live/task_nodes.hpp"
#include "core/notice.hpp"
#include "os/clock.hpp"
#include "os/wall_clock.hpp"
#include "wire/launched_files.hpp"

namespace ddl::run {
namespace {

using Way = core::Party::Way;

std::int64_t time_of_day_ms(Instant time) {
    return (os::wall_now().time_since_epoch() - (os::now() - time)) / std::chrono::milliseconds(1);
}

}  // namespace

LiveJob::LiveJob(LiveParts parts)
    : parts_(std::move(parts)),
      drains_(parts_.snapshots.notes()),
      reports_(parts_.plan, parts_.children, parts_.pump, parts_.channel, parts_.stacks, parts_.progress, parts_.work,
               parts_.hardware),
      pace_(pace_parts()),
      client_checks_(parts_.loop, parts_.node, parts_.neighbours,
                     [this](core::Party to, control::Message message) { send(to, std::move(message)); }),
      imports_(parts_.loop, parts_.node, parts_.plan.rendezvous.max_nodes,
               [this](core::Party to, control::Message message) { send(to, std::move(message)); }),
      slurm_(parts_.children, parts_.plan.supervision.ends_at),
      slurm_timer_(parts_.loop),
      timer_(parts_.loop),
      awaited_timer_(parts_.loop) {
    // Ask Slurm for the time limit early, so that the first status has it. The delay lets the workers start first.
    if (!slurm_.step().empty()) {
        slurm_timer_.start(std::chrono::seconds(1), [this] { refresh_time_limit(); });
    }
    parts_.work.when_work_stops([this](std::uint64_t generation) {
        send(follows() ? core::kRemoteCoordinator : core::kThisNode, {control::WorkStopped{generation}});
    });
    parts_.channel.when_asked([this](os::Fd fd, std::string_view bytes) { on_local_call(std::move(fd), bytes); });
    if (parts_.plan.gather_events) {
        parts_.events.divert([this](const std::string& line) {
            constexpr std::size_t kMostHeld = 4096;
            held_events_.push_back(line);
            flush_events(held_events_.size() >= kMostHeld);
        });
    }
}

PaceWatch::Parts LiveJob::pace_parts() {
    const auto ask_all_nodes = [this](const core::PaceCheck::Request& request, PaceWatch::Answered done) {
        const core::Party caller{Way::kLocal, PeerId{++last_local_}};
        own_questions_[caller.peer] = std::move(done);
        const control::ReportRanks report{
            .window = request.window, .stack_bytes = request.fetches ? UINT32_MAX : 0, .checks_pace = true};
        deliver(inquiries_.begin_examination(caller, overview(), report, os::now()));
    };
    return {parts_.loop,
            parts_.plan.node_name,
            parts_.channel,
            parts_.hardware,
            parts_.snapshots.notes(),
            [this] { return parts_.node.chronicle().ranks(); },
            [this](control::PaceChanged word) { send(follows() ? core::kRemoteCoordinator : core::kThisNode, {word}); },
            ask_all_nodes};
}

// ---- what comes in ----------------------------------------------------------------------------------------------

void LiveJob::filter(core::NodeEvent event) {
    const auto* by_link = std::get_if<core::LinkSaid>(&event);
    if (const auto* chunk = by_link != nullptr ? std::get_if<wire::ControlChunk>(&by_link->message) : nullptr) {
        on_chunk(core::kRemoteCoordinator, *chunk);
    } else if (const std::optional<std::string> request = core::stop_request_in(event)) {
        parts_.leave(*request, true);
    } else if (const auto* arrived = std::get_if<core::PortArrived>(&event)) {
        strangers_[arrived->peer] = *arrived;
    } else if (auto* said = std::get_if<core::PortSaid>(&event)) {
        on_port_said(std::move(*said));
    } else if (const auto* gone = std::get_if<core::PortGone>(&event)) {
        readers_.erase({Way::kPort, gone->peer});
        parts_.snapshots.notes().on_node_gone(gone->peer);
        drains_.on_node_gone(gone->peer);
        stop_wait_.on_node_gone(gone->peer);
        deliver({});
        if (strangers_.erase(gone->peer) == 0) {
            parts_.happened(std::move(event));
        }
    } else {
        if (std::holds_alternative<core::LinkUp>(event)) {
            readers_.erase(core::kRemoteCoordinator);
        } else if (by_link != nullptr && std::holds_alternative<wire::Welcome>(by_link->message)) {
            parts_.snapshots.notes().on_welcome();
        }
        parts_.happened(std::move(event));
    }
}

void LiveJob::on_port_said(core::PortSaid said) {
    if (const auto* chunk = std::get_if<wire::ControlChunk>(&said.message)) {
        // A client's request fits into one chunk, so longer messages are accepted only from agents.
        if (!chunk->more || !strangers_.contains(said.peer)) {
            on_chunk({Way::kPort, said.peer}, *chunk);
        }
        return;
    }
    if (auto stranger = strangers_.extract(said.peer)) {
        parts_.happened(std::move(stranger.mapped()));
    }
    if (std::holds_alternative<wire::Ready>(said.message) && parts_.node.coordinates()) {
        deliver(steering_.standing_orders(said.peer, parts_.node.resized_to()));
        parts_.snapshots.notes().on_node_ready(said.peer);
    }
    parts_.happened(std::move(said));
}

void LiveJob::on_local_call(os::Fd fd, std::string_view bytes) {
    const core::Party caller{Way::kLocal, PeerId{++last_local_}};
    const auto asked = [this, peer = caller.peer](const control::Message& message) {
        on_request({Way::kLocal, peer}, message.id, std::get<control::Request>(message.body));
    };
    auto& call = calls_[caller.peer];
    call =
        std::make_unique<LocalCall>(parts_.loop, std::move(fd), asked, [this, caller] { calls_.erase(caller.peer); });
    call->feed(bytes);
}

void LiveJob::ask(std::function<void(const wire::JobStatus&)> done, std::optional<Duration> window) {
    const core::Party caller{Way::kLocal, PeerId{++last_local_}};
    own_questions_[caller.peer] = [this, done = std::move(done)](const wire::JobStatus& status) {
        done(parts_.plan.task ? core::with_machines_as_nodes(status, parts_.plan.task->nodes) : status);
    };
    parts_.loop.post([this, caller, window] { on_request(caller, 0, {control::GetStatus{window}}); });
}

void LiveJob::examine_job(bool inspects) {
    const core::Party caller{Way::kLocal, PeerId{++last_local_}};
    core::Overview view = overview();
    own_questions_[caller.peer] = [this, peers = view.peers, inspects](const wire::JobStatus& status) {
        on_examined(status, peers, inspects);
    };
    deliver(inquiries_.begin_examination(caller, std::move(view), {.inspects = inspects}, os::now()));
}

void LiveJob::on_examined(const wire::JobStatus& status, const std::vector<PeerId>& peers, bool was_inspected) {
    if (const std::optional<std::size_t> witness = core::choose_witness(status); witness && *witness < peers.size()) {
        send({Way::kPort, peers[*witness]}, {control::WitnessWork{status.generation}});
    }
    parts_.happened(core::JobExamined{status.generation, was_inspected, core::judge_hang(status, core::kRecentWork)});
}

void LiveJob::on_work_stopped(core::Party from, const control::WorkStopped& word) {
    if (from.way == Way::kPort && parts_.node.coordinates() && word.generation == overview().status.generation) {
        examine_job(true);
    }
}

void LiveJob::on_chunk(core::Party from, const wire::ControlChunk& chunk) {
    auto message = readers_[from].take(chunk);
    if (!chunk.more) {
        readers_.erase(from);
    }
    if (message && *message) {
        on_message(from, std::move(**message));
    }
}

void LiveJob::on_message(core::Party from, control::Message message) {
    auto* const request = std::get_if<control::Request>(&message.body);
    const auto stranger = from.way == Way::kPort ? strangers_.find(from.peer) : strangers_.end();
    if (stranger != strangers_.end()) {
        if (request != nullptr) {
            on_request_from_outside(stranger->second, from, message.id, std::move(*request));
        }
        return;
    }
    const Cases cases{
        [&](const control::Request& body) { on_request(from, message.id, body); },
        [&](const control::EventLine& body) { on_event_line(from, body); },
        [&](const control::Notes& body) { parts_.snapshots.on_notes(from, body); },
        [&](const control::CheckClient& body) { client_checks_.on_question(from, message.id, body); },
        [&](const control::ClientChecked& body) { client_checks_.on_answer(from, message.id, body); },
        [&](const control::ImportRecordWanted& body) { imports_.on_wanted(from, body); },
        [&](const control::ImportRecord& body) { imports_.on_record(body); },
        [&](const control::ReportRanks& /*body*/) { obey(from, message); },
        [&](const control::Leave& /*body*/) { obey(from, message); },
        [&](const control::SetSize& /*body*/) { obey(from, message); },
        [&](const control::WitnessWork& /*body*/) { obey(from, message); },
        [&](const control::WorkStopped& body) { on_work_stopped(from, body); },
        [&](const control::PaceChanged& body) {
            if (from.way == Way::kPort && parts_.node.coordinates()) {
                pace_.check_job(body.generation);
            }
        },
        [&](const control::StopConfirmed& /*body*/) {
            stop_wait_.on_confirmed(from.peer);
            deliver({});
        },
        [](const control::Unknown& /*body*/) {},
        [&](const auto& /*reply*/) { deliver(inquiries_.on_answer(from, std::move(message))); },
    };
    std::visit(cases, message.body);
}

void LiveJob::on_request_from_outside(const core::PortArrived& caller, core::Party from, std::uint64_t id,
                                      control::Request request) {
    constexpr std::size_t kMaxAskerBytes = 100;
    request.by = request.by.substr(0, kMaxAskerBytes) + " (" + caller.address + ")";
    on_request(from, id, request);
}

void LiveJob::on_request(core::Party from, std::uint64_t id, const control::Request& request) {
    refresh_time_limit();
    core::Overview view = overview();
    if (parts_.plan.task && (std::holds_alternative<control::DrainNode>(request.command) ||
                             std::holds_alternative<control::ResizeJob>(request.command))) {
        view = core::with_machines_as_nodes(std::move(view), parts_.plan.task->nodes);
    }
    const auto refuse = [&](const std::string& why) {
        send(from, {control::Refusal{why}, id});
    };
    if (!request.job_id.empty() && request.job_id != view.status.job_id) {
        refuse("the job there is " + view.status.job_id + ", not " + request.job_id);
    } else if (std::holds_alternative<control::Identify>(request.command)) {
        send(from, {std::move(view.status), id});
    } else if (const auto* wanted = std::get_if<control::GetResumes>(&request.command)) {
        const NoteRelay& notes = parts_.snapshots.notes();
        const control::Resumes resumes{notes.resumes(wanted->after + 1), view.status.generation,
                                       notes.takes_snapshots(), exit_code_, drains_.outcome(wanted->drain)};
        send(from, {resumes, id});
        // Keep this agent alive until the client's next poll. The client may fetch a status first, which can take 3 s.
        stay_for(std::chrono::seconds(wanted->is_last ? 0 : 5));
    } else if (!request.steers() || follows()) {
        deliver(inquiries_.begin(from, id, request, std::move(view), follows(), os::now()));
    } else if (!parts_.node.coordinates() || !parts_.node.chronicle().has_coordinator()) {
        refuse("node " + parts_.plan.node_name +
               " has no coordinator at the moment; try again, or signal its agent (pid " + std::to_string(::getpid()) +
               ")");
    } else if (auto decision = steering_.decide(request, view)) {
        core::Envelope reply{from, {control::Done{decision->what.text, view.status.generation}, id}};
        steer(std::move(reply), request, std::move(*decision), view);
    } else {
        refuse(decision.error().message);
    }
}

void LiveJob::steer(core::Envelope reply, const control::Request& request, core::Steering::Decision decision,
                    const core::Overview& view) {
    if (std::holds_alternative<control::DrainNode>(request.command)) {
        core::Envelope& order = decision.orders.front();
        const std::uint64_t ticket = drains_.on_accepted(order.to.peer);
        std::get<control::Leave>(order.message.body).drain = ticket;
        std::get<control::Done>(reply.message.body).drain = ticket;
    }
    if (std::holds_alternative<control::StopJob>(request.command)) {
        stop_wait_.begin(std::move(reply), view, os::now());
    } else {  // Reply first, since the orders may close this connection.
        send(reply.to, std::move(reply.message));
    }
    announce(decision.what);
    tell_other_nodes(decision, view.peers);
    deliver(std::move(decision.orders));
    if (std::holds_alternative<control::RestartJob>(request.command)) {
        parts_.snapshots.notes().put({std::string(wire::kEditsTakenKey), "", view.status.generation});
        parts_.happened(core::RestartRequested{decision.what.text});
    }
}

void LiveJob::on_job_end(int exit_code) {
    exit_code_ = exit_code;
    drains_.on_own_end(exit_code != 0 && parts_.node.are_parts_needed());
}

void LiveJob::obey(core::Party from, const control::Message& order) {
    if (from != core::kRemoteCoordinator && from != core::kThisNode) {
        return;
    }
    const auto explain = [this, from](const std::string& reason) {
        if (from != core::kThisNode && !reason.empty()) {
            announce({wire::EventKind::kSteered, reason});
        }
    };
    if (const auto* wanted = std::get_if<control::ReportRanks>(&order.body)) {
        wire::JobStatus own;
        parts_.node.chronicle().describe(own, 0, 0);
        control::NodeReport report{own.generation, parts_.journal.store(), ::getpid(), parts_.journal.logs()};
        if (wanted->checks_pace) {
            report.ranks = parts_.node.chronicle().ranks();
            pace_.complete(report.ranks, *wanted);
            send(from, {std::move(report), order.id});
            return;
        }
        report.snapshot = parts_.channel.snapshot();
        const StepSpan steps = parts_.channel.steps();
        parts_.snapshots.describe(report, steps.first.value_or(0), steps.last.value_or(0));
        reports_.complete(parts_.node.chronicle().ranks(), *wanted,
                          [this, from, id = order.id, report](RankReports::Ranks ranks) mutable {
                              report.ranks = std::move(ranks);
                              for (wire::RankStatus& rank : report.ranks) {
                                  pace_.add_gpu_use(rank);
                              }
                              send(from, {std::move(report), id});
                          });
    } else if (const auto* witness = std::get_if<control::WitnessWork>(&order.body)) {
        parts_.work.become_witness(witness->generation);
    } else if (const auto* leave = std::get_if<control::Leave>(&order.body)) {
        if (leave->job_stops) {
            send(from, {control::StopConfirmed{}});
        } else {
            drains_.on_order(leave->drain);
        }
        explain(leave->reason);
        parts_.leave(leave->reason, leave->job_stops);
    } else if (const auto* size = std::get_if<control::SetSize>(&order.body)) {
        explain(size->reason);
        if (size->nodes >= parts_.plan.rendezvous.min_nodes && size->nodes <= parts_.plan.rendezvous.max_nodes) {
            parts_.happened(core::Resized{size->nodes});
        }
    }
}

void LiveJob::stay_for(Duration time) {
    is_awaited_ = true;
    awaited_timer_.start(time, [this] {
        is_awaited_ = false;
        parts_.happened(core::NodeTime{});  // Wake the driver, which may be waiting to exit.
    });
}

// Only the coordinator asks Slurm for the time limit, because the other agents just relay the coordinator's status.
void LiveJob::refresh_time_limit() {
    if (parts_.node.coordinates()) {
        slurm_.refresh();
    }
}

void LiveJob::announce(wire::JobEvent what) {
    parts_.say(what.text);
    parts_.node.chronicle().note(std::move(what), os::now());
    parts_.journal.write_news();
}

// Sends a notice about the user's request to the nodes that get no order from `decision`. The other nodes learn of the
// request from their order.
void LiveJob::tell_other_nodes(const core::Steering::Decision& decision, const std::vector<PeerId>& peers) {
    std::set<PeerId> told{PeerId::kLocal};
    for (const core::Envelope& order : decision.orders) {
        told.insert(order.to.peer);
    }
    for (const PeerId peer : peers) {
        if (!told.contains(peer)) {
            parts_.rendezvous.perform(core::ToPort{peer, core::as_notice({decision.what.text})});
        }
    }
}

// ---- what goes out ----------------------------------------------------------------------------------------------

void LiveJob::deliver(core::Envelopes envelopes) {
    for (core::Envelope& envelope : envelopes) {
        send(envelope.to, std::move(envelope.message));
    }
    for (core::Envelope& answer : stop_wait_.take_answers(os::now())) {
        send(answer.to, std::move(answer.message));
    }
    if (exit_code_) {
        parts_.loop.post([this] { parts_.happened(core::NodeTime{}); });  // The driver may be waiting to exit.
    }
    if (const std::optional<Instant> next = core::earliest({inquiries_.next_deadline(), stop_wait_.next_deadline()})) {
        timer_.start(*next - os::now(), [this] { deliver(inquiries_.on_time(os::now())); });
    } else {
        timer_.cancel();
    }
}

void LiveJob::send(core::Party to, control::Message message) {
    const bool is_for_this_agent = to.way == Way::kLocal && own_questions_.contains(to.peer);
    if (auto* const status = std::get_if<wire::JobStatus>(&message.body);
        status != nullptr && parts_.plan.task && !is_for_this_agent) {
        *status = core::with_machines_as_nodes(std::move(*status), parts_.plan.task->nodes);
    }
    if (to == core::kThisNode) {
        parts_.loop.post([this, message = std::move(message)] { on_message(core::kThisNode, message); });
    } else if (to.way != Way::kLocal) {
        for (const wire::ControlChunk& chunk : control::chunks_of(std::move(message))) {
            to.way == Way::kLink ? parts_.rendezvous.perform(core::ToLink{chunk})
                                 : parts_.rendezvous.perform(core::ToPort{to.peer, chunk});
        }
    } else if (const auto call = calls_.find(to.peer); call != calls_.end()) {
        call->second->answer(std::move(message));
    } else if (const auto question = own_questions_.extract(to.peer)) {
        auto* const answer = std::get_if<wire::JobStatus>(&message.body);
        wire::JobStatus status = answer != nullptr ? std::move(*answer) : overview().status;
        for (wire::Finding& finding : status.findings) {
            finding.place.clear();  // The status page is among these askers, and anybody may open it.
        }
        question.mapped()(status);
    }
}

// ---- --gather-events --------------------------------------------------------------------------------------------

void LiveJob::flush_events(bool last) {
    if (held_events_.empty() || !(last || follows() || parts_.node.coordinates())) {
        return;
    }
    for (const std::string& line : std::exchange(held_events_, {})) {
        follows() ? send(core::kRemoteCoordinator, {control::EventLine{line}}) : parts_.events.write_line(line);
    }
}

void LiveJob::on_event_line(core::Party from, const control::EventLine& event) {
    if (event.line.find('\n') != std::string::npos) {
        return;
    }
    if (parts_.plan.gather_events) {
        parts_.events.write_line(event.line);
    } else if (from.way == Way::kPort) {
        send(from, {event});
    }
}

// ---- what this node knows ---------------------------------------------------------------------------------------

bool LiveJob::follows() const {
    return !parts_.node.coordinates() && parts_.node.chronicle().has_coordinator();
}

core::Overview LiveJob::overview() const {
    constexpr std::size_t kShown = 200;
    const plan::LaunchPlan& plan = parts_.plan;
    const plan::Endpoint& endpoint = plan.rendezvous.endpoint;
    const Instant now = os::now();
    core::Overview view = parts_.node.overview(now).value_or(core::Overview());
    wire::JobStatus& status = view.status;
    status.job_id = plan.rendezvous.job_id;
    status.endpoint = endpoint.host.empty() ? "" : host_and_port(endpoint.host, endpoint.port);
    status.program = plan.program.target;
    status.max_restarts = plan.job.max_restarts;
    status.min_nodes = plan.rendezvous.min_nodes;
    status.max_nodes = plan.rendezvous.max_nodes;
    status.began_ms = time_of_day_ms(now - status.account.value_or(parts_.node.account(now)).total);
    status.time_ms = time_of_day_ms(now);
    status.slurm_step = slurm_.step();
    status.time_left = slurm_.time_left();
    if (!parts_.node.coordinates()) {
        status.state = wire::JobState::kNoCoordinator;
        status.waiting =
            follows() ? "the coordinator does not answer" : "looking for the coordinator at " + status.endpoint;
        status.nodes = {
            {.name = plan.node_name, .state = wire::NodeState::kWaiting, .answered = false, .workers = plan.workers}};
        view.peers = {PeerId::kLocal};
    }
    parts_.node.chronicle().describe(status, kShown, time_of_day_ms({}));
    parts_.snapshots.notes().history().merge_into(status.history);
    status.findings = parts_.snapshots.notes().findings().list(now);
    if (!parts_.node.coordinates()) {
        // List only this node. A node that does not coordinate is not told which lost nodes have come back.
        status.nodes.resize(1);
    }
    return view;
}

wire::JobStatus LiveJob::whole_history() const {
    wire::JobStatus status;
    parts_.node.chronicle().describe(status, core::Chronicle::kKept, time_of_day_ms({}));
    parts_.snapshots.notes().history().merge_into(status.history);
    status.findings = parts_.snapshots.notes().findings().list(os::now());
    return status;
}

}  // namespace ddl::run
