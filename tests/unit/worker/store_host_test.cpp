// Who serves the store of a world that no launcher serves one for, and what is refused.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "ddlaunch/worker.hpp"
#include "unit/worker/loopback.hpp"
#include "worker/store_host.hpp"

namespace ddlaunch {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;

const StoreOptions kPatient{10s, 10s, false};

std::uint16_t free_port() {
    return ddl::test::Listener().port();
}

World world(int rank, std::uint16_t port, WorldSource source = WorldSource::kEnvironment) {
    World made;
    made.launched = true;
    made.source = source;
    made.rank = rank;
    made.world_size = 2;
    made.master_addr = "127.0.0.1";
    made.master_port = port;
    return made;
}

World derived(int rank, std::uint16_t port, const std::string& job) {
    World made = world(rank, port, WorldSource::kSlurm);
    made.master_derived = true;
    made.job_id = job;
    return made;
}

std::string error_of(const World& place, const StoreOptions& options = kPatient) {
    try {
        static_cast<void>(place.connect_store(options));
    } catch (const StoreError& error) {
        return error.what();
    }
    return "no error";
}

// The launcher has left the store to a PyTorch that speaks TLS; a program that uses this library needs one of its own.
TEST(StoreHost, IsRankZeroUnderDdlaunchWhereTheStoreWouldSpeakTls) {
    ::setenv("TORCH_TCPSTORE_TLS_PSK_FILE", "f", 1);
    EXPECT_TRUE(ddl::worker::hosts_store(world(0, 1, WorldSource::kDdlaunch)));
    EXPECT_FALSE(ddl::worker::hosts_store(world(1, 1, WorldSource::kDdlaunch)));
    ::unsetenv("TORCH_TCPSTORE_TLS_PSK_FILE");
    EXPECT_FALSE(ddl::worker::hosts_store(world(0, 1, WorldSource::kDdlaunch)));
}

TEST(StoreHost, IsRankZeroWhereNobodyElseServes) {
    struct Case {
        WorldSource source;
        bool hosts;
    };
    const std::vector<Case> cases = {{WorldSource::kDdlaunch, false}, {WorldSource::kTorchrun, true},
                                     {WorldSource::kSlurm, true},     {WorldSource::kOpenMpi, true},
                                     {WorldSource::kMpich, true},     {WorldSource::kEnvironment, true}};
    for (const Case& one : cases) {
        World place = world(0, 1, one.source);
        EXPECT_EQ(ddl::worker::hosts_store(place), one.hosts) << static_cast<int>(one.source);
        place.store_is_served = true;
        EXPECT_FALSE(ddl::worker::hosts_store(place));
        EXPECT_FALSE(ddl::worker::hosts_store(world(1, 1, one.source)));
    }
    EXPECT_FALSE(ddl::worker::hosts_store(World()));
}

TEST(StoreHost, RanksMeet) {
    const std::uint16_t port = free_port();
    Store first = world(0, port).connect_store(kPatient);
    Store second = world(1, port).connect_store(kPatient);
    first.set("k", "v");
    EXPECT_EQ(second.get("k"), "v");
    EXPECT_EQ(first.num_keys(), 1) << "nothing of its own where the master was given";
    Store again = world(0, port).connect_store(kPatient);
    EXPECT_EQ(again.get("k"), "v") << "one store for all calls";
}

TEST(StoreHost, ByNameItIsOnAllAddresses) {
    const std::uint16_t port = free_port();
    World named = world(0, port);
    named.master_addr = "localhost";
    Store first = named.connect_store(kPatient);
    first.set("k", "v");
    EXPECT_EQ(named.connect_store(kPatient).get("k"), "v");
}

TEST(StoreHost, ATakenPortIsSomebodyElsesStore) {
    ddl::test::LoopbackStore server;
    Store theirs("127.0.0.1", server.port(), kPatient);
    theirs.set("k", "theirs");
    EXPECT_EQ(world(0, server.port()).connect_store(kPatient).get("k"), "theirs");
}

TEST(StoreHost, ATakenDerivedPortIsRefused) {
    ddl::test::LoopbackStore server;
    const std::string error = error_of(derived(0, server.port(), "7.0"));
    EXPECT_THAT(error, HasSubstr("store 127.0.0.1:" + std::to_string(server.port()) + ": cannot be served by rank 0"));
    EXPECT_THAT(error, HasSubstr("set MASTER_ADDR and MASTER_PORT to use another"));
}

TEST(StoreHost, AnotherMachinesAddress) {
    World elsewhere = derived(0, free_port(), "7.0");
    elsewhere.master_addr = "203.0.113.7";
    EXPECT_THAT(error_of(elsewhere), HasSubstr("203.0.113.7 is not this machine's address: set MASTER_ADDR"));
    elsewhere.master_derived = false;
    elsewhere.master_addr = "fe80::7";  // without a scope the kernel sends nothing to it
    EXPECT_THAT(error_of(elsewhere, {20ms, 10s, false}), HasSubstr("fe80::7")) << "somebody serves there, or not";
}

TEST(StoreHost, AnotherJobsStoreIsNotWrittenTo) {
    const std::uint16_t port = free_port();
    Store first = derived(0, port, "1.0").connect_store(kPatient);
    EXPECT_EQ(error_of(derived(1, port, "1.0")), "no error");
    EXPECT_THAT(error_of(derived(1, port, "2501.0")), HasSubstr("belongs to job 1.0, not to 2501.0"));
    EXPECT_EQ(first.num_keys(), 1);
}

}  // namespace
}  // namespace ddlaunch
