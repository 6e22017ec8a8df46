// Distributes the workers' checkpoint marks to all agents of the job, including spares. A mark records how far the job
// has got with the checkpoints of one directory (wire/checkpoint_mark.hpp).
//
// SnapshotService owns this object. A new mark goes to the coordinator at once, and from there to every node. A node
// and its coordinator exchange all their marks when they connect. A job that uses no checkpoints sends nothing.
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

    // `follows` returns whether another node is the coordinator.
    MarkRelay(net::Loop& loop, core::JobMemory& memory, Send send, std::function<bool()> follows);

    // Handles a worker's request, given without its leading magic bytes. Returns the encoded answer, or an empty string
    // if the request is malformed.
    [[nodiscard]] std::string on_request(std::string_view request);
    void on_marks(core::Party from, std::string_view encoded);

    void on_welcome();  // Call this when a coordinator has admitted this node.
    void on_node_ready(PeerId node);
    void on_node_gone(PeerId node);

private:
    void spread();
    void tell(core::Party to, std::string encoded);

    core::JobMemory& memory_;
    Send send_;
    std::function<bool()> follows_;
    std::set<PeerId> nodes_;  // The nodes that this node coordinates.
    net::Timer pause_;
    bool is_pausing_ = false;
    bool has_unsent_news_ = false;
};

}  // namespace ddl::run
