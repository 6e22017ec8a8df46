// The questions of `ddlaunch config`, and the lines of a config file that the answers make.
//
// Pure: whoever calls it brings the person (ddlaunch config), a test brings a list of answers. An empty answer takes
// the default that the question shows; a bad one is asked for again with the reason. Nothing is asked that an earlier
// answer has settled.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/config/config_file.hpp"

namespace ddl::plan {

struct Person {
    std::function<std::optional<std::string>(const std::string& question)> ask;  // nullopt: will say no more
    std::function<void(const std::string& line)> tell;
};

// `host_name`: this machine's, offered as the place to meet.
[[nodiscard]] Result<std::vector<ConfigLine>> ask_for_config(const Person& person, const std::string& host_name);

// As if Enter had been the answer to everything.
[[nodiscard]] std::vector<ConfigLine> default_config();

// How to start a job with the file, as lines to copy.
[[nodiscard]] std::string how_to_use(const std::vector<ConfigLine>& lines, const std::string& path);

}  // namespace ddl::plan
