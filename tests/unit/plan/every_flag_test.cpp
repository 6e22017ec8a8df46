// Walks the flag table, so that a new flag is covered without a test of its own.
#include <gmock/gmock.h>

#include "base/text.hpp"
#include "plan/dry_run.hpp"
#include "plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

Requested elastic_job() {
    return request({{Flag::kNnodes, "2:3"}, {Flag::kRdzvEndpoint, "h0"}, {Flag::kRdzvId, "job"}});
}

HostFacts host_with_token() {
    HostFacts host = machine({}, {"DDLAUNCH_TOKEN=0123456789abcdef0123456789abcdef"});
    host.read_secret = [](const std::string& /*path*/) {
        return SecretFile{std::string(32, 'a'), false};
    };
    host.topology = [](const std::vector<std::string>& /*gpus*/) {
        return fail("no topology");
    };
    return host;
}

// With the first value that the flag accepts.
std::optional<LaunchPlan> plan_with(const FlagInfo& entry) {
    std::vector<std::string_view> values = {"1"};
    if (entry.takes_value()) {
        values = {"7",
                  "0",
                  "2",
                  "h1",
                  "SIGUSR1",
                  "last_call_timeout=7",
                  split(entry.value, '|').back(),
                  split(entry.value, '|').front()};
    }
    for (const std::string_view value : values) {
        Requested requested = elastic_job();
        requested.set(entry.flag, {std::string(value), spelling(entry.flag)});
        if (const Result<LaunchPlan> plan = make_plan(requested, host_with_token())) {
            return *plan;
        }
    }
    return std::nullopt;
}

TEST(EveryFlag, ChangesTheDryRun) {
    const std::string usual = describe(*make_plan(elastic_job(), host_with_token()), machine(), "");
    std::vector<std::string_view> refused;
    for (const FlagInfo& entry : flag_table()) {
        if (entry.group == FlagGroup::kHosts || entry.group == FlagGroup::kHidden || entry.flag == Flag::kDryRun) {
            continue;
        }
        if (const std::optional<LaunchPlan> plan = plan_with(entry)) {
            EXPECT_TRUE(describe(*plan, machine(), "") != usual) << entry.name;
        } else {
            refused.push_back(entry.name);
        }
    }
    EXPECT_EQ(refused,
              (std::vector<std::string_view>{"standalone", "no-python", "python", "numa-binding", "gather-events"}))
        << "they need another job, program or machine";
}

TEST(EveryFlag, OnFailuresAndMembershipIsJobWideOrKnownToBeANodesOwn) {
    const std::vector<std::string_view> others = split(
        "standalone nnodes rdzv-endpoint rdzv-backend rdzv-id "  // these say which job it is
        "join-timeout node-rank master-addr master-port local-addr token-file allow-users node-check on-node-excluded "
        "on-job-end hook-timeout end-notice requeue restart-grace shutdown-timeout signals-to-handle forward-signals "
        "signal-ranks-only teardown-timeout keep-children crash-stacks exit-code "
        "allow-inexact "  // a node without it still refuses, which loses nothing
        "name "           // only rank 0 chooses the training
        "resume",         // rank 0 decides, and the other nodes warn of a difference

        ' ');
    const JobSettings usual = make_plan(elastic_job(), host_with_token())->job;
    for (const FlagInfo& entry : flag_table()) {
        if ((entry.group == FlagGroup::kEnd || entry.group == FlagGroup::kRendezvous) &&
            std::ranges::count(others, entry.name) == 0) {
            const std::optional<LaunchPlan> plan = plan_with(entry);
            bool is_declared = false;
            for_each_setting([&](auto member, const SettingInfo& /*info*/) {
                is_declared = is_declared || (plan && plan->job.*member != usual.*member);
            });
            EXPECT_TRUE(is_declared) << entry.name << " needs a row in base/job_settings.hpp";
        }
    }
}

}  // namespace
}  // namespace ddl::plan::testing
