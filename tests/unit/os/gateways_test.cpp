// Reading the default gateways from the kernel's routing tables.
#include "os/gateways.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace ddl::os {
namespace {

TEST(Gateways, AreThoseOfDefaultRoutesOnly) {
    // The IPv4 gateways read the same in both byte orders.
    constexpr std::string_view kIpv4 =
        "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n"
        "eth0\t00000000\t0A01010A\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"
        "eth0\t000011AC\t0A02020A\t0003\t0\t0\t0\t0000FFFF\t0\t0\t0\n"
        "tun0\t00000000\t00000000\t0001\t0\t0\t0\t00000000\t0\t0\t0\n";
    const auto ipv6_route = [](const std::string& prefix_length, const std::string& gateway) {
        const std::string any(32, '0');
        return any + " " + prefix_length + " " + any + " 00 " + gateway + " 00000400 00000001 00000000 00000003 eth0\n";
    };
    const std::string ipv6 = ipv6_route("00", "fd770000000000000000000000000001") +
                             ipv6_route("40", "fd770000000000000000000000000002") +
                             ipv6_route("00", std::string(32, '0'));
    EXPECT_THAT(default_gateways_in(kIpv4, ipv6), testing::ElementsAre("10.1.1.10", "fd77::1"));
}

}  // namespace
}  // namespace ddl::os
