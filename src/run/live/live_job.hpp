// Sends and receives this agent's control messages (wire/control/message.hpp), such as status requests, and carries out
// those that are addressed to this agent.
//
// Driver owns this object. It sits between the sockets and core::Node and filters out the control messages, so the
// membership logic never sees a client that only makes a request. It uses the job's existing connections, and is idle
// until a message arrives.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/live/inquiries.hpp"
#include "core/live/steering.hpp"
#include "core/live/stop_wait.hpp"
#include "run/live/client_checks.hpp"
#include "run/live/drain_outcomes.hpp"
#include "run/live/import_relay.hpp"
#include "run/live/journal.hpp"
#include "run/live/local_call.hpp"
#include "run/live/pace_watch.hpp"
#include "run/live/rank_reports.hpp"
#include "run/live/slurm_facts.hpp"
#include "run/rendezvous.hpp"
#include "run/snapshots/service.hpp"

namespace ddl::run {

struct LiveParts {
    net::Loop& loop;
    Children& children;
    const plan::LaunchPlan& plan;
    core::Node& node;
    Rendezvous& rendezvous;
    Journal& journal;
    EventLog& events;
    LogPump& pump;
    WorkerChannel& channel;
    SnapshotService& snapshots;
    HardwareWatch& hardware;
    StackReader& stacks;
    Neighbours& neighbours;
    ProgressWatch& progress;
    WorkWatch& work;
    std::function<void(core::NodeEvent)> happened;
    std::function<void(const std::string&)> say;
    // Prints a message on this node and logs it as an event, even if other nodes print the same message.
    NoteRelay::Say say_here;
    std::function<void(const std::string& why, bool job_stops)> leave;
};

class LiveJob {
public:
    explicit LiveJob(LiveParts parts);

    // Handles the event if it is a control message, and passes other events on to LiveParts::happened.
    void filter(core::NodeEvent event);
    // Collects the job's status and passes it to `done`, following the contract of wire::StatusSource. `window` is the
    // time over which to sample the workers, as in control::GetStatus.
    void ask(std::function<void(const wire::JobStatus&)> done, std::optional<Duration> window = std::nullopt);
    [[nodiscard]] auto detailed_source() {
        return std::bind_front(&LiveJob::ask, this);
    }
    // Collects the activity of all ranks to judge whether the job hangs, and delivers the result as a core::JobExamined
    // event. If `inspects` is set, the nodes also inspect their workers' stacks.
    void examine_job(bool inspects);
    void check_client(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done) {
        client_checks_.ask(client, server, std::move(done));
    }
    [[nodiscard]] ImportRelay& imports() {
        return imports_;
    }
    [[nodiscard]] PaceWatch& pace() {
        return pace_;
    }
    [[nodiscard]] wire::JobStatus whole_history() const;
    void send(core::Party to, control::Message message);
    // Returns whether another node coordinates.
    [[nodiscard]] bool follows() const;
    // For --gather-events: sends the events that were held back while there was no coordinator. If `last` is set and
    // there is still no coordinator, the events are written to this node's own log.
    void flush_events(bool last = false);
    void on_job_end(int exit_code);
    // Whether a `ddlaunch stop` command still waits for its answer, for which this agent needs its connections.
    [[nodiscard]] bool owes_answer_to_stop() const {
        return stop_wait_.next_deadline() || inquiries_.has_open_stop();
    }
    // Whether `ddlaunch restart` or `drain` is polling this agent, and would miss its result if the agent exited now.
    [[nodiscard]] bool is_awaited() const {
        return is_awaited_;
    }

private:
    void on_examined(const wire::JobStatus& status, const std::vector<PeerId>& peers, bool was_inspected);
    void on_work_stopped(core::Party from, const control::WorkStopped& word);
    [[nodiscard]] PaceWatch::Parts pace_parts();
    void on_port_said(core::PortSaid said);
    void on_local_call(os::Fd fd, std::string_view bytes);
    void on_chunk(core::Party from, const wire::ControlChunk& chunk);
    void on_message(core::Party from, control::Message message);
    void on_request_from_outside(const core::PortArrived& caller, core::Party from, std::uint64_t id,
                                 control::Request request);
    void on_request(core::Party from, std::uint64_t id, const control::Request& request);
    void steer(core::Envelope reply, const control::Request& request, core::Steering::Decision decision,
               const core::Overview& view);
    void on_event_line(core::Party from, const control::EventLine& event);
    void obey(core::Party from, const control::Message& order);
    void stay_for(Duration time);
    void refresh_time_limit();
    void announce(wire::JobEvent what);
    void tell_other_nodes(const core::Steering::Decision& decision, const std::vector<PeerId>& peers);
    void deliver(core::Envelopes letters);
    [[nodiscard]] core::Overview overview() const;

    LiveParts parts_;
    core::Inquiries inquiries_;
    core::Steering steering_;
    core::StopWait stop_wait_;
    DrainOutcomes drains_;
    RankReports reports_;
    PaceWatch pace_;
    ClientChecks client_checks_;
    ImportRelay imports_;
    SlurmFacts slurm_;
    net::Timer slurm_timer_;
    net::Timer timer_;
    net::Timer awaited_timer_;
    bool is_awaited_ = false;
    std::optional<int> exit_code_;
    // The connections to the agent's port that have not yet sent an agent's message. core::Node is told of a connection
    // only when it sends such a message.
    std::map<PeerId, core::PortArrived> strangers_;
    std::map<core::Party, control::Reader> readers_;
    std::map<PeerId, std::unique_ptr<LocalCall>> calls_;
    std::map<PeerId, std::function<void(const wire::JobStatus&)>> own_questions_;
    std::uint32_t last_local_ = 0;
    std::vector<std::string> held_events_;
};

}  // namespace ddl::run
