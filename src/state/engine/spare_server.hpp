// A spare is a node of the job that takes no part in the current round. This code serves the snapshot parts that a
// spare still has to the ranks of that round.
//
// A spare has no workers, so its agent runs the server in a helper process. The server only reads, and never accepts a
// copy. It serves the directories that this node has used, and also the directory that rank 0 names, where an earlier
// launch may have left files.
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
    // The parts that the agent holds, each with its file descriptor.
    std::map<wire::PartName, int> held;
    std::vector<std::pair<std::string, wire::TrainingKey>> directories;
};

// Starts listening, and calls `announce` with the text of the job note that gives this spare's address. Then it serves
// until the process is killed. Throws if it cannot listen. Pass answer_for_records() from ../training/record_offer.hpp
// as `offer_records`.
void serve_as_spare(const SpareParts& parts, const wire::SpareCall& call,
                    const std::function<void(const std::string&)>& announce,
                    const std::function<std::string(const std::string&)>& offer_records);

}  // namespace ddl::state
