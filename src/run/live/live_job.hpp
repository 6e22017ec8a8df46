// Carries control messages (wire/control/message.hpp) to and from this agent, and obeys those for it.
//
// Owned by Driver. It stands between the sockets and core::Node and takes out what is its own, so membership never
// learns that somebody has asked. It uses the connections that the job has anyway, and is idle until a message comes.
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
#include "run/live/client_checks.hpp"
#include "run/live/import_relay.hpp"
#include "run/live/journal.hpp"
#include "run/live/local_call.hpp"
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
    const LogPump& pump;
    WorkerChannel& channel;
    SnapshotService& snapshots;
    HardwareWatch& hardware;
    StackReader& stacks;
    Neighbours& neighbours;
    ProgressWatch& progress;
    WorkWatch& work;
    bool by_starter;        // then the token may be one that no person knows
    bool is_authenticated;  // whoever has a session at the port has proved that they may
    std::function<void(core::NodeEvent)> happened;
    std::function<void(const std::string&)> say;
    NoteRelay::Say say_here;  // with an event, whether or not other nodes say the same
    std::function<void(const std::string& why, bool job_stops)> leave;
};

class LiveJob {
public:
    explicit LiveJob(LiveParts parts);

    void filter(core::NodeEvent event);  // passes on to `happened` what is not its own
    // As wire::StatusSource says. `window`: see control::GetStatus.
    void ask(std::function<void(const wire::JobStatus&)> done, std::optional<Duration> window = std::nullopt);
    [[nodiscard]] auto detailed_source() {
        return std::bind_front(&LiveJob::ask, this);
    }
    void examine_job(bool inspects);  // answers with core::JobExamined
    void check_client(const net::SocketEnd& client, const net::SocketEnd& server, net::ClientVerdict done) {
        client_checks_.ask(client, server, std::move(done));
    }
    [[nodiscard]] ImportRelay& imports() {
        return imports_;
    }
    [[nodiscard]] wire::JobStatus whole_history() const;
    void send(core::Party to, control::Message message);
    // Returns whether another node coordinates.
    [[nodiscard]] bool follows() const;
    // --gather-events: sends what was held back for want of a coordinator. `last`: what cannot be sent is written here.
    void flush_events(bool last = false);
    void on_job_end(int exit_code) {
        exit_code_ = exit_code;
    }
    [[nodiscard]] bool is_awaited() const {  // by a `ddlaunch restart`, which would miss its verdict if this agent left
        return is_awaited_;
    }

private:
    void on_examined(const wire::JobStatus& status, const std::vector<PeerId>& peers, bool was_inspected);
    void on_work_stopped(core::Party from, const control::WorkStopped& word);
    void on_port_said(core::PortSaid said);
    void on_local_call(os::Fd fd, std::string_view bytes);
    void on_chunk(core::Party from, const wire::ControlChunk& chunk);
    void on_message(core::Party from, control::Message message);
    void on_request_from_outside(const core::PortArrived& caller, core::Party from, std::uint64_t id,
                                 control::Request request);
    void on_request(core::Party from, std::uint64_t id, const control::Request& request);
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
    RankReports reports_;
    ClientChecks client_checks_;
    ImportRelay imports_;
    SlurmFacts slurm_;
    net::Timer slurm_timer_;
    net::Timer timer_;
    net::Timer awaited_timer_;
    bool is_awaited_ = false;
    std::optional<int> exit_code_;
    int refused_requests_ = 0;
    std::map<PeerId, core::PortArrived> strangers_;  // at the port; core hears of one when it speaks as an agent
    std::map<core::Party, control::Reader> readers_;
    std::map<PeerId, std::unique_ptr<LocalCall>> calls_;
    std::map<PeerId, std::function<void(const wire::JobStatus&)>> own_questions_;
    std::uint32_t last_local_ = 0;
    std::vector<std::string> held_events_;
};

}  // namespace ddl::run
