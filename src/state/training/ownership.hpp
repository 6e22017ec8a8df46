// Prevents two running jobs from using the same training, even if they run on different hosts (README.md in this
// folder).
//
// A rank creates and locks an owner file, and hands it to its agent, which touches it every second until it ends. These
// calls block: for up to 8 s if an owner on another host was killed, and for minutes while an owner is being stopped.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "os/fd.hpp"
#include "wire/state_ids.hpp"

namespace ddl::state {

struct OwnerClaim {
    // The name of the owner file. It is empty if no file was created, for example because the directory is read-only.
    std::string name{};
    os::Fd lock{};
};

// Adds an owner file for a launch that owns the training already.
[[nodiscard]] OwnerClaim add_owner(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch);

// Whether another launch than `launch` runs the training. It waits for one that is being stopped.
[[nodiscard]] bool is_training_running(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch);

// Claims the training for `launch`: it removes the owner files of dead launches, and creates a new one. Returns nullopt
// if another launch that is still running owns the training.
[[nodiscard]] std::optional<OwnerClaim> claim_training(const std::string& directory, wire::TrainingKey key,
                                                       wire::LaunchId launch);

// Returns the name of one of the launch's owner files, or "" if there is none. The name has a random part, so a node
// that sees a file of that name is looking at the same directory.
[[nodiscard]] std::string find_owner_file(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch);

// Whether any of the owner files in `directory` that are named in `owners` belongs to a job that is still running.
[[nodiscard]] bool is_any_owner_alive(const std::string& directory, const std::vector<std::string>& owners);

}  // namespace ddl::state
