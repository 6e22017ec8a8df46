// What all ranks do together in Snapshots::resume(): offer what their nodes have, and fetch what rank 0 chooses.
//
// A copy that turns out to be damaged is left out of the next attempt. Blocks, and throws as the public call does.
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
    std::string fetched_notes{};  // the check's notes of this rank, if only another node had them
};

[[nodiscard]] std::vector<PartRange> parts_on_disk(const AgentParts& agent);

// `contact`: of this rank's PartServer, if it has one. A world of one needs no store. `rules.next` is set here.
[[nodiscard]] Resumed resume_snapshot(SnapshotSession& session, Contact contact,
                                      const std::optional<ddlaunch::Store>& store, ResumeRules rules,
                                      const WaitLimit& limit);

}  // namespace ddl::state
