// What the C interfaces of snapshots share: the handle, and the way from exceptions to statuses.
//
// For c_snapshots.cpp and ../training/c_training.cpp.
#pragma once

#include <string>
#include <utility>

#include "ddlaunch/snapshots.h"
#include "ddlaunch/snapshots.hpp"
#include "worker/c_calls.hpp"

struct ddl_snapshots {
    ddlaunch::Snapshots snapshots;
    std::string folder{};    // the last folder that a call has returned
    std::string observed{};  // the last observations that a call has returned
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
