// ddlaunch's own config file (--config FILE): one `flag: value` on a line, names as those of the flags.
//
// Blank lines are skipped, and YAML's --- and ... with them. Names may be in any letter case. # begins a comment at the
// start of a line or behind a blank. A value, or what is behind the = of `env: NAME=VALUE`, may stand in quotes; then
// it ends at the closing one, # included. Switches take yes or no. Only `env` may be there more than once. Used by cli
// for --config and by the `config` command, which writes such files; reads no file itself.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/requested.hpp"

namespace ddl::plan {

struct ConfigLine {
    Flag flag{};
    std::string value;  // "1" or "0" for a switch
    int line = 0;       // from 1; unused when written

    friend bool operator==(const ConfigLine&, const ConfigLine&) = default;
};

// `name` is the file's, for messages: "job.conf:3: nnode: no such flag; did you mean nnodes?" In paths and in the
// values of `env`, a leading ~ and $NAME are expanded from `environment`, unless such a value is in single quotes.
[[nodiscard]] Result<std::vector<ConfigLine>> parse_config(std::string_view text, const std::string& name,
                                                           const std::vector<std::string>& environment = {});

// The lines as such a file, each below a comment that says what it means. Fails on a value that no line can hold.
[[nodiscard]] Result<std::string> config_text(const std::vector<ConfigLine>& lines);

// Adds what is in the file, and neither in `requested` nor, for `env`, in the environment (NAME=VALUE texts).
[[nodiscard]] Result<void> add_config(Requested& requested, std::string_view text, const std::string& name,
                                      const std::vector<std::string>& environment);

// "NAME=VALUE", for --env and `env`.
[[nodiscard]] Result<Variable> parse_assignment(std::string_view text, std::string source);

}  // namespace ddl::plan
