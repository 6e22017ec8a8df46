#include "os/infiniband.hpp"

#include <filesystem>

#include "base/text.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

std::filesystem::directory_iterator entries_of(const std::filesystem::path& folder) {
    std::error_code ignored;
    return {folder, ignored};
}

constexpr const char* kAdapters = "/sys/class/infiniband";

}  // namespace

bool has_infiniband() {
    return entries_of(kAdapters) != std::filesystem::directory_iterator();
}

std::vector<PortHealth> infiniband_ports() {
    std::vector<PortHealth> ports;
    for (const auto& adapter : entries_of(kAdapters)) {
        for (const auto& port : entries_of(adapter.path() / "ports")) {
            const std::string state = read_whole(port.path() / "state").value_or("");  // "4: ACTIVE", "1: DOWN"
            const std::string downs = read_whole(port.path() / "counters/link_downed").value_or("");
            ports.push_back({adapter.path().filename().string() + ":" + port.path().filename().string(),
                             state.find("ACTIVE") != std::string::npos, parse_integer(trim(downs)) > 0});
        }
    }
    return ports;
}

}  // namespace ddl::os
