#include "os/infiniband.hpp"

#include <algorithm>
#include <filesystem>
#include <set>

#include "base/text.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

std::filesystem::directory_iterator entries_of(const std::filesystem::path& folder) {
    std::error_code ignored;
    return {folder, ignored};
}

constexpr const char* kAdapters = "/sys/class/infiniband";

// Returns the adapters whose /dev/infiniband/uverbsN one of these processes has open. A process that has no adapter
// open may be a wrapper script, so its children are searched too.
std::set<std::string> open_adapters(std::vector<int> pids) {
    std::set<std::string> adapters;
    for (std::size_t next = 0; next < pids.size(); ++next) {
        bool has_any = false;
        for (const auto& descriptor : entries_of("/proc/" + std::to_string(pids[next]) + "/fd")) {
            std::error_code ignored;
            const std::string file = std::filesystem::read_symlink(descriptor, ignored).filename().string();
            if (file.starts_with("uverbs")) {
                adapters.emplace(trim(read_whole("/sys/class/infiniband_verbs/" + file + "/ibdev").value_or("")));
                has_any = true;
            }
        }
        if (!has_any) {
            std::ranges::copy(children_of(pids[next]), std::back_inserter(pids));
        }
    }
    return adapters;
}

}  // namespace

bool has_infiniband() {
    return entries_of(kAdapters) != std::filesystem::directory_iterator();
}

std::vector<PortHealth> infiniband_ports(const std::vector<int>& worker_pids) {
    const std::set<std::string> open = has_infiniband() ? open_adapters(worker_pids) : std::set<std::string>();
    std::vector<PortHealth> ports;
    for (const auto& adapter : entries_of(kAdapters)) {
        for (const auto& port : entries_of(adapter.path() / "ports")) {
            const std::string state = read_whole(port.path() / "state").value_or("");  // "4: ACTIVE", "1: DOWN"
            const std::string downs = read_whole(port.path() / "counters/link_downed").value_or("");
            ports.push_back({adapter.path().filename().string() + ":" + port.path().filename().string(),
                             state.find("ACTIVE") != std::string::npos, parse_integer(trim(downs)) > 0,
                             open.contains(adapter.path().filename().string())});
        }
    }
    return ports;
}

}  // namespace ddl::os
