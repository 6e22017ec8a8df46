// What ddlaunch does for people beside launching: sub-commands that start no job.
//
// Made by cli from the command line, done by run::do_chore().
#pragma once

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "plan/config/config_file.hpp"

namespace ddl::plan {

// `ddlaunch config`: write a file for --config.
struct WriteConfig {
    std::optional<std::vector<ConfigLine>> lines;  // nullopt: ask for them
    std::vector<std::string> notes;                // about where they come from
    std::string output;
    bool force = false;  // replace a file that is there
};

// `ddlaunch env`: this machine as a block of text for a bug report.
struct DescribeMachine {
    std::string version;  // of ddlaunch
};

// One of the workers that `ddlaunch test` starts.
struct WorkForTest {};

// What `ddlaunch ray` starts on each node: its part of a Ray cluster, and on the first one the user's command.
struct RayNode {
    std::vector<std::string> options;  // for `ray start`, as --name=value
    std::vector<std::string> command;
};

using Chore = std::variant<WriteConfig, DescribeMachine, WorkForTest, RayNode>;

}  // namespace ddl::plan
