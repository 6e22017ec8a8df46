#include "os/gateways.hpp"

#include <arpa/inet.h>

#include <array>
#include <charconv>
#include <cstdint>
#include <sstream>

#include "base/text.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

std::string address_text(int family, const void* address) {
    std::array<char, INET6_ADDRSTRLEN> text{};
    ::inet_ntop(family, address, text.data(), text.size());
    return text.data();
}

// A line has the interface, the destination, the gateway, four counters and flags, and the mask. The kernel prints the
// four bytes of an address as one number in this machine's byte order.
std::string ipv4_gateway(std::string_view line) {
    std::istringstream fields{std::string(line)};
    std::string skipped;
    std::uint32_t gateway = 0;
    std::uint32_t mask = 0;
    fields >> skipped >> skipped >> std::hex >> gateway >> skipped >> skipped >> skipped >> skipped >> mask;
    return fields && mask == 0 && gateway != 0 ? address_text(AF_INET, &gateway) : "";
}

// A line has the destination and its prefix length, the source and its prefix length, and the gateway.
std::string ipv6_gateway(std::string_view line) {
    std::istringstream fields{std::string(line)};
    std::string skipped;
    std::string prefix_length;
    std::string digits;
    fields >> skipped >> prefix_length >> skipped >> skipped >> digits;
    std::array<std::uint8_t, sizeof(in6_addr)> gateway{};
    if (prefix_length != "00" || digits.size() != 2 * gateway.size()) {
        return "";
    }
    for (std::size_t i = 0; i < gateway.size(); ++i) {
        std::from_chars(digits.data() + 2 * i, digits.data() + 2 * i + 2, gateway[i], 16);
    }
    return gateway == decltype(gateway)() ? "" : address_text(AF_INET6, gateway.data());
}

}  // namespace

std::vector<std::string> default_gateways_in(std::string_view ipv4_table, std::string_view ipv6_table) {
    std::vector<std::string> gateways;
    for (const std::string_view line : split(ipv4_table, '\n')) {
        gateways.push_back(ipv4_gateway(line));
    }
    for (const std::string_view line : split(ipv6_table, '\n')) {
        gateways.push_back(ipv6_gateway(line));
    }
    std::erase(gateways, "");
    return gateways;
}

std::vector<std::string> default_gateways() {
    return default_gateways_in(read_whole("/proc/net/route").value_or(""),
                               read_whole("/proc/net/ipv6_route").value_or(""));
}

}  // namespace ddl::os
