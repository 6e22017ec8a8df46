// Spreads the workers' checkpoint marks (wire/checkpoint_mark.hpp) to all agents of the job, spares included.
//
// Owned by SnapshotService. News goes to the coordinator at once, and from there to every node. A node and its
// coordinator exchange all their marks when they meet. A job that uses no checkpoints sends nothing.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <string_view>

#include "core/live/envelope.hpp"
#include "core/live/job_memory.hpp"
#include "net/loop.hpp"
#include "net/timer.hpp"

namespace ddl::run {

class MarkRelay {
public:
    using Send = std::function<void(core::Party, control::Message)>;

    // `follows`: whether another node coordinates.
    MarkRelay(net::Loop& loop, core::JobMemory& memory, Send send, std::function<bool()> follows);

    // A worker's request without its magic. Returns the answer; empty: the request is damaged.
    [[nodiscard]] std::string on_request(std::string_view request);
    void on_marks(core::Party from, std::string_view encoded);

    void on_welcome();  // by a coordinator
    void on_node_ready(PeerId node);
    void on_node_gone(PeerId node);

private:
    void spread();
    void tell(core::Party to, std::string encoded);

    core::JobMemory& memory_;
    Send send_;
    std::function<bool()> follows_;
    std::set<PeerId> nodes_;  // that this one coordinates
    net::Timer pause_;
    bool is_pausing_ = false;
    bool has_unsent_news_ = false;
};

}  // namespace ddl::run
