// Keeps two living jobs from using one training, also from different hosts (README.md in this folder).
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
    std::string name{};  // of the file; empty: the directory cannot be written, so there is nothing to protect
    os::Fd lock{};
};

// Adds an owner file for a launch that owns the training already.
[[nodiscard]] OwnerClaim add_owner(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch);

// Removes the files of dead owners, and adds one for `launch`. nullopt: another launch owns the training, and lives.
[[nodiscard]] std::optional<OwnerClaim> claim_training(const std::string& directory, wire::TrainingKey key,
                                                       wire::LaunchId launch);

// Returns the name of one of the launch's owner files, or "". It is random, so no other directory has it.
[[nodiscard]] std::string find_owner_file(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch);

// `owners`: the names of owner files in the directory.
[[nodiscard]] bool is_any_owner_alive(const std::string& directory, const std::vector<std::string>& owners);

}  // namespace ddl::state
