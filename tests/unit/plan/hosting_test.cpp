// Two nodes that were told different things about who hosts: they form one job, or both have something to say.
//
// Every combination of what can be said, with the result that is right. The plans are real; how nodes reach each other
// is a model of the few lines that run does with the decision (tests/integration/test_told_differently.py has hosts).
#include <gtest/gtest.h>

#include <array>

#include "plan/flags/grammar.hpp"
#include "plan/rendezvous/hosting.hpp"
#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

constexpr std::size_t kNodes = 2;
constexpr const char* kUnsaid = "";

// What node 0 and node 1 were told.
using Told = std::array<const char*, kNodes>;

struct EndpointCase {
    const char* name;
    Told hosts;
};
// h0 is 10.0.0.1, h1 is 10.0.0.2; 10.0.0.9 belongs to a service that forwards to h0.
constexpr std::array<EndpointCase, 9> kEndpoints = {{{"node 0's name", {"h0", "h0"}},
                                                     {"node 0's address", {"10.0.0.1", "10.0.0.1"}},
                                                     {"localhost on node 0", {"localhost", "h0"}},
                                                     {"127.0.1.1 on node 0", {"127.0.1.1", "h0"}},
                                                     {"0.0.0.0 on node 0", {"0.0.0.0", "h0"}},
                                                     {"node 1's name", {"h1", "h1"}},
                                                     {"a service", {"10.0.0.9", "10.0.0.9"}},
                                                     {"each its own name", {"h0", "h1"}},
                                                     {"localhost on both", {"localhost", "localhost"}}}};

constexpr Told kNone = {kUnsaid, kUnsaid};

struct HostingRow {
    const char* backend;  // none: c10d with an endpoint, static with --master-addr
    Told ranks;
    Told is_host;
    const char* right;  // by endpoint; j: one job, -: none, and both say why
};

const std::vector<HostingRow>& table() {
    static constexpr Told kRight = {"0", "1"};
    static constexpr Told kSame = {"0", "0"};
    static constexpr Told kOne = {"1", "0"};
    static constexpr Told kEvery = {"1", "1"};
    static constexpr Told kNobody = {"0", "0"};
    static const std::vector<HostingRow> rows = {
        {"c10d", kNone, kNone, "jjjjjj---"},     {"c10d", kNone, kOne, "jjjjjjj--"},
        {"c10d", kNone, kEvery, "jjjjjjj--"},    {"c10d", kNone, kNobody, "jjjjjj---"},
        {"c10d", kRight, kNone, "jjjjjj---"},    {"c10d", kRight, kOne, "jjjjjjj--"},
        {"c10d", kRight, kEvery, "jjjjjjj--"},   {"c10d", kRight, kNobody, "jjjjjj---"},
        {"c10d", kSame, kNone, "jjjjjj---"},     {"c10d", kSame, kOne, "jjjjjjj--"},
        {"c10d", kSame, kEvery, "jjjjjjj--"},    {"c10d", kSame, kNobody, "jjjjjj---"},
        {"static", kNone, kNone, "jjjjjjj--"},   {"static", kNone, kOne, "jjjjjjj--"},
        {"static", kNone, kEvery, "jjjjjjj--"},  {"static", kNone, kNobody, "jjjjjjj--"},
        {"static", kRight, kNone, "jjjjj-j--"},  {"static", kRight, kOne, "jjjjj-j--"},
        {"static", kRight, kEvery, "jjjjj-j--"}, {"static", kRight, kNobody, "jjjjj-j--"},
        {"static", kSame, kNone, "jjjjjjj--"},   {"static", kSame, kOne, "jjjjjjj--"},
        {"static", kSame, kEvery, "jjjjjjj--"},  {"static", kSame, kNobody, "jjjjjjj--"},
    };
    return rows;
}

LaunchPlan hosting_plan(const HostingRow& row, std::size_t node, const char* host, bool name_backend) {
    const bool is_static = std::string(row.backend) == "static";
    Requested requested = request({{Flag::kNnodes, "2"}, {is_static ? Flag::kMasterAddr : Flag::kRdzvEndpoint, host}});
    const auto set = [&requested](Flag flag, const std::string& text) {
        requested.set(flag, {text, spelling(flag), true});
    };
    if (name_backend) {
        set(Flag::kRdzvBackend, row.backend);
    }
    if (row.ranks[node] != kUnsaid) {
        set(Flag::kNodeRank, row.ranks[node]);
    }
    if (row.is_host[node] != kUnsaid) {
        set(Flag::kRdzvConf, std::string("is_host=") + row.is_host[node]);
    }
    HostFacts facts = machine();
    facts.host_name = "h" + std::to_string(node);
    facts.owns_address = [node](const std::string& address) {
        return address == "10.0.0." + std::to_string(node + 1);
    };
    const Result<LaunchPlan> plan = make_plan(requested, facts);
    EXPECT_TRUE(plan.has_value()) << plan.error().message;
    return plan ? *plan : LaunchPlan{};
}

struct Node {
    LaunchPlan plan;
    std::size_t reaches = 0;  // at the endpoint
    Hosting hosting{};

    Node(LaunchPlan its_plan, std::size_t number) : plan(std::move(its_plan)) {
        const std::string& host = plan.rendezvous.endpoint.host;
        const bool loopback = is_loopback_host(host);
        reaches = loopback ? number : host == "h1" || host == "10.0.0.2" ? 1 : 0;
        const bool own = reaches == number && host != "10.0.0.9";
        const Leads leads = loopback ? Leads::kToWhoeverAsks : own ? Leads::kHere : Leads::kElsewhere;
        hosting = decide_hosting(plan.rendezvous, leads);
    }
};

// Where a node ends up: the number of the one that hosts for it, or kNodes.
std::size_t meets_at(const std::array<Node, kNodes>& nodes, std::size_t number) {
    const auto hosts = [&nodes](std::size_t other) {
        const Hosting hosting = nodes[other].hosting;
        return hosting == Hosting::kHosts || hosting == Hosting::kHostsUnlessAnswered ||
               (hosting == Hosting::kHostsIfNobodyDoes && nodes[other].reaches == other);
    };
    const Node& node = nodes[number];
    switch (node.hosting) {
        case Hosting::kHosts:
            return number;
        case Hosting::kHostsUnlessAnswered:
            return hosts(node.reaches) ? node.reaches : number;
        case Hosting::kHostsIfNobodyDoes:
        case Hosting::kJoins:
            break;
    }
    return hosts(node.reaches) ? node.reaches : kNodes;
}

void check(const HostingRow& row, std::size_t endpoint, bool name_backend) {
    const EndpointCase& where = kEndpoints[endpoint];
    const std::string what = std::string(row.backend) + ", node ranks " + row.ranks[0] + "/" + row.ranks[1] +
                             ", is_host " + row.is_host[0] + "/" + row.is_host[1] + ", endpoint: " + where.name;
    const std::array<Node, kNodes> nodes = {Node(hosting_plan(row, 0, where.hosts[0], name_backend), 0),
                                            Node(hosting_plan(row, 1, where.hosts[1], name_backend), 1)};
    const std::size_t first = meets_at(nodes, 0);
    const bool one_job = first != kNodes && first == meets_at(nodes, 1);
    // Without a backend, node rank 0 hosts behind a service, as in torchrun's static form.
    const bool rank_hosts = !name_backend && std::string(row.ranks[0]) == "0" && std::string(row.is_host[0]).empty() &&
                            std::string(where.name) == "a service";
    EXPECT_EQ(one_job ? 'j' : '-', rank_hosts ? 'j' : row.right[endpoint]) << what;
    for (const Node& node : nodes) {
        EXPECT_FALSE(line_for_others(node.plan).empty()) << what;
        EXPECT_FALSE(line_for_this_node(node.plan).empty()) << what;
    }
}

TEST(Hosting, TwoNodesFormOneJobOrBothSayWhyNot) {
    EXPECT_EQ(table().size(), 2U * 3U * 4U);
    for (const HostingRow& row : table()) {
        ASSERT_EQ(std::string(row.right).size(), kEndpoints.size());
        for (std::size_t endpoint = 0; endpoint < kEndpoints.size(); ++endpoint) {
            check(row, endpoint, true);
            check(row, endpoint, false);
        }
    }
}

TEST(Hosting, SaysWhatToTypeOnTheOthers) {
    const auto line = [](std::initializer_list<Given> given) {
        Result<LaunchPlan> plan = make_plan(request(given), machine());
        EXPECT_TRUE(plan.has_value());
        return line_for_others(*plan);
    };
    EXPECT_EQ(line({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "h0"}}),
              "start all nodes with --rdzv-endpoint h0:29400");
    EXPECT_EQ(line({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "localhost:6000"}}),
              "localhost is not reachable from other nodes; start them with --rdzv-endpoint n0:6000");
    EXPECT_EQ(
        line({{Flag::kNnodes, "2"}, {Flag::kMasterAddr, "localhost"}, {Flag::kLocalAddr, "10.0.0.5"}}),
        "localhost is not reachable from other nodes; start them with --master-addr 10.0.0.5 --master-port 29500");
    EXPECT_EQ(line({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "127.0.0.1"}, {Flag::kLocalAddr, "127.0.0.1"}}),
              "start all nodes with --rdzv-endpoint 127.0.0.1:29400");
    EXPECT_EQ(line({{Flag::kRdzvEndpoint, "h0"}}), "") << "there are no others";
}

TEST(Hosting, TheHeadPodSaysThatDnsTakesTime) {
    Result<LaunchPlan> plan = make_plan(request({{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "job-0.job"}}), machine());
    ASSERT_TRUE(plan.has_value());
    plan->rendezvous.endpoint_name = "job-0";
    EXPECT_THAT(line_for_others(*plan), ::testing::HasSubstr("may need 30 s to resolve the name job-0.job;"));
}

// The workers' store has a port of its own with c10d; with static it is at the endpoint's, which is mapped with it.
TEST(Hosting, OthersFindTheStoreByTheEndpointOnlyWhereItLeadsThere) {
    LaunchPlan plan;
    for (const Rendezvous kind : {Rendezvous::kDynamic, Rendezvous::kStatic}) {
        plan.rendezvous.kind = kind;
        EXPECT_TRUE(is_known_by_endpoint(plan, Leads::kHere));
        EXPECT_FALSE(is_known_by_endpoint(plan, Leads::kToWhoeverAsks));
        EXPECT_EQ(is_known_by_endpoint(plan, Leads::kElsewhere), kind == Rendezvous::kStatic);
    }
}

}  // namespace
}  // namespace ddl::plan::testing
