#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>

#include "commands/health/choices.hpp"
#include "commands/health/judge.hpp"
#include "commands/health/nccl_rank.hpp"

namespace ddl::commands::health {
namespace {

using testing::HasSubstr;

Nodes healthy(int count) {
    Nodes nodes;
    for (int i = 0; i < count; ++i) {
        NodeFacts& node = nodes.emplace_back();
        node.name = node.host_name = concat({"h", std::to_string(i)});
        node.address = node.own_resolved = concat({"a", std::to_string(i)});
        node.addresses = "127.0.0.1 " + node.address;
        node.master_resolved = "a0";
        node.route = node.interface = node.nccl.name = "eth0";
        node.port = 80;
        node.mtu = 9000;
        node.megabits = 25'000;
        node.shm_bytes = node.shm_free = 1 << 30;
        node.open_files = node.processes = 65'536;
        node.address_space = node.locked_memory = kUnlimited;
        node.clock_before = node.clock_after = 100'000;
        node.versions = {{"NCCL", "2.28.9"}};
        for (const int peer : partners(i, count)) {
            node.links.push_back({peer, concat({"a", std::to_string(peer)}), "", false, 1000, 1000});
        }
    }
    return nodes;
}

// "WHERE: WHAT" of each, after the way through the store.
std::string found(Nodes nodes) {
    for (NodeFacts& node : nodes) {
        node = decode(encode(node)).value();
    }
    normalise(nodes);
    std::string text;
    for (const Finding& finding : judge(nodes)) {
        text += concat({text.empty() ? "" : "\n", names_of(finding.nodes, nodes), ": ", finding.what});
    }
    return text;
}

std::string blamed(const Nodes& nodes) {
    std::vector<std::size_t> all;
    for (const Finding& finding : judge(nodes)) {
        all.insert(all.end(), finding.nodes.begin(), finding.nodes.end());
    }
    return names_of(all, nodes);
}

using Damage = void (*)(Link&);
void slow(Link& link) {
    link.best_us = link.wire_us = 80'000;
}
void blocked(Link& link) {
    link.refusal = "refused";
}
void stalled(Link& link) {
    link.stalled = true;
}

constexpr int kAny = -1;
Nodes damaged(Nodes nodes, int from, int to, Damage damage) {
    int index = 0;
    for (NodeFacts& node : nodes) {
        for (Link& link : node.links) {
            if ((from == kAny || from == index) && (to == kAny || to == link.peer)) {
                damage(link);
            }
        }
        ++index;
    }
    return nodes;
}

// With one thing changed on h2 of four.
#define WITH(change)              \
    [] {                          \
        Nodes nodes = healthy(4); \
        nodes[2].change;          \
        return found(nodes);      \
    }()

TEST(Partners, AllMeetInFiveTurns) {
    for (int count = 1; count < 70; ++count) {
        std::map<int, std::vector<int>> left;
        for (int node = 0; node < count; ++node) {
            left[node] = partners(node, count);
            EXPECT_GE(std::ssize(left[node]), std::min(count - 1, 3));
            EXPECT_LE(left[node].size(), 4U);
        }
        for (int turn = 0; turn < 5; ++turn) {
            auto before = left;
            for (auto& [node, peers] : left) {
                if (!peers.empty() && before[peers[0]].at(0) == node) {
                    peers.erase(peers.begin());
                }
            }
        }
        for (const auto& [node, peers] : left) {
            EXPECT_TRUE(peers.empty()) << node << " of " << count;
        }
    }
}

TEST(Interfaces, AreChosenAsTheLibrariesDo) {
    const std::vector<std::string> names = {"lo", "docker0", "eth10", "eth1"};
    EXPECT_EQ(nccl_interface("", names), "eth10");
    EXPECT_EQ(nccl_interface("", {"eth0", "ib0"}), "ib0");
    EXPECT_EQ(nccl_interface("eth1", names), "eth10");
    EXPECT_EQ(nccl_interface("=eth1", names), "eth1");
    EXPECT_EQ(nccl_interface("^docker", names), "lo");
    EXPECT_EQ(nccl_interface("^=lo,docker", names), "docker0");
    EXPECT_EQ(nccl_interface("ib,", names), "");
    EXPECT_EQ(gloo_interface("eth1,eth10", names), "eth1");
    EXPECT_EQ(gloo_interface("eth1,eth", names), "");
}

TEST(Judge, NamesWhatIsWrongOnOneNode) {
    EXPECT_EQ(WITH(shm_bytes = 64 << 20), "h2: /dev/shm holds only 64 MiB");
    EXPECT_EQ(WITH(shm_read_only = true), "h2: /dev/shm is read-only");
    EXPECT_EQ(WITH(shm_free = 4096), "h2: /dev/shm has only 4 KiB free");
    EXPECT_EQ(WITH(open_files = 1024), "h2: the limit on open files is 1024, but 65536 on h0");
    EXPECT_EQ(WITH(processes = 4096), "h2: the limit on processes is 4096, but 65536 on h0");
    EXPECT_EQ(WITH(locked_memory = 65'536), "h2: the limit on locked memory is 64 KiB, but unlimited on h0");
    EXPECT_EQ(WITH(address_space = 1LL << 34), "h2: the limit on address space is 16 GiB, but unlimited on h0");
    EXPECT_EQ(WITH(versions[0].value = "2\n\a"), "h2: NCCL is 2\\n\\x07, but 2.28.9 on h0");
    EXPECT_EQ(WITH(mtu = 1500), "h2: the MTU of eth0 is 1500, but 9000 on h0");
    EXPECT_EQ(WITH(megabits = 1000), "h2: eth0 runs at 1000 Mbit/s, but at 25000 on h0");
    EXPECT_EQ(WITH(unanswered = "the GPU driver"), "h2: no answer from the GPU driver");
    EXPECT_EQ(WITH(clock_after = nodes[2].clock_before = 95'000), "h2: the clock is 5 s behind that of h0");
    EXPECT_EQ(WITH(own_resolved = "127.0.0.1"), "h2: its own host name resolves to 127.0.0.1");
    EXPECT_EQ(WITH(master_resolved = "b0"), "h2: MASTER_ADDR resolves to b0, but to a0 on h1");
    EXPECT_EQ(WITH(links[0].resolved = kNothing), "h2: the name h3 resolves to nothing, but that node is at a3");
    EXPECT_THAT(WITH(nccl.name = "usb0"), HasSubstr("h2: the default of NCCL_SOCKET_IFNAME selects usb0"));
    EXPECT_THAT(WITH(gloo.setting = "ib0"), HasSubstr("h2: GLOO_SOCKET_IFNAME=ib0 selects no interface"));
    EXPECT_EQ(found(damaged(healthy(4), kAny, 1, [](Link& link) { link.resolved = "old"; })),
              "h1: other nodes resolve h1 to old, but it is at a1");
}

TEST(Judge, LeavesHarmlessDifferencesAlone) {
    for (const int count : {1, 2, 3, 4, 9}) {
        EXPECT_EQ(found(healthy(count)), "");
    }
    EXPECT_EQ(found(Nodes(3)), "") << "nothing is known";
    EXPECT_EQ(WITH(processes = 20'000), "");
    EXPECT_EQ(WITH(megabits = 100'000), "");
    EXPECT_EQ(WITH(versions[0].value = ""), "");
    EXPECT_EQ(WITH(versions[0].value = nodes[2].role = "reader"), "");
    EXPECT_EQ(WITH(route = nodes[2].nccl.name = "ens3"), "");
    EXPECT_EQ(found(damaged(healthy(4), kAny, kAny, [](Link& link) { link.resolved = kNothing; })), "");
    EXPECT_EQ(found(damaged(healthy(4), kAny, kAny, slow)), "");
}

TEST(Judge, TakesNoLoadForAFault) {
    EXPECT_EQ(WITH(clock_before -= 20'000), "");
    EXPECT_EQ(WITH(clock_after += 20'000), "");
    EXPECT_EQ(found(damaged(healthy(4), 2, kAny, [](Link& link) { link.best_us = 90'000; })), "") << "no processor";
    EXPECT_EQ(found(damaged(healthy(4), 2, kAny, [](Link& link) { link.wire_us = 90'000; })), "") << "once it was fast";
    EXPECT_EQ(found(damaged(healthy(4), 2, 3, slow)), "") << "with one partner only";
}

TEST(Judge, BlamesTheBadEndOfALink) {
    for (int count = 3; count < 12; ++count) {
        for (int sick = 0; sick < count; ++sick) {
            for (const Damage damage : {slow, blocked, stalled}) {
                const std::string name = concat({"h", std::to_string(sick)});
                EXPECT_EQ(blamed(damaged(healthy(count), sick, kAny, damage)), name) << count;
                EXPECT_EQ(blamed(damaged(healthy(count), kAny, sick, damage)), name) << count;
            }
        }
    }
}

TEST(Judge, SparesANodeBetweenTwoSickOnes) {
    for (const Damage damage : {slow, blocked, stalled}) {
        for (const int count : {4, 5, 8}) {
            EXPECT_EQ(blamed(damaged(damaged(healthy(count), kAny, 1, damage), kAny, 3, damage)), "h1, h3");
        }
        EXPECT_EQ(blamed(damaged(damaged(healthy(9), kAny, 0, damage), kAny, 7, damage)), "h0, h7");
        EXPECT_EQ(blamed(damaged(damaged(healthy(8), kAny, 1, damage), kAny, 2, damage)), "h1, h2");
    }
}

TEST(Judge, TellsOfEveryBrokenLink) {
    EXPECT_EQ(found(damaged(healthy(2), 0, 1, blocked)),
              "h1: its port a1:80 (eth0) cannot be reached from h0: refused");
    EXPECT_EQ(blamed(damaged(healthy(4), 2, 3, blocked)), "h3");
    EXPECT_EQ(blamed(damaged(healthy(4), kAny, kAny, blocked)), "h0, h1, h2, h3");
}

TEST(Judge, TellsNodesOfOneNameApart) {
    Nodes nodes = healthy(3);
    nodes[0].name = nodes[1].name = "pod";
    nodes[0].mtu = 1500;
    EXPECT_EQ(found(nodes), "pod (node 0 at a0): the MTU of eth0 is 1500, but 9000 on pod (node 1 at a1)");
}

TEST(HealthReport, StaysShortForManyNodesAndPutsErrorsFirst) {
    Nodes nodes = damaged(healthy(10'000), kAny, 7777, blocked);
    for (NodeFacts& node : nodes) {
        node.shm_bytes = 64 << 20;
        node.gpu_users = node.name;
    }
    const std::string text = report(judge(nodes), nodes);
    EXPECT_TRUE(text.starts_with("error on h7777: "));
    EXPECT_THAT(text, HasSubstr("h15 and 9984 more: /dev/shm holds only 64 MiB\n  why: "));
    EXPECT_THAT(text, HasSubstr("checked 10000 nodes: 1 error, 10001 warnings (9952 not shown)"));
    EXPECT_EQ(std::count(text.begin(), text.end(), '\n'), 151);
}

TEST(NodeFactsText, IsRefusedUnlessWhole) {
    const std::string text = encode(healthy(4)[1]);
    for (std::size_t size = 0; size < text.size(); ++size) {
        EXPECT_FALSE(decode(text.substr(0, size))) << size;
    }
    EXPECT_FALSE(decode(text + "1\n"));
}

AllReduce right(std::int64_t megabytes, std::string gpu = "") {
    return {Outcome::kRight, "", std::move(gpu), "H100", 32'000'000 / megabytes, megabytes};
}

Nodes with_nccl(int count) {
    Nodes nodes = healthy(count);
    for (NodeFacts& node : nodes) {
        node.nccl_library = "/lib/libnccl.so.2";
        node.nccl_version = "2.28.9";
        node.gpus = {right(1'000'000, "GPU 0"), right(1'000'000, "GPU 1")};
        node.within = right(200'000);
        for (Link& link : node.links) {
            link.all_reduce = right(40'000);
        }
    }
    return nodes;
}

void hangs(Link& link) {
    link.all_reduce = {Outcome::kHung, "ncclCommInitRank"};
}
void lags(Link& link) {
    link.all_reduce = right(9000);
}
void untried(Link& link) {
    link.all_reduce = {};
}
Nodes between(Nodes nodes, int one, int other, Damage damage) {
    return damaged(damaged(std::move(nodes), one, other, damage), other, one, damage);
}

TEST(NcclFindings, OnlyTheNodeThatFaresBadlyWithEachPartnerIsNamed) {
    for (const int count : {3, 4, 5, 8, 33}) {
        EXPECT_EQ(found(with_nccl(count)), "");
        for (int sick = 0; sick < count; ++sick) {
            for (const Damage damage : {hangs, lags}) {
                EXPECT_EQ(blamed(between(with_nccl(count), sick, kAny, damage)), concat({"h", std::to_string(sick)}));
            }
        }
    }
    EXPECT_EQ(blamed(between(between(with_nccl(8), 2, kAny, hangs), 4, kAny, hangs)), "h2, h4");
    EXPECT_EQ(found(between(with_nccl(4), 2, kAny, lags)),
              "h2: the all-reduce with its partners reaches 9.0 GB/s at best; other nodes reach 40.0 GB/s");
}

TEST(NcclFindings, WithoutAWitnessBothEndsAreNamed) {
    EXPECT_EQ(found(between(with_nccl(2), 0, 1, hangs)),
              "h0, h1: the all-reduce between them hangs: ncclCommInitRank; no one node stands out");
    EXPECT_EQ(blamed(between(with_nccl(8), 2, 3, hangs)), "h2, h3");
    EXPECT_EQ(blamed(between(with_nccl(8), 2, 3, lags)), "");
    EXPECT_EQ(blamed(between(with_nccl(4), kAny, kAny, hangs)), "h0, h1, h2, h3");
}

TEST(NcclFindings, APartnerThatWasNotTriedNeitherExcusesNorAccuses) {
    EXPECT_EQ(blamed(between(with_nccl(4), 0, kAny, untried)), "");
    EXPECT_EQ(blamed(between(between(with_nccl(4), 2, kAny, hangs), 0, kAny, untried)), "h2");
}

TEST(NcclFindings, SpeedIsComparedAmongEqualsOnly) {
    Nodes nodes = with_nccl(3);
    nodes[1].within = right(20'000);
    nodes[2].gpus[1] = right(50'000, "GPU 1");
    nodes[0].gpus[0] = right(400'000, "GPU 0");  // 80 us
    EXPECT_EQ(found(nodes),
              "h1: the all-reduce within the node reaches 20.0 GB/s; others reach 200.0 GB/s\n"
              "h2: GPU 1 alone reaches 50.0 GB/s; others reach 1000.0 GB/s");
    nodes[1].gpus.push_back(right(1'000'000, "GPU 2"));
    nodes[2].gpus[1].model = "T4";
    EXPECT_EQ(found(nodes), "");
}

TEST(NcclFindings, AFaultIsAnErrorAndABusyGpuAWarning) {
    Nodes nodes = with_nccl(2);
    nodes[0].gpus[1] = {Outcome::kBusy, "only 1 MiB are free", "GPU 1"};
    nodes[1].within = {Outcome::kWrong, "", "GPU 0"};
    EXPECT_EQ(found(nodes),
              "h1: the all-reduce with GPU 0 gives a wrong sum\n"
              "h0: the all-reduce on GPU 1 cannot be tried: only 1 MiB are free");
    EXPECT_EQ(judge(nodes).front().advice.severity, Severity::kError);
    EXPECT_EQ(judge(nodes).back().advice.severity, Severity::kWarning);
}

TEST(NcclSummary, NamesEachLibraryAndTheBandwidths) {
    EXPECT_EQ(nccl_summary(healthy(2)), "");
    Nodes nodes = with_nccl(3);
    nodes[1].within = right(180'500);
    nodes[2] = healthy(3)[2];
    nodes[2].gpus = {{Outcome::kNotTried, "why"}};
    EXPECT_EQ(found(nodes), "");
    EXPECT_EQ(nccl_summary(nodes),
              "NCCL 2.28.9 was tried with 2 GPUs on h0, h1: /lib/libnccl.so.2\n"
              "NCCL was not tried on h2: why\n"
              "NCCL's bus bandwidth within a node: 180.5 GB/s to 200.0 GB/s\n"
              "NCCL's bus bandwidth between partners: 40.0 GB/s\n");
}

TEST(NcclRank, CountsTheBusBandwidthAsNcclTestsDoes) {
    EXPECT_EQ(ddl::commands::health::bus_bytes(8000, 1), 8000);
    EXPECT_EQ(ddl::commands::health::bus_bytes(8000, 4), 12000);
}

}  // namespace
}  // namespace ddl::commands::health
