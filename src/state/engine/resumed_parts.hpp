// The parts of the snapshot that a round resumes from, as a PieceReader sees them.
//
// A part that this rank has fetched whole is read in place. Others are read by ranges, from this node's agent, another
// node's PartServer or a disk. A LoadedSnapshot owns the object, which may therefore outlive the engine.
#pragma once

#include <map>
#include <optional>

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"
#include "state/pieces/piece_reader.hpp"

namespace ddl::state {

// Rank 0 calls it before any rank can leave the resume.
void publish_holders(ddlaunch::Store store, const ResumeTask& task);
// Returns the last snapshot of this training of which a rank of this launch could not read a part.
[[nodiscard]] wire::SnapshotId last_unreadable_snapshot(wire::TrainingKey key);

class ResumedParts final : public PartAccess {
public:
    // A world of one needs no store.
    ResumedParts(const SnapshotSession& session, const ResumeTask& task, std::optional<ddlaunch::Store> store,
                 const WaitLimit& limit);

    // The contents are verified, and their memory outlives this object.
    void add_whole(std::uint64_t part, const PartContents& contents) {
        whole_[part] = contents;
    }

    [[nodiscard]] PieceTable read_table(std::uint64_t part) override;
    void read(std::uint64_t part, const std::vector<PartStretch>& stretches, const PartReader::Fill& fill) override;

private:
    [[nodiscard]] std::uint64_t own_node() const;
    [[nodiscard]] PartCopy open_copy(const wire::PartName& name, const HolderMap::Copy& copy);
    [[nodiscard]] PartReader& reader_of(std::uint64_t part);
    void read_or_throw(std::uint64_t part, const std::function<Result<void>(PartReader&)>& attempt);

    const ddlaunch::World world_;
    const std::string key_;
    const AgentParts agent_;
    const wire::SnapshotId id_;
    const std::chrono::milliseconds timeout_;
    std::optional<ddlaunch::Round> round_;
    std::optional<ddlaunch::Store> store_;
    WaitLimit limit_;    // for the attempt that is under way
    HolderMap holders_;  // without nodes until it is read from the store
    std::map<std::uint64_t, PartContents> whole_;
    std::map<std::uint64_t, PartReader> readers_;
};

}  // namespace ddl::state
