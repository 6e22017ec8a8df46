// A YAML or JSON file of settings as a tree, with the lines that messages name.
//
// Used by readers of other tools' configuration (plan/launchers/accelerate_config). Scalars are told apart as Python's
// loaders do, since the tools that wrote these files are Python's: `yes` is a switch, `1e8` is a text, `010` is 8. `<<`
// takes in another section, as there. Any line ends. Bounded: 1 MiB, 10,000 nodes, 20 levels. Reads no file itself;
// nothing throws. yaml-cpp is known to yaml_tree.cpp alone, nlohmann to json_tree.cpp.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/config/yaml_abi.hpp"

namespace ddl::plan {

struct ConfigNode {
    enum class Kind : std::uint8_t { kNull, kSwitch, kWhole, kDecimal, kText, kList, kMap };

    Kind kind = Kind::kNull;
    int line = 1;                   // where its key is, or it itself
    std::string key;                // of an entry of a map; each is there once
    std::string written;            // a scalar as it stands in the file, without quotes
    std::string text;               // a scalar as Python prints it: "True", "1.0", "None"
    std::vector<ConfigNode> items;  // of a list or a map
};

inline constexpr std::size_t kMaxConfigBytes = 1U << 20U;
inline constexpr std::size_t kMaxConfigNodes = 10'000;
inline constexpr int kMaxConfigDepth = 20;
inline constexpr const char* kTooLong = "larger than 1 MiB, the limit for a config file";

// `file` is its name, for messages: "config.yaml:3: ...".
[[nodiscard]] Result<ConfigNode> read_yaml(const DdlYamlModule& module, std::string_view text, const std::string& file);
[[nodiscard]] Result<ConfigNode> read_json(std::string_view text, const std::string& file);

[[nodiscard]] ConfigNode text_scalar(std::string_view text);      // in quotes: never anything but a text
[[nodiscard]] ConfigNode plain_scalar(std::string_view written);  // kind and texts of a YAML scalar without quotes

[[nodiscard]] std::string file_line(const std::string& file, int line);  // "config.yaml:3"

}  // namespace ddl::plan
