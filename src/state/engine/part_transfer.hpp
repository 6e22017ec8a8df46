// This code moves snapshot parts between nodes. It sends the copy of each part to its second holder, and fetches the
// parts that a rank needs when it resumes.
//
// In a job with several nodes, each rank runs a PartServer. The server handles each connection in a separate thread,
// which never waits for another server. A rank that receives a part verifies it, and hands it to its own agent.
#pragma once

#include <atomic>
#include <functional>
#include <string>
#include <thread>

#include "state/engine/committer.hpp"
#include "state/engine/session.hpp"
#include "state/peers/transfer.hpp"
#include "state/pieces/byte_ranges.hpp"

namespace ddl::state {

using OpenPart = std::function<os::Fd(const wire::PartName&, bool is_on_disk)>;

[[nodiscard]] os::Fd open_part(const AgentParts& agent, const wire::PartName& name, bool is_on_disk);

// Accepts connections until `is_closing` is set, and runs `serve` for each in a new thread. If `serve` throws, that
// connection is closed.
void serve_callers(RankListener& listener, const std::atomic<bool>& is_closing,
                   const std::function<void(ByteStream&)>& serve);

using ListParts = std::function<ResumeOffer(wire::TrainingKey)>;
// A callback that adds a directory to those from which a spare node serves the training's files. It returns the parts
// in that directory, or nothing if the spare was serving the directory already.
using AddDirectory = std::function<std::vector<PartRange>(wire::TrainingKey, const std::string&)>;

// A callback that answers the request of fetch_records(). Both texts are opaque here; src/state/training defines them.
using OfferRecords = std::function<std::string(const std::string&)>;

// Handles one request on a spare node. A spare serves reads as a PartServer does, and also lists its parts of a
// training.
void answer_as_spare(ByteStream& caller, const OpenPart& open, const ListParts& list, const AddDirectory& add_directory,
                     const OfferRecords& offer_records);
// Sends `request`, a query for training records, to a spare node. Returns the answer, or "" if the spare gives none.
[[nodiscard]] std::string fetch_records(const SnapshotSession& session, const Contact& spare,
                                        const std::string& request, const WaitLimit& limit);
[[nodiscard]] Result<ResumeOffer> fetch_offer(const SnapshotSession& session, const Contact& spare,
                                              const WaitLimit& limit);

class PartServer {
public:
    explicit PartServer(SnapshotSession& session);
    PartServer(const PartServer&) = delete;
    PartServer& operator=(const PartServer&) = delete;
    // Marks the whole session as closing, and waits for the server's threads.
    ~PartServer();

    [[nodiscard]] const Contact& contact() const {
        return listener_.contact();
    }

private:
    void serve(ByteStream& caller);
    [[nodiscard]] std::string take_copy(ByteStream& caller, const wire::PartName& name, bool is_surplus);
    [[nodiscard]] StateBuffer surplus_buffer(std::uint64_t index);

    SnapshotSession& session_;
    RankListener listener_;
    std::atomic<bool> has_told_of_surplus_ = false;
    std::thread thread_;
};

struct CopyResult {
    CopyOutcome outcome = CopyOutcome::kHeld;
    // The reason why the peer has no copy. It is empty if the outcome is kHeld.
    std::string error{};
};

// Sends the sealed part in `file` to `peer`. The outcome kHeld means that the peer's agent held the part before the
// peer's node began to leave. The call fails at once if the peer's process has ended, and after 10 s if its host does
// not answer.
[[nodiscard]] CopyResult copy_to(SnapshotSession& session, const Peer& peer, const wire::PartName& name, int file);

// Fetches a whole part from this node or another, and verifies it. An error says why that copy cannot be used.
[[nodiscard]] Result<Image> fetch_part(SnapshotSession& session, const ResumeTask::Fetch& fetch,
                                       const WaitLimit& limit);

// Describes where a copy of a part is stored, for use in messages.
[[nodiscard]] std::string place_of_copy(const AgentParts& agent, const PartSource& source);
[[nodiscard]] Result<void> verify_local_copy(const AgentParts& agent, const PartSource& source);

// Both functions read byte ranges of a part without verifying them: read_local_ranges() from a copy on this node, and
// fetch_ranges() from a copy on another node. An error has `is_missing` set if the copy is no longer in memory, or if
// the other node does not send the bytes.
[[nodiscard]] Result<void> read_local_ranges(const AgentParts& agent, const PartSource& source,
                                             std::span<const ByteRange> ranges, const RangeConsumer& consume);
[[nodiscard]] Result<void> fetch_ranges(const ddlaunch::World& world, const std::string& key,
                                        const ResumeTask::Fetch& fetch, std::span<const ByteRange> ranges,
                                        const RangeConsumer& consume, const WaitLimit& limit);

}  // namespace ddl::state
