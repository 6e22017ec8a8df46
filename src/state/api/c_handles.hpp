// Defines the opaque handles of the C interface to snapshots, and status_of(), which converts exceptions into status
// codes.
//
// c_check.cpp, c_snapshots.cpp, c_pieces.cpp and c_training.cpp share this header.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "ddlaunch/detail/pieces.h"
#include "ddlaunch/snapshots.h"
#include "state/training/open_training.hpp"
#include "worker/c_calls.hpp"

struct ddl_snapshots {
    ddl::state::OpenTraining::Pointer training;
    std::string folder{};  // owns the string that ddl_snapshots_folder() returned last
    std::vector<ddl::state::CheckedTensor> checked{};
};

struct ddl_snapshot {
    std::unique_ptr<ddl::state::LoadedSnapshot> loaded;
    std::string folder{};
    std::map<int, std::vector<ddl_piece>> tables{};  // owns the tables that ddl_snapshot_pieces() returned, by rank
    bool is_misfit = false;
};

namespace ddl::worker::c {

template <class Action>
ddl_status status_of(const void* handle, Action&& action) {
    return with_message(nullptr, 0, [&] {
        need(handle, "the handle");
        std::forward<Action>(action)();
    });
}

}  // namespace ddl::worker::c
