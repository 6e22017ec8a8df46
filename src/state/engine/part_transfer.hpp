// Moves parts between nodes: copies to their second holder, and what a rank needs when it resumes.
//
// Each rank of a job with several nodes has a PartServer. It serves each caller in a thread, which never waits for
// another server. Whoever receives a part checks it, and hands it to its own agent.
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

// Runs `serve` in a thread for each caller, until `is_closing`. If it throws, the caller sees the connection end.
void serve_callers(RankListener& listener, const std::atomic<bool>& is_closing,
                   const std::function<void(ByteStream&)>& serve);

using ListParts = std::function<ResumeOffer(wire::TrainingKey)>;
// Makes a spare serve the training's files in this directory. Returns them, unless the spare has served them before.
using AddDirectory = std::function<std::vector<PartRange>(wire::TrainingKey, const std::string&)>;

// Answers the request of fetch_records(). Only the folder `training` knows what the two texts mean.
using OfferRecords = std::function<std::string(const std::string&)>;

// A spare serves reads as a PartServer does, and also tells which parts of a training it has.
void answer_as_spare(ByteStream& caller, const OpenPart& open, const ListParts& list, const AddDirectory& add_directory,
                     const OfferRecords& offer_records);
// Returns the spare's answer, or "" if it gives none.
[[nodiscard]] std::string fetch_records(const SnapshotSession& session, const Contact& spare,
                                        const std::string& request, const WaitLimit& limit);
[[nodiscard]] Result<ResumeOffer> fetch_offer(const SnapshotSession& session, const Contact& spare,
                                              const WaitLimit& limit);

class PartServer {
public:
    explicit PartServer(SnapshotSession& session);
    PartServer(const PartServer&) = delete;
    PartServer& operator=(const PartServer&) = delete;
    ~PartServer();  // once the session is closing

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
    std::string error{};  // why the peer has no copy; empty with kHeld
};

// `file` is the sealed part. kHeld means that the peer's agent had the part before the peer began to leave.
// Fails at once if the peer's process has gone, and after 10 s if its host does not answer the call.
[[nodiscard]] CopyResult copy_to(SnapshotSession& session, const Peer& peer, const wire::PartName& name, int file);

// From this node or another. Error: why that copy is of no use.
[[nodiscard]] Result<Image> fetch_part(SnapshotSession& session, const ResumeTask::Fetch& fetch,
                                       const WaitLimit& limit);

[[nodiscard]] std::string place_of_copy(const AgentParts& agent, const PartSource& source);  // for messages
[[nodiscard]] Result<void> verify_local_copy(const AgentParts& agent, const PartSource& source);

// These two read ranges of a copy on this node and on another one, and do not verify them. An error is_missing if the
// copy has left the memory, or if its holder does not deliver.
[[nodiscard]] Result<void> read_local_ranges(const AgentParts& agent, const PartSource& source,
                                             std::span<const ByteRange> ranges, const RangeConsumer& consume);
[[nodiscard]] Result<void> fetch_ranges(const ddlaunch::World& world, const std::string& key,
                                        const ResumeTask::Fetch& fetch, std::span<const ByteRange> ranges,
                                        const RangeConsumer& consume, const WaitLimit& limit);

}  // namespace ddl::state
