// Answers the workers' requests to store and list notes, and distributes the notes to all agents, including spares. A
// note is a short text under a key that outlives its worker (wire/job_note.hpp).
//
// SnapshotService owns this object. A new note goes to the coordinator, and from there to every node. A node and its
// coordinator exchange all their notes when they connect. Most notes change only a few times in a training. A mark
// (wire/checkpoint_mark.hpp) may change in every step, so the coordinator pauses between two broadcasts of marks.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/log_level.hpp"
#include "base/message.hpp"
#include "core/live/envelope.hpp"
#include "core/live/findings.hpp"
#include "core/live/job_memory.hpp"
#include "core/live/seeds.hpp"
#include "core/live/state_history.hpp"
#include "net/loop.hpp"
#include "net/timer.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {

class NoteRelay {
public:
    using Send = std::function<void(core::Party, control::Message)>;
    using Say = std::function<void(LogLevel, const UserMessage&)>;
    using NeedsChanged = std::function<void(const core::SnapshotNeeds&)>;
    // Receives each new note by which a worker asks the agents to act: a call for spares, or a request for a restart.
    using WorkerAsked = std::function<void(const wire::JobNote&)>;

    // `follows` returns whether another node is the coordinator.
    NoteRelay(net::Loop& loop, std::string host, core::JobMemory& memory, Send send, std::function<bool()> follows,
              Say say, NeedsChanged needs_changed, WorkerAsked worker_asked);

    // Handles a worker's request, given without its leading magic bytes. Returns the encoded answer, or an empty string
    // if the request is malformed.
    [[nodiscard]] std::string on_request(std::string_view request);
    void on_notes(core::Party from, std::string_view encoded);
    void put(const wire::JobNote& note);
    // Keeps a note for this node's workers only. Its text may be of any length.
    void set_own_note(std::string_view key, std::string text) {
        own_notes_[std::string(key)] = std::move(text);
    }
    // Adds the warning to the job's history on all nodes.
    void record(wire::EventKind kind, const std::string& warning);
    // Takes a finding to all agents, including this one.
    void report(const wire::FindingNote& finding);
    // Sets the callback that runs when a finding of any node is new, has changed, or no longer holds.
    void when_found(std::function<void(const wire::Finding&)> found) {
        found_ = std::move(found);
    }
    [[nodiscard]] core::JobFindings& findings() {
        return findings_;
    }

    void on_round(const wire::Assignment& round);
    // Sets the key for which workers may ask (wire/worker_key.hpp). `store_port` is 0 if no agent serves the store.
    void set_worker_key(std::string key, std::uint16_t store_port);
    void on_welcome();  // Call this when a coordinator has admitted this node.
    // The coordinator calls on_node_ready() when one of its nodes is ready, and on_node_gone() when a node disconnects.
    void on_node_ready(PeerId node);
    void on_node_gone(PeerId node);
    // Call this after the JobMemory has been cleared because this agent now belongs to a different launch of the job.
    void on_launch_replaced();
    // The coordinator calls this when it has chosen the launch's id, which each agent needs before its workers start.
    void tell_launch_to_nodes();

    // Returns the job's resumes from `first_generation` on, earliest first.
    [[nodiscard]] std::vector<wire::ResumeNote> resumes(std::uint64_t first_generation = 0) const;
    // Returns the warnings that a resume differed from the run before it, as far as this node has not printed them.
    [[nodiscard]] std::vector<UserMessage> unseen_differences() const;
    [[nodiscard]] const core::StateHistory& history() const {
        return history_;
    }
    [[nodiscard]] bool takes_snapshots() const {
        return needs_.takes_snapshots;
    }
    [[nodiscard]] const core::JobNotes& known() const {
        return memory_.notes();
    }
    [[nodiscard]] std::optional<std::uint64_t> holding_round() const {
        return holding_round_;
    }
    [[nodiscard]] bool has_note(std::string_view prefix) const {
        return !memory_.notes().with_prefix(prefix).empty();
    }

private:
    [[nodiscard]] std::vector<wire::JobNote> list(std::string_view prefix);
    void act_on(const std::vector<wire::JobNote>& news);
    void update_needs();
    void tell_launch(core::Party to);
    void spread(const std::vector<wire::JobNote>& news);
    void spread_marks();
    void tell_nodes(const std::vector<wire::JobNote>& notes);
    void tell(core::Party to, const std::vector<wire::JobNote>& notes);

    core::StateHistory history_;
    core::JobFindings findings_;
    std::function<void(const wire::Finding&)> found_;
    core::Seeds seeds_;
    core::JobMemory& memory_;
    Send send_;
    std::function<bool()> follows_;
    Say say_;
    NeedsChanged needs_changed_;
    WorkerAsked worker_asked_;
    core::SnapshotNeeds needs_;
    std::optional<std::uint64_t> holding_round_;
    bool has_warned_ = false;
    std::map<std::string, std::string, std::less<>> own_notes_;
    std::string worker_key_;
    std::uint16_t store_port_ = 0;
    std::set<std::string> own_differences_;  // The warnings about differing resumes that this node has printed.
    std::set<PeerId> nodes_;                 // The nodes that this node coordinates.
    // The keys of the marks that have changed since the last broadcast of marks.
    std::set<std::string> unsent_marks_;
    net::Timer mark_pause_;
    bool is_pausing_ = false;
};

}  // namespace ddl::run
