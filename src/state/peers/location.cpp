#include "state/peers/location.hpp"

#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>

#include <array>
#include <cstdlib>
#include <memory>

#include "base/interface_pattern.hpp"
#include "base/slurm_topology.hpp"
#include "state/io/io.hpp"

namespace ddl::state {
namespace {

std::string_view variable_or_empty(const char* name) {
    const char* const value = std::getenv(name);
    return value == nullptr ? "" : value;
}

// Returns the interface's IP address, or "" if another host could not connect to it. Link-local IPv6 addresses are left
// out, because the other host would have to add its own scope id.
std::string dialable_address(const ifaddrs& entry) {
    if (entry.ifa_addr == nullptr || (entry.ifa_flags & (IFF_UP | IFF_LOOPBACK)) != IFF_UP) {
        return {};
    }
    const socklen_t size = entry.ifa_addr->sa_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6);
    std::array<char, NI_MAXHOST> text{};
    const bool is_ip = (entry.ifa_addr->sa_family == AF_INET || entry.ifa_addr->sa_family == AF_INET6) &&
                       ::getnameinfo(entry.ifa_addr, size, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) == 0;
    return is_ip && !std::string_view(text.data()).starts_with("fe80:") ? text.data() : "";
}

// Returns the address of the first usable interface that matches `pattern`. As in NCCL, "first" refers to the order of
// getifaddrs(), and not to the order within the pattern.
std::string address_selected_by(std::string_view pattern) {
    ifaddrs* list = nullptr;
    if (!is_interface_pattern(pattern) || ::getifaddrs(&list) != 0) {
        return {};
    }
    const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(list, ::freeifaddrs);
    for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next) {
        std::string address = dialable_address(*entry);
        if (!address.empty() && selects_interface(pattern, entry->ifa_name)) {
            return address;
        }
    }
    return {};
}

}  // namespace

Location own_location() {
    constexpr std::size_t kBootIdBytes = 36;
    return {read_start_of_file("/proc/sys/kernel/random/boot_id", kBootIdBytes).value_or(""),
            slurm_switches(variable_or_empty)};
}

std::string own_named_address() {
    const std::string selected = address_selected_by(variable_or_empty("NCCL_SOCKET_IFNAME"));
    return selected.empty() ? std::string(variable_or_empty("DDLAUNCH_LOCAL_ADDR")) : selected;
}

}  // namespace ddl::state
