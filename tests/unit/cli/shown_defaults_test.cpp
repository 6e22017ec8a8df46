// Types each default that the help, the reference or --dry-run shows, and compares the whole plan.
//
// A bracket shows a value if it has one word before its end, a colon or a semicolon: "[3]", "[3; 0 is off]". A default
// that depends on something has to say so in words: "[from a scheduler, else 1]".
#include <gmock/gmock.h>

#include <tuple>

#include "base/text.hpp"
#include "cli/help.hpp"
#include "plan/config/config_file.hpp"
#include "plan/rendezvous/rdzv_conf.hpp"
#include "unit/cli/cli_fixture.hpp"
#include "unit/plan/plan_fixture.hpp"
#include "unit/plan/slurm_environments.hpp"

// The structured binding stops compiling when a struct gets a member that is not compared.
#define COMPARE_MEMBERS(Type, ...)                               \
    static auto members_of(const Type& whole) {                  \
        const auto& [__VA_ARGS__] = whole;                       \
        return std::tie(__VA_ARGS__);                            \
    }                                                            \
    static bool operator==(const Type& one, const Type& other) { \
        return members_of(one) == members_of(other);             \
    }

namespace ddl::plan {
COMPARE_MEMBERS(EtcdPlan, tls, user, password, ca_file, certificate_file, key_file)
COMPARE_MEMBERS(PortRange, first, last)
COMPARE_MEMBERS(RendezvousPlan, kind, endpoint, endpoints, is_host, own_endpoint, scheduler_order, announced_nodes,
                node_names, one_console, switches, job_id, job_id_typed, min_nodes, max_nodes, node_rank, local_addr,
                token, token_file, token_is_standard, allows_meetings, munge, is_open_to_all, command_digest,
                join_timeout, etcd, nodes_are_replaced, endpoint_name, is_told_by_platform, inference, shared_node,
                first_node)
COMPARE_MEMBERS(PlatformPlan, name, is_pod, shutdown_timeout, stop, failure_file, is_slurm, is_array_task)
COMPARE_MEMBERS(Program, argv, python_source, target, macros, has_added_rank_argument)
COMPARE_MEMBERS(PreloadPlan, allowed, modules)
COMPARE_MEMBERS(MpiPlan, detect, pmi, pmix, reason, pmix_library)
COMPARE_MEMBERS(LogPlan, directory, redirects, tees, on_console, prefix_template, stdout_filters, stderr_filters,
                kept_rounds)
COMPARE_MEMBERS(ViewPlan, metrics, page, live_line)
COMPARE_MEMBERS(Supervision, forward_signals, restart_grace, shutdown_timeout, teardown_timeout, waits_for_saves,
                uses_early_warning, ends_at, end_notice, signals, signal_ranks_only, keep_children, crash_stacks,
                node_check, on_node_excluded, on_job_end, hook_timeout)
COMPARE_MEMBERS(TestPlan, when, fail_on, python)
COMPARE_MEMBERS(TypedCommand, before_resume, after_resume)
COMPARE_MEMBERS(LaunchPlan, platform, rendezvous, job, workers, role, node_name, program, preload, mpi, test,
                supervision, logs, views, worker_store, worker_variables, sets_slurm_variables, hides_run_id,
                is_own_command_line, requeues, task, snapshot_socket, stands_for_srun, store_ports,
                store_port_is_optional, second_store_port, master_addr, master_addr_is_optional, loopback_only,
                stdin_mode, stdin_rank, virtual_local_rank, gpus_per_worker, inherited_environment, devices, placements,
                binding, fixed_environment, sources, given_flags, notes, log_level, events_file, result_file, debug_log,
                error_file, typed_command, chooses_snapshot, gather_events, exit_code_class, exit_code_pod,
                store_compat, store_allow, store_tls, store_key, user, allowed_users)
}  // namespace ddl::plan

namespace ddl::cli::testing {
namespace {

struct Context {
    Words flags;
    Words environment{};
    std::string config{};
};

std::vector<Context> contexts() {
    const Words slurm = plan::testing::changed(plan::testing::srun_task(1), {{"SLURM_JOB_END_TIME", "2000000000"}});
    return {{{}},
            {{"--nproc-per-node=2", "--max-restarts=3", "--tee=3"}},
            {{"--devices=0,1"}},
            {{"--nnodes=2", "--node-rank=1", "--master-addr=h0"}},
            {{"--nnodes=2:4", "--rdzv-endpoint=h0", "--scale-up=at-checkpoint"}},
            {{"--nnodes=2:4", "--rdzv-endpoint=h0", "--rdzv-backend=etcd", "--rdzv-id=job"}},
            {{"--nnodes=2", "--rdzv-endpoint=h0"}, {"KUBERNETES_SERVICE_HOST=10.0.0.1"}},
            {{"--worker-variables=deepspeed"}},
            {{"torchrun"}},
            {{"--standalone"}, plan::testing::batch_script()},
            {{}, slurm}};
}

// Returns the plan without the parts that only record what was typed.
Result<plan::LaunchPlan> plan_in(Context context, const std::string& program) {
    context.flags.push_back(program);
    plan::Requested requested = launch_of(context.flags, context.environment).requested;
    EXPECT_TRUE(plan::add_config(requested, context.config, "job.conf", {}));
    plan::HostFacts host = plan::testing::machine({{"./train", plan::testing::elf_file()}}, context.environment);
    host.links_worker_library = [](const std::string&) {
        return true;
    };
    Result<plan::LaunchPlan> made = plan::make_plan(requested, host);
    if (made) {
        made->sources.clear();
        made->given_flags.clear();
        made->typed_command = {};
        std::erase_if(made->notes, [](const std::string& note) { return note.starts_with("ignored"); });
        for (plan::Variable& variable : made->fixed_environment) {
            variable.source.clear();
        }
    }
    return made;
}

void expect_same_plan(const Context& plain, const Context& typed) {
    for (const std::string program : {"train.py", "./train"}) {
        const Result<plan::LaunchPlan> expected = plan_in(plain, program);
        const Result<plan::LaunchPlan> actual = plan_in(typed, program);
        ASSERT_TRUE(expected) << expected.error().message;
        ASSERT_TRUE(actual) << actual.error().message;
        ASSERT_TRUE(*actual == *expected) << join(typed.environment, " ") << " " << join(typed.flags, " ");
    }
}

void expect_no_change(plan::Flag flag, const std::string& value) {
    SCOPED_TRACE("typing " + plan::spelling(flag) + "=" + value);
    for (const Context& plain : contexts()) {
        if (join(plain.flags, " ").find(plan::spelling(flag) + "=") != std::string::npos) {
            continue;
        }
        Context by_flag = plain;
        by_flag.flags.push_back(plan::spelling(flag) + "=" + value);
        expect_same_plan(plain, by_flag);
        expect_same_plan(plain, {plain.flags, plain.environment, std::string(plan::info(flag).name) + ": " + value});
        if (!plan::variable_name(flag).empty()) {
            Context by_variable = plain;
            by_variable.environment.push_back(plan::variable_name(flag) + "=" + value);
            expect_same_plan(plain, by_variable);
        }
    }
}

// Returns "5s" for "5 s", and an empty text for several words.
std::string as_value(std::string_view shown) {
    const std::string value =
        shown.ends_with(" s") ? std::string(shown).erase(shown.size() - 2, 1) : std::string(shown);
    return value.find(' ') == std::string::npos ? value : "";
}

std::string shown_default(std::string_view help) {
    const std::size_t bracket = help.rfind(" [");
    help = bracket == std::string_view::npos ? "" : help.substr(bracket + 2);
    return as_value(help.substr(0, help.find_first_of(":;]")));
}

TEST(ShownDefaults, OfTheFlagTableChangeNothing) {
    int values = 0;
    for (const plan::FlagInfo& entry : plan::flag_table()) {
        if (const std::string value = shown_default(entry.meaning); !value.empty()) {
            expect_no_change(entry.flag, value);
            ++values;
        }
    }
    EXPECT_GE(values, 18);
}

TEST(ShownDefaults, OfTheShortHelpChangeNothing) {
    for (const std::string_view line : split(kShortHelp, '\n')) {
        if (line.starts_with("  --") && !shown_default(line).empty()) {
            expect_no_change(plan::flag_named(split(trim(line), ' ').front()), shown_default(line));
        }
    }
}

TEST(ShownDefaults, OfRdzvConfChangeNothing) {
    for (const plan::RdzvConfKey& key : plan::rdzv_conf_keys()) {
        if (const std::string value = shown_default(key.meaning); !value.empty()) {
            expect_no_change(plan::Flag::kRdzvConf, std::string(key.name) + "=" + value);
        }
    }
}

// The keys of --rdzv-conf are typed together, because lease_timeout alone also sets interruption_timeout.
TEST(ShownDefaults, OfTheDryRunChangeNothing) {
    for (const Context& plain : contexts()) {
        Words keys;
        for (const auto& [info, shown] : setting_texts(plan_in(plain, "train.py").value_or(plan::LaunchPlan()).job)) {
            const std::string value = as_value(shown);
            if (value.empty() || value == "automatic" || info.key == "max_restarts") {  // that row is not printed
                continue;
            }
            SCOPED_TRACE("typing " + std::string(info.name) + "=" + value);
            if (info.is_flag()) {
                expect_same_plan(plain,
                                 {plain.flags, plain.environment, std::string(info.name.substr(2)) + ": " + value});
            } else if (value != "0s") {  // a single node has no lease
                keys.push_back(std::string(info.name) + "=" + value);
            }
        }
        expect_same_plan(plain, {plain.flags, plain.environment, "rdzv-conf: " + join(keys, ",")});
    }
}

}  // namespace
}  // namespace ddl::cli::testing
