// Any text as a hostfile and as a filter over it: what is kept is in the pool, in its order, and never empty.
#include <algorithm>
#include <string_view>

#include "fuzz_target.hpp"
#include "plan/hosts/hostfile.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view input(reinterpret_cast<const char*>(data), size);
    const std::size_t end = input.find('\n');
    const std::string_view filter = input.substr(0, end);
    for (const auto& host : ddl::plan::parse_node_file(input).value_or(std::vector<ddl::plan::HostSlots>())) {
        ddl::fuzz::promise(ddl::plan::check_host_name(host.host) && !host.slots.empty(),
                           "a node has a name and a slot");
    }
    const auto file = ddl::plan::parse_hostfile(end == std::string_view::npos ? input : input.substr(end + 1), "f");
    if (!file) {
        return 0;
    }
    ddl::fuzz::promise(!file->hosts.empty(), "a file that is taken names a host");
    for (const auto& host : file->hosts) {
        ddl::fuzz::promise(host.host.front() != '-' && host.host.back() != '@' &&
                               host.host.find_first_of(",;'\"\\$`[") == std::string::npos,
                           "no name means anything else to ssh, pdsh or a shell");
    }
    for (auto* narrow : {&ddl::plan::include_hosts, &ddl::plan::exclude_hosts}) {
        const auto left = (*narrow)(file->hosts, filter);
        auto at = file->hosts.begin();
        for (std::size_t i = 0; left && i < left->size(); ++i) {
            const auto& kept = (*left)[i];
            at = std::find_if(at, file->hosts.end(), [&kept](const auto& host) { return host.host == kept.host; });
            ddl::fuzz::promise(at != file->hosts.end(), "hosts keep the file's order");
            ddl::fuzz::promise(!kept.slots.empty(), "a host without slots is dropped");
            ddl::fuzz::promise(std::is_sorted(kept.slots.begin(), kept.slots.end()), "slots are ascending");
        }
    }
    return 0;
}
