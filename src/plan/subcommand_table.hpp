// The subcommands as the main help lists them. A mistyped one is compared with their names.
#pragma once

#include <array>
#include <string_view>

namespace ddl::plan {

struct SubcommandInfo {
    std::string_view name;
    std::string_view arguments;
    std::string_view meaning;
};

inline constexpr std::array<SubcommandInfo, 13> kSubcommands = {{
    {"status", "[ENDPOINT]", "show a running job"},
    {"stop", "[ENDPOINT]", "end a running job"},
    {"drain", "NODE", "take a node out of a running job"},
    {"resize", "N", "set how many nodes of a running job work"},
    {"test", "[flags]", "check the nodes with built-in workers"},
    {"ray", "[flags]", "start a Ray cluster on the nodes"},
    {"config", "", "ask questions and write a file for --config"},
    {"token", "", "make a secret that protects all your later jobs"},
    {"replace-torchrun", "", "make this Python environment's torchrun start ddlaunch"},
    {"timeline", "EVENTS...", "draw what --events has written"},
    {"env", "", "describe this machine for a bug report"},
    {"store", "--port N", "serve a store for PyTorch's TCPStore clients"},
    {"help", "[COMMAND]", "show this help, or that of a command"},
}};

}  // namespace ddl::plan
