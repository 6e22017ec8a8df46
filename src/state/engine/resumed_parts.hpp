// ResumedParts gives a PieceReader access to all parts of the snapshot that a round resumes from.
//
// A part that this rank has fetched whole is read directly from memory. Any other part is read in byte ranges, from
// this node's agent, from another node's PartServer, or from a disk. A LoadedSnapshot owns the object, which may
// therefore outlive the engine.
#pragma once

#include <map>
#include <optional>

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"
#include "state/pieces/piece_reader.hpp"

namespace ddl::state {

// Puts the task's HolderMap into the store, for the other ranks to read. Rank 0 must call it before any rank can return
// from the resume.
void publish_holders(ddlaunch::Store store, const ResumeTask& task);
// Returns the snapshot of this training on which a read last failed in this launch, or an empty id if no read has
// failed.
[[nodiscard]] wire::SnapshotId last_unreadable_snapshot(wire::TrainingKey key);

class ResumedParts final : public PartAccess {
public:
    // A job with a single rank needs no `store`.
    ResumedParts(const SnapshotSession& session, const ResumeTask& task, std::optional<ddlaunch::Store> store,
                 const WaitLimit& limit);

    // Registers a part that this rank has fetched whole. `contents` must be verified already, and the memory that it
    // points to must outlive this object.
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
    // The limit for the current attempt to read a part.
    WaitLimit limit_;
    // On ranks other than 0, this map is empty until reader_of() reads it from the store.
    HolderMap holders_;
    std::map<std::uint64_t, PartContents> whole_;
    std::map<std::uint64_t, PartReader> readers_;
};

}  // namespace ddl::state
