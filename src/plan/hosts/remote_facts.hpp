// What a plan for many hosts needs to know of this machine beside HostFacts, as values and injected looks at files.
//
// Gathered by run::start_hosts; made up by tests.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/result.hpp"

namespace ddl::plan {

struct RemoteFacts {
    std::string directory;                                                  // the current one
    std::string own_path;                                                   // of this program
    std::function<Result<std::string>(const std::string& path)> read_file;  // as read_small_file()
    std::function<bool(const std::string& program)> is_installed;           // somewhere in PATH
    // Makes the standard token file, which does not exist yet, and returns its secret.
    std::function<Result<std::string>(std::string path)> make_token;
    // Numeric; none: a name that is not known here. Not set: every name is taken for known.
    std::function<std::vector<std::string>(const std::string& name)> addresses_of = {};
    std::string first_host = {};  // what the others call it, once RemotePlan::first_host was asked
};

}  // namespace ddl::plan
