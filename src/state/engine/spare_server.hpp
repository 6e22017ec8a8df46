// Serves a spare's parts to the ranks of a round that does not include this node.
//
// A spare has no workers, so its agent runs this in a helper process. It never takes a copy, and never writes.
// Besides the directories that this node has used, it serves the one that rank 0 names, which an earlier launch may
// have filled.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "wire/snapshot_name.hpp"
#include "wire/spare_notes.hpp"

namespace ddl::state {

struct SpareParts {
    std::map<wire::PartName, int> held;  // their descriptors
    std::vector<std::pair<std::string, wire::TrainingKey>> directories;
};

// Calls `announce` with the text of this spare's note, and serves until the process is killed. Throws if it cannot
// listen. `offer_records` is answer_for_records() of ../training/record_offer.hpp.
void serve_as_spare(const SpareParts& parts, const wire::SpareCall& call,
                    const std::function<void(const std::string&)>& announce,
                    const std::function<std::string(const std::string&)>& offer_records);

}  // namespace ddl::state
