// Answers the workers' requests of wire/job_note.hpp, and spreads their notes to all agents, spares included.
//
// Owned by SnapshotService. A new note goes to the coordinator, and from there to every node. A node and its
// coordinator exchange all their notes when they meet. Notes change a few times in a training, so nothing is batched.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/log_level.hpp"
#include "base/message.hpp"
#include "core/live/envelope.hpp"
#include "core/live/job_memory.hpp"
#include "core/live/state_history.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {

class NoteRelay {
public:
    using Send = std::function<void(core::Party, control::Message)>;
    using Say = std::function<void(LogLevel, const UserMessage&)>;
    using NeedsChanged = std::function<void(const core::SnapshotNeeds&)>;
    using SparesCalled = std::function<void(const wire::JobNote&)>;

    // `follows`: whether another node coordinates.
    NoteRelay(std::string host, core::JobMemory& memory, Send send, std::function<bool()> follows, Say say,
              NeedsChanged needs_changed, SparesCalled spares_called);

    // A worker's request without its magic. Returns the answer; empty: the request is damaged.
    [[nodiscard]] std::string on_request(std::string_view request);
    void on_notes(core::Party from, std::string_view encoded);
    void put(const wire::JobNote& note);
    void record(wire::EventKind kind, const std::string& warning);  // adds it to the history on all nodes

    void on_round(const wire::Assignment& round);
    void on_welcome();  // a coordinator has admitted this node
    void on_node_ready(PeerId node);
    void on_node_gone(PeerId node);
    // The memory has just been emptied for another launch.
    void on_launch_replaced();

    [[nodiscard]] std::vector<wire::ResumeNote> resumes(std::uint64_t first_generation = 0) const;  // earliest first
    // Returns the verdicts "differs" that only other nodes have printed.
    [[nodiscard]] std::vector<UserMessage> unseen_differences() const;
    [[nodiscard]] const core::StateHistory& history() const {
        return history_;
    }
    [[nodiscard]] bool takes_snapshots() const {
        return needs_.takes_snapshots;
    }
    [[nodiscard]] bool has_note(std::string_view prefix) const {
        return !memory_.notes().with_prefix(prefix).empty();
    }

private:
    void act_on(const std::vector<wire::JobNote>& news);
    void update_needs();
    void tell_launch(core::Party to);
    void spread(const std::vector<wire::JobNote>& news);
    void tell(core::Party to, const std::vector<wire::JobNote>& notes);

    core::StateHistory history_;
    core::JobMemory& memory_;
    Send send_;
    std::function<bool()> follows_;
    Say say_;
    NeedsChanged needs_changed_;
    SparesCalled spares_called_;
    core::SnapshotNeeds needs_;
    bool has_warned_ = false;
    wire::JobNote fault_history_;
    std::set<std::string> own_differences_;  // the verdicts "differs" that this node has printed
    std::set<PeerId> nodes_;                 // the nodes that this node coordinates
};

}  // namespace ddl::run
