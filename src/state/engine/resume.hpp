// Implements the collective part of Snapshots::resume(). Each rank reports which snapshot parts its node has, rank 0
// chooses a snapshot, and each rank fetches its parts of that snapshot.
//
// If a copy turns out to be damaged, the ranks try again without it. resume_snapshot() blocks, and throws the same
// exceptions as Snapshots::resume().
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "state/engine/resume_plan.hpp"
#include "state/engine/session.hpp"
#include "state/memory/image.hpp"

namespace ddl::state {

struct Resumed {
    ResumeTask task;
    std::optional<Image> own{};
    std::optional<Image> replicated{};
    bool is_from_memory = true;
    // This rank's notes for the check of the resume (check_notes.hpp), if they had to be fetched from another node.
    std::string fetched_notes{};
};

[[nodiscard]] std::vector<PartRange> parts_on_disk(const AgentParts& agent);

// Performs the resume together with all other ranks. `contact` is the address of this rank's PartServer, if it has one.
// A job with a single rank needs no `store`. The function sets `rules.next` itself.
[[nodiscard]] Resumed resume_snapshot(SnapshotSession& session, Contact contact,
                                      const std::optional<ddlaunch::Store>& store, ResumeRules rules,
                                      const WaitLimit& limit);

}  // namespace ddl::state
