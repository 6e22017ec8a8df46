#include "plan/hosts/remote_plan.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "base/text.hpp"
#include "plan/shell_words.hpp"
#include "plan_fixture.hpp"
#include "support/messages.hpp"

namespace ddl::plan {
namespace {

using testing::by_variables;
using ::testing::Contains;
using ::testing::ElementsAre;
using testing::Given;
using ::testing::HasSubstr;
using testing::machine;
using ::testing::Not;
using testing::read_one_of;
using testing::request;
using ::testing::StartsWith;

constexpr const char* kTwo = "w0 slots=2\nuser@w1 slots=4\n";
constexpr const char* kPython = "PYTHON_EXEC=/usr/bin/python3";  // that machine() has

RemoteFacts facts(const std::string& hosts = kTwo, const std::string& variables = "") {
    return {"/here",
            "/opt/ddl/ddlaunch",
            [hosts, variables](const std::string& path) {
                return read_one_of({{"hosts", hosts}, {"vars", variables}}, path);
            },
            [](const std::string& program) { return program != "mpirun"; },
            [](const std::string& /*path*/) { return Result<std::string>("drawn"); },
            [](const std::string& name) {
                return name == "alias" ? std::vector<std::string>() : std::vector<std::string>{"10.0.0.7"};
            }};
}

Requested with(std::vector<Given> given) {
    Requested requested = request({{Flag::kHostfile, "hosts"}});
    for (const Given& one : given) {
        requested.set(one.flag, {one.text, spelling(one.flag), true});
    }
    return requested;
}

// With all that each of them is told.
std::vector<RemoteHost> hosts_of(const Result<RemotePlan>& plan) {
    EXPECT_TRUE(plan) << plan.error().message;
    std::vector<RemoteHost> hosts = plan ? plan->hosts : std::vector<RemoteHost>(2);
    for (RemoteHost& host : hosts) {
        if (plan) {
            host.arguments.insert(host.arguments.end(), plan->program.begin(), plan->program.end());
            host.environment.insert(host.environment.begin(), plan->environment.begin(), plan->environment.end());
        }
    }
    return hosts;
}

TEST(RemotePlan, OneAgentForEachHostInOrder) {
    const Result<RemotePlan> plan = make_remote_plan(with({{Flag::kMaxRestarts, "3"}}), machine(), facts());
    const std::vector<RemoteHost> hosts = hosts_of(plan);
    ASSERT_EQ(hosts.size(), 2U);
    EXPECT_EQ(hosts[0].name, "w0");
    EXPECT_EQ(hosts[1].name, "user@w1");
    EXPECT_EQ(hosts[1].workers, 4);
    EXPECT_THAT(hosts[1].arguments, Contains("--nproc-per-node=4"));
    EXPECT_THAT(hosts[1].arguments, Contains("--node-rank=1"));
    EXPECT_THAT(hosts[1].arguments, Contains("--nnodes=2"));
    EXPECT_THAT(hosts[1].arguments, Contains("--max-restarts=3"));
    EXPECT_THAT(hosts[1].arguments, Contains("--quiet"));
    EXPECT_THAT(hosts[0].arguments, Not(Contains("--quiet")));
    EXPECT_THAT(hosts[0].arguments, Contains(StartsWith("--rdzv-endpoint=w0:2")));
    EXPECT_THAT(hosts[0].arguments, Contains("--rdzv-conf=is_host=1"));
    EXPECT_THAT(hosts[1].arguments, Contains("--rdzv-conf=is_host=0"));
    EXPECT_EQ(hosts[0].arguments.back(), "train.py");
    EXPECT_EQ(plan->directory, "/here");
    EXPECT_EQ(plan->shutdown_timeout, std::chrono::seconds(30));
}

TEST(RemotePlan, WhatSshIsAsked) {
    const auto hosts = hosts_of(make_remote_plan(
        with({{Flag::kSshPort, "2222"}, {Flag::kLauncherArgs, "-F 'a b'"}, {Flag::kRemotePath, "/my tools/ddlaunch"}}),
        machine(), facts()));
    EXPECT_THAT(hosts[1].command,
                ElementsAre("ssh", "-F", "a b", "-p", "2222", "-o", "BatchMode=yes", "-o", "ConnectTimeout=30", "-o",
                            "ServerAliveInterval=30", "-o", "ServerAliveCountMax=30", "-T", "-x", "user@w1",
                            "exec '/my tools/ddlaunch' --from-starter"));
}

std::vector<std::string> command_by(const std::string& launcher, const std::string& arguments) {
    return hosts_of(make_remote_plan(with({{Flag::kLauncher, launcher}, {Flag::kLauncherArgs, arguments}}),
                                     machine({}, {"SLURM_JOB_ID=1"}), facts()))[0]
        .command;
}

TEST(RemotePlan, OneProcessOfTheLauncherForEachHost) {
    EXPECT_THAT(command_by("srun", "--mem=0"), ElementsAre("srun", "--overlap", "--nodes=1", "--ntasks=1", "--nodelist",
                                                           "w0", "--mem=0", "/opt/ddl/ddlaunch", "--from-starter"));
}

// The flags that Open MPI 4 and 5, MPICH and Intel's have in common.
TEST(RemotePlan, EveryMpirunTakesTheLine) {
    RemoteFacts installed = facts();
    installed.is_installed = [](const std::string& /*program*/) {
        return true;
    };
    const Requested requested = with({{Flag::kLauncher, "mpirun"}, {Flag::kLauncherArgs, "-x A"}});
    const Result<RemotePlan> plan = make_remote_plan(requested, machine({}, {"I_MPI_PIN=1"}), installed);
    EXPECT_THAT(hosts_of(plan)[0].command,
                ElementsAre("mpirun", "-x", "A", "-np", "1", "-host", "w0", "/opt/ddl/ddlaunch", "--from-starter"));
    EXPECT_THAT(plan->launcher_environment,
                ElementsAre("OMPI_MCA_hwloc_base_binding_policy=none", "OMPI_MCA_orte_execute_quiet=1",
                            "PRTE_MCA_hwloc_default_binding_policy=none", "PRTE_MCA_prte_execute_quiet=1"));
}

TEST(RemotePlan, AFirstHostThatOthersDoNotKnowByNameIsAsked) {
    struct Row {
        const char* hosts;
        std::vector<Given> given;
        bool asked;
        bool here;
    };
    const std::vector<Row> rows = {
        {"w0 slots=1\nw1 slots=1\n", {}, false, false},
        {"10.0.0.9 slots=1\nw1 slots=1\n", {}, false, false},
        {"localhost slots=1\nw1 slots=1\n", {}, true, true},
        {"me@127.0.0.1 slots=1\nw1 slots=1\n", {}, true, true},
        {"alias slots=1\nw1 slots=1\n", {}, true, false},
        {"w0 slots=1\nalias slots=1\n", {}, false, false},
        {"localhost slots=1\n127.0.0.1 slots=1\n", {}, false, false},
        {"alias slots=1\n", {}, false, false},
        {"alias slots=1\nw1 slots=1\n", {{Flag::kRdzvEndpoint, "10.0.0.9:7000"}}, false, false},
        {"w0 slots=1\nw1 slots=1\n", {{Flag::kRdzvEndpoint, "localhost:7000"}}, true, false},
        {"w0 slots=1\nw1 slots=1\n", {{Flag::kMasterAddr, "127.0.0.1"}}, true, false},
        {"w0 slots=1\nw1 slots=1\n",
         {{Flag::kRdzvEndpoint, "localhost:7000"}, {Flag::kRdzvBackend, "etcd"}},
         false,
         false},
    };
    for (const Row& row : rows) {
        RemoteFacts known = facts(row.hosts);
        const Result<RemotePlan> plan = make_remote_plan(with(row.given), machine(), known);
        ASSERT_TRUE(plan) << row.hosts << plan.error().message;
        ASSERT_EQ(plan->first_host.has_value(), row.asked) << row.hosts;
        if (!row.asked) {
            continue;
        }
        EXPECT_THAT(plan->first_host->others, Not(::testing::IsEmpty()));
        EXPECT_EQ(plan->first_host->command.empty(), row.here) << row.hosts;
        EXPECT_TRUE(row.here || plan->first_host->command.back().ends_with("--address-for=w1"));
        known.first_host = "10.0.0.5";
        const auto hosts = hosts_of(make_remote_plan(with(row.given), machine(), known));
        for (const RemoteHost& host : hosts) {
            EXPECT_THAT(host.arguments, Contains(HasSubstr("=10.0.0.5"))) << row.hosts;
            EXPECT_THAT(host.arguments, Not(Contains(::testing::ContainsRegex("=(localhost|127|alias)")))) << row.hosts;
        }
    }
}

TEST(RemotePlan, TheNameThatEveryHostMustKnow) {
    const auto name = [](const char* hosts, std::vector<Given> given = {}) {
        return make_remote_plan(with(std::move(given)), machine(), facts(hosts)).value().first_name;
    };
    EXPECT_EQ(name("me@w0 slots=1\nw1 slots=1\n"), "w0");
    EXPECT_EQ(name("w0 slots=1\n"), "");
    EXPECT_EQ(name("10.0.0.9 slots=1\nw1 slots=1\n"), "");
    EXPECT_EQ(name("localhost slots=1\nw1 slots=1\n"), "");
    EXPECT_EQ(name("w0 slots=1\nw1 slots=1\n", {{Flag::kRdzvEndpoint, "elsewhere:7000"}}), "");
}

TEST(RemotePlan, WhatAllAreToldIsThereOnce) {
    Requested requested = with({{Flag::kExport, "BIG"}});
    requested.program = {"train.py", std::string(100'000, 'x')};
    const Result<RemotePlan> plan =
        make_remote_plan(requested, machine({}, {"BIG=" + std::string(100'000, 'x')}), facts());
    ASSERT_TRUE(plan) << plan.error().message;
    for (const RemoteHost& host : plan->hosts) {
        for (const std::vector<std::string>* texts : {&host.arguments, &host.environment, &host.command}) {
            EXPECT_LT(join(*texts, " ").size(), 1'000U);
        }
    }
}

TEST(RemotePlan, SrunKnowsNoSshPort) {
    const Result<RemotePlan> plan = make_remote_plan(with({{Flag::kLauncher, "srun"}, {Flag::kSshPort, "22"}}),
                                                     machine({}, {"SLURM_JOB_ID=1"}), facts());
    EXPECT_THAT(plan ? "no error" : plan.error().message, HasSubstr("--ssh-port: applies only to ssh and pdsh"));
}

TEST(RemotePlan, PdshAgentsAreToldByAFile) {
    const Result<RemotePlan> plan =
        make_remote_plan(with({{Flag::kLauncher, "pdsh"}, {Flag::kSharedDir, "/100%"}, {Flag::kSshPort, "2222"}}),
                         machine({}, {"PDSH_SSH_ARGS_APPEND=-4"}), facts());
    const RemoteHost host = hosts_of(plan)[1];
    EXPECT_THAT(host.job_file, StartsWith("/100%/.ddlaunch-"));
    EXPECT_THAT(host.job_file, ::testing::EndsWith(".1"));
    EXPECT_THAT(host.command, ElementsAre("pdsh", "-S", "-N", "-w", "user@w1",
                                          StartsWith("exec /opt/ddl/ddlaunch --from-starter=/100%%/.ddlaunch-")));
    EXPECT_THAT(host.messenger.back(), StartsWith("exec /opt/ddl/ddlaunch --tell-agent=/100%%/.ddlaunch-"));
    EXPECT_EQ(host.messenger.back().back(), ':');
    EXPECT_THAT(plan->launcher_environment,
                ElementsAre("PDSH_RCMD_TYPE=ssh",
                            "PDSH_SSH_ARGS_APPEND=-4 -p 2222 -o ServerAliveInterval=30 -o ServerAliveCountMax=30"));
}

TEST(RemotePlan, AScriptThatEveryHostReadsFirst) {
    const HostFacts host = machine({}, {"VIRTUAL_ENV=/here", "PYTHONPATH=/p"});
    const auto hosts = hosts_of(make_remote_plan(with({{Flag::kVenvScript, "venv/bin/activate"}}), host, facts()));
    EXPECT_THAT(hosts[0].environment, Contains("PYTHONPATH=/p"));
    EXPECT_THAT(hosts[0].environment, Not(Contains(StartsWith("VIRTUAL_ENV="))));
    EXPECT_EQ(hosts[0].command.back(),
              "exec bash -c 'source \"$0\" && exec \"$@\"' /here/venv/bin/activate /opt/ddl/ddlaunch --from-starter");
}

TEST(RemotePlan, HostsOfTheSlurmJob) {
    const HostFacts host = machine({}, {"SLURM_JOB_ID=1", "SLURM_JOB_NODELIST=n[1-3]"});
    const Requested requested = request({{Flag::kLauncher, "srun"}, {Flag::kNumNodes, "2"}});
    const Result<RemotePlan> plan = make_remote_plan(requested, host, facts());
    const auto hosts = hosts_of(plan);
    ASSERT_EQ(hosts.size(), 2U);
    EXPECT_EQ(hosts[1].name, "n2");
    EXPECT_THAT(hosts[1].arguments, Contains("--nproc-per-node=auto"));
    EXPECT_THAT(describe(*plan), HasSubstr("host n2: one worker per GPU"));
    EXPECT_THAT(describe(*plan), HasSubstr("--node-failure-limit"));
    const Requested counted = request({{Flag::kLauncher, "srun"}, {Flag::kNprocPerNode, "3"}});
    EXPECT_THAT(hosts_of(make_remote_plan(counted, host, facts()))[2].arguments, Contains("--nproc-per-node=3"));
}

TEST(RemotePlan, WhatSrunCannotDo) {
    const Requested requested = request({{Flag::kLauncher, "srun"}});
    const std::vector<std::pair<std::vector<std::string>, const char*>> cases = {
        {{}, "needs a Slurm allocation or --hostfile"},
        {{"SLURM_JOB_NODELIST=n1", "SLURM_HET_SIZE=2"}, "try srun --het-group=0-1"},
        {{"SLURM_JOB_NODELIST=n[1"}, "SLURM_JOB_NODELIST: "},
        {{"SLURM_JOB_NODELIST=n1,-x"}, "SLURM_JOB_NODELIST: \"-x\" is not a valid"}};
    for (const auto& [variables, said] : cases) {
        const Result<RemotePlan> plan = make_remote_plan(requested, machine({}, variables), facts());
        EXPECT_THAT(plan ? "no error" : plan.error().message, HasSubstr(said));
    }
}

TEST(RemotePlan, OneHostThatIsThisOneNeedsNoSsh) {
    for (const char* name : {"localhost", "127.0.0.1", "n0"}) {
        const auto hosts = hosts_of(make_remote_plan(with({}), machine(), facts(std::string(name) + " slots=2\n")));
        EXPECT_THAT(hosts[0].command, ElementsAre("/opt/ddl/ddlaunch", "--from-starter")) << name;
        EXPECT_THAT(hosts[0].arguments, Contains("--standalone"));
    }
}

TEST(RemotePlan, AgentsGetATokenInTheirVariables) {
    const std::string given = "a token of the user's own";
    const HostFacts host = machine({}, {"DDLAUNCH_TOKEN=" + given});
    for (const RemoteHost& one : hosts_of(make_remote_plan(with({}), host, facts()))) {
        EXPECT_THAT(one.environment, ElementsAre("DDLAUNCH_TOKEN=" + given, kPython));
    }
    HostFacts with_file = machine();
    with_file.read_secret = [given](const std::string&) -> Result<SecretFile> {
        return SecretFile{given + "\n"};
    };
    const auto hosts = hosts_of(make_remote_plan(with({{Flag::kTokenFile, "/mine"}}), with_file, facts()));
    EXPECT_THAT(hosts[1].environment, ElementsAre("DDLAUNCH_TOKEN=" + given, kPython));
    EXPECT_THAT(hosts[1].arguments, Not(Contains(HasSubstr("token"))));
    EXPECT_THAT(hosts_of(make_remote_plan(with({}), machine(), facts("w0 slots=2\n")))[0].environment,
                ElementsAre(kPython))
        << "one host has nobody to prove anything to";
}

TEST(RemotePlan, OneHostsTokenIsJudged) {
    const auto one = facts("w0 slots=2\n");
    const Result<RemotePlan> empty = make_remote_plan(with({}), machine({}, {"DDLAUNCH_TOKEN="}), one);
    ASSERT_FALSE(empty);
    EXPECT_THAT(empty.error().message, HasSubstr("0 characters is not a"));
}

TEST(RemotePlan, TypedVariablesThatTheAgentsSetAreRefused) {
    Requested requested = with({});
    requested.inherited = {{"OMP_NUM_THREADS", "4", "--env"}};
    const auto hosts = hosts_of(make_remote_plan(requested, machine(), facts()));
    EXPECT_THAT(hosts[0].environment, Contains("OMP_NUM_THREADS=4"));
    requested.inherited = {{"RANK", "4", "--env"}};
    const Result<RemotePlan> plan = make_remote_plan(requested, machine(), facts());
    ASSERT_FALSE(plan);
    EXPECT_THAT(plan.error().message, HasSubstr("--env: RANK " + messages::kVariableIsReserved));
}

TEST(RemotePlan, MakesTheStandardTokenAndDoesNotRunWithoutOne) {
    RemoteFacts poor = facts();
    poor.make_token = [](const std::string& path) {
        return Result<std::string>(fail("cannot look for " + path));
    };
    const Result<RemotePlan> plan = make_remote_plan(with({}), machine({}, {"HOME=/h"}), poor);
    ASSERT_FALSE(plan);
    EXPECT_THAT(plan.error().message, HasSubstr("cannot look for /h/.config/ddlaunch/token"));
}

TEST(RemotePlan, EnvFileExpandsTheHomeFolderAndVariables) {
    const auto hosts = hosts_of(make_remote_plan(with({{Flag::kEnvFile, "vars"}}), machine({}, {"HOME=/h"}),
                                                 facts(kTwo, "A=~/a\nB=\"$HOME/b:${A}\"\nC='$HOME'\nD=pa$word\n")));
    EXPECT_THAT(hosts[0].environment, ::testing::IsSupersetOf({"A=/h/a", "B=/h/b:/h/a", "C=$HOME", "D=pa$word"}));
}

TEST(RemotePlan, VariablesByPrefixNameAndFile) {
    const HostFacts host = machine({}, {"NCCL_DEBUG=INFO", "PYTHONPATH=/p", "OTHER=1", "MINE=a b\nc",
                                        "OMP_NUM_THREADS=1", "CUDA_VISIBLE_DEVICES=5"});
    const auto hosts = hosts_of(make_remote_plan(with({{Flag::kExport, "MINE"}, {Flag::kEnvFile, "vars"}}), host,
                                                 facts(kTwo, "# why\n\nOMP_NUM_THREADS=4\n")));
    EXPECT_THAT(hosts[0].environment, ElementsAre("NCCL_DEBUG=INFO", "PYTHONPATH=/p", "MINE=a b\nc",
                                                  "OMP_NUM_THREADS=4", "DDLAUNCH_TOKEN=drawn", kPython));
    for (const std::string& word : hosts[0].command) {
        EXPECT_THAT(word, Not(HasSubstr("a b")));
    }
}

TEST(RemotePlan, HostsOfAiscHaveNetworksOfTheirOwn) {
    const std::vector<std::string> networks = {"NCCL_IB_HCA=mlx5", "UCX_NET_DEVICES=ib0"};
    HostFacts host = machine({}, networks);
    EXPECT_THAT(hosts_of(make_remote_plan(with({}), host, facts()))[0].environment, ::testing::IsSupersetOf(networks));
    host.environment.emplace_back("AISC_JOB_NAME=j");
    EXPECT_THAT(hosts_of(make_remote_plan(with({}), host, facts()))[0].environment,
                ElementsAre("DDLAUNCH_TOKEN=drawn", kPython));
}

TEST(RemotePlan, ChosenSlotsAreDevices) {
    const auto some = hosts_of(make_remote_plan(with({{Flag::kExclude, "w0:0"}}), machine(), facts()));
    EXPECT_THAT(some[0].environment, Contains("DDLAUNCH_SLOTS=1"));
    EXPECT_THAT(some[1].environment, Not(Contains(StartsWith("DDLAUNCH_SLOTS="))));
}

TEST(RemotePlan, NumbersCutAndWiden) {
    const auto hosts =
        hosts_of(make_remote_plan(with({{Flag::kNumNodes, "1"}, {Flag::kNumGpus, "8"}}), machine(), facts()));
    ASSERT_EQ(hosts.size(), 1U);
    EXPECT_EQ(hosts[0].workers, 8);
}

TEST(RemotePlan, ElasticJobsAndOwnEndpoints) {
    const auto hosts = hosts_of(
        make_remote_plan(with({{Flag::kNnodes, "1:2"}, {Flag::kRdzvEndpoint, "10.0.0.5:7000"}}), machine(), facts()));
    EXPECT_THAT(hosts[1].arguments, Contains("--nnodes=1:2"));
    EXPECT_THAT(hosts[1].arguments, Contains("--rdzv-endpoint=10.0.0.5:7000"));
}

TEST(RemotePlan, HostsBeyondTheMostThatAreWantedAreSpares) {
    for (const char* nodes : {"1", "1:1"}) {
        const auto hosts = hosts_of(make_remote_plan(with({{Flag::kNnodes, nodes}}), machine(), facts()));
        EXPECT_THAT(hosts[0].arguments, Contains("--node-rank=0"));
        EXPECT_THAT(hosts[1].arguments, Not(Contains(StartsWith("--node-rank="))));
        EXPECT_THAT(hosts[1].arguments, Contains("--nnodes=" + std::string(nodes)));
    }
    const auto more = hosts_of(make_remote_plan(with({{Flag::kNnodes, "2:5"}}), machine(), facts()));
    EXPECT_THAT(more[1].arguments, Contains("--node-rank=1"));
    const auto joined = hosts_of(
        make_remote_plan(with({{Flag::kNnodes, "3"}, {Flag::kRdzvEndpoint, "10.0.0.5:7000"}}), machine(), facts()));
    EXPECT_THAT(joined[1].arguments, Contains("--nnodes=3")) << "others join there";
}

TEST(RemotePlan, TheHostsUseThePythonOfThisMachine) {
    const testing::Files files = {{"/conda/bin/python3", testing::elf_file()},
                                  {"venv/bin/python", testing::elf_file()},
                                  {"venv/bin/../pyvenv.cfg", testing::plain_file("home")}};
    HostFacts host = machine(files, {"PATH=/conda/bin:/usr/bin"});
    const auto of = [&host](std::vector<Given> given, const char* variables = "") {
        return hosts_of(make_remote_plan(with(std::move(given)), host, facts(kTwo, variables)))[1].environment;
    };
    EXPECT_THAT(of({}), Contains("PYTHON_EXEC=/conda/bin/python3"));
    EXPECT_THAT(of({{Flag::kModule, "1"}}), Contains("PYTHON_EXEC=/conda/bin/python3"));
    for (const char* said : {"PYTHON_EXEC=/theirs", "PATH=/their/bin", "VIRTUAL_ENV=/their/venv"}) {
        EXPECT_THAT(of({{Flag::kEnvFile, "vars"}}, said), Not(Contains("PYTHON_EXEC=/conda/bin/python3"))) << said;
    }
    EXPECT_THAT(of({{Flag::kEnvFile, "vars"}}, "VIRTUAL_ENV=/their/venv"),
                Contains("PYTHON_EXEC=/their/venv/bin/python"));
    EXPECT_THAT(of({{Flag::kVenvScript, "activate"}}), Not(Contains(StartsWith("PYTHON_EXEC="))));
    host.invoked_as = "venv/bin/deepspeed";
    EXPECT_THAT(of({}), Contains("PYTHON_EXEC=/here/venv/bin/python")) << "a link there means that environment";
}

TEST(RemotePlan, VariablesOfAnotherJobDoNotCount) {
    Requested requested = by_variables({{Flag::kNodeRank, "3"}, {Flag::kNnodes, "9"}, {Flag::kNprocPerNode, "7"}});
    requested.set(Flag::kHostfile, {"hosts", "--hostfile", true});
    const HostFacts host = machine({}, {"SLURM_JOB_ID=1", "SLURM_NNODES=4", "SLURM_JOB_NODELIST=n[0-3]"});
    const auto hosts = hosts_of(make_remote_plan(requested, host, facts()));
    EXPECT_THAT(hosts[1].arguments, Contains("--node-rank=1"));
    EXPECT_THAT(hosts[1].arguments, Contains("--nnodes=2"));
    EXPECT_THAT(hosts[1].arguments, Contains("--nproc-per-node=4"));
}

TEST(RemotePlan, DevicesAndCpusAreJudgedThere) {
    const auto hosts = hosts_of(make_remote_plan(
        with({{Flag::kBind, "numa"}, {Flag::kDevices, "6,7"}, {Flag::kVirtualLocalRank, "1"}}), machine(), facts()));
    EXPECT_THAT(hosts[0].arguments, Contains("--bind=numa"));
    EXPECT_THAT(hosts[0].arguments, Contains("--devices=6,7"));
    EXPECT_THAT(hosts[0].arguments, Contains("--virtual-local-rank"));
}

struct Bad {
    std::vector<Given> given;
    const char* said;
    const char* hosts = kTwo;
};

TEST(RemotePlan, WhatIsWrongIsNamed) {
    const std::vector<Bad> cases = {
        {{{Flag::kHostfile, "none"}}, "--hostfile: cannot read none: No such file"},
        {{}, "hosts:2", "w0 slots=2\nw1\n"},
        {{}, "is not a valid", "-oProxyCommand=x slots=1\n"},
        {{}, "no host with a slot", "w0 slots=0\n"},
        {{{Flag::kLauncher, "pdsh"}},
         "pdsh cannot address me@fd00::2; use a host name",
         "fd00::1 slots=1\nme@fd00::2 slots=1\n"},
        {{{Flag::kInclude, "w7"}}, "--include: "},
        {{{Flag::kExclude, "w0:9"}}, "--exclude: "},
        {{{Flag::kInclude, "w0"}, {Flag::kExclude, "w0"}}, "contradicts --exclude"},
        {{{Flag::kInclude, "w0"}, {Flag::kNumGpus, "1"}}, "cannot be combined with --include"},
        {{{Flag::kNumNodes, "3"}}, "--num-nodes: 3 requested, but there are only 2 hosts"},
        {{{Flag::kNumNodes, "x"}}, "--num-nodes: "},
        {{{Flag::kNumGpus, "0"}}, "--num-gpus: "},
        {{{Flag::kLauncher, "rsh"}}, "is not one of ssh, pdsh, srun, mpirun"},
        {{{Flag::kLauncher, "mpirun"}}, "there is no mpirun in PATH"},
        {{{Flag::kLauncher, "srun"}}, "needs a Slurm allocation, or each host would be queued separately"},
        {{{Flag::kLauncherArgs, "-F 'x"}}, "--launcher-args: a quote"},
        {{{Flag::kSshPort, "70000"}}, "--ssh-port: "},
        {{{Flag::kExport, "NOPE"}}, "--export: \"NOPE\" is not set in this shell"},
        {{{Flag::kEnvFile, "none"}}, "--env-file: cannot read none: No such file"},
        {{{Flag::kNprocPerNode, "2"}}, "--nproc-per-node: contradicts --hostfile"},
        {{{Flag::kNodeRank, "0"}}, "--node-rank: contradicts --hostfile"},
        {{{Flag::kStandalone, "1"}}, "--standalone: contradicts --hostfile"},
        {{{Flag::kMaxRestarts, "many"}}, "--max-restarts: "},
        {{{Flag::kNnodes, "none"}}, "--nnodes: "},
        {{{Flag::kNnodes, "3"}}, "--nnodes: 3 nodes are needed, but --hostfile has 2 for this job"},
        {{{Flag::kNnodes, "2"}, {Flag::kRdzvEndpoint, "h:1"}}, "--nnodes: 2 nodes are needed", "w0 slots=1\n"},
        {{{Flag::kNnodes, "1"}, {Flag::kMasterAddr, "w0"}}, "--master-addr does not allow spares; try --num-nodes 1"},
        {{{Flag::kStdin, "0"}}, "--stdin: standard input cannot be sent to workers on other hosts"},
    };
    for (const Bad& bad : cases) {
        const Result<RemotePlan> plan = make_remote_plan(with(bad.given), machine(), facts(bad.hosts));
        EXPECT_THAT(plan ? "no error" : plan.error().message, HasSubstr(bad.said));
    }
}

TEST(RemotePlan, FlagsThatNeedAHostfile) {
    EXPECT_FALSE(names_hosts(request({{Flag::kNnodes, "2"}, {Flag::kDryRun, "1"}})));
    EXPECT_FALSE(names_hosts(by_variables({{Flag::kSharedDir, "/shared"}}))) << "for those jobs that need it";
    for (const Flag flag : {Flag::kInclude, Flag::kNumGpus, Flag::kExport, Flag::kLauncher, Flag::kSharedDir}) {
        const Requested requested = request({{flag, "x"}});
        EXPECT_TRUE(names_hosts(requested));
        const Result<RemotePlan> plan = make_remote_plan(requested, machine(), facts());
        EXPECT_THAT(plan ? "no error" : plan.error().message, HasSubstr(spelling(flag) + ": needs --hostfile"));
    }
}

TEST(RemotePlan, DryRunShowsNamesOnly) {
    const HostFacts host = machine({}, {"NCCL_DEBUG=hidden"});
    const std::string text = describe(make_remote_plan(with({}), host, facts()).value());
    EXPECT_THAT(text, HasSubstr("host w0: 2 workers"));
    EXPECT_THAT(text, HasSubstr("variables:   NCCL_DEBUG DDLAUNCH_TOKEN PYTHON_EXEC\n"));
    EXPECT_THAT(text, HasSubstr("program:     train.py\n"));
    EXPECT_THAT(text, Not(HasSubstr("hidden")));
}

TEST(ShellSplit, AsAShellReads) {
    EXPECT_THAT(shell_split("  -a 'b c'\t\"d \\\" e\"f \\ g '' ").value(),
                ElementsAre("-a", "b c", "d \" ef", " g", ""));
    EXPECT_THAT(shell_split(R"("a\n\\")").value(), ElementsAre(R"(a\n\)"));
    EXPECT_TRUE(shell_split("").value().empty());
    EXPECT_FALSE(shell_split("a \"b"));
    EXPECT_FALSE(shell_split("'"));
}

TEST(ShellSplit, ReadsWhatIsWritten) {
    const std::vector<std::string> words = {"plain", "", "it's", "a \"b\"", "back\\slash", "$HOME `x`", "new\nline"};
    EXPECT_EQ(shell_split(command_line(words)).value(), words);
}

}  // namespace
}  // namespace ddl::plan
