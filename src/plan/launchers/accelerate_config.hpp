// The configuration file of HuggingFace accelerate, as `accelerate config` writes it: YAML, or JSON.
//
// Read once by whoever was given such a file: `accelerate launch`, and `ddlaunch config --from accelerate`.
// What is in it is checked against the table in plan/launchers/accelerate_settings; what it means for a launch is
// through_accelerate()'s to decide (plan/launchers/accelerate_line), whose Requested has flags and variables of our
// own. Pure: whoever calls reads the file.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/config/yaml_abi.hpp"
#include "plan/launchers/accelerate_settings.hpp"

namespace ddl::plan {

// Loads what reads YAML; called for YAML only.
using YamlSource = std::function<Result<const DdlYamlModule*>()>;

struct AccelerateConfig {
    struct Value {
        std::string text;  // as workers would be told: "True", "1.0"
        int line = 0;
    };

    // What is wrong in a section matters only where that section is in use.
    struct Fault {
        AcceleratePart part;
        std::string message;  // with file and line
    };

    std::string file;
    // By the flag's name, "fsdp_version", whichever section it is in; keys without a value are not there.
    std::map<std::string, Value, std::less<>> values;
    std::vector<std::string> deepspeed_keys;  // of deepspeed_config, in the file's order
    std::vector<Fault> faults;
    std::vector<std::string> notes;  // keys that nobody knows, in sections where accelerate ignores them

    [[nodiscard]] bool has(std::string_view name) const {
        return values.find(name) != values.end();
    }
    [[nodiscard]] std::string text(std::string_view name) const {
        const auto found = values.find(name);
        return found == values.end() ? std::string() : found->second.text;
    }
    [[nodiscard]] std::string origin(std::string_view name) const;  // "config.yaml:3"
};

// JSON if `file` ends in .json. Errors name file, line and what was expected: unknown keys and wrong types at the top,
// no distributed_type, environments that are not ours to launch in.
[[nodiscard]] Result<AccelerateConfig> read_accelerate_config(std::string_view text, const std::string& file,
                                                              const YamlSource& yaml);

// Where accelerate looks if nobody names a file: $HF_HOME, $XDG_CACHE_HOME, ~/.cache. `environment`: NAME=VALUE.
[[nodiscard]] std::string default_accelerate_config(const std::vector<std::string>& environment);

}  // namespace ddl::plan
