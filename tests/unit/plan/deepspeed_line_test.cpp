// deepspeed's command lines: what they mean for this node, and what its workers find.
#include "plan/launchers/deepspeed_line.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "plan/hosts/hostfile.hpp"
#include "plan/worker_environment.hpp"
#include "support/messages.hpp"
#include "unit/plan/plan_fixture.hpp"
#include "unit/plan/slurm_environments.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::StartsWith;

using Words = std::vector<std::string>;

ForeignFacts facts(const Words& environment = {}) {
    return {environment, [](const std::string& path) {
                const std::map<std::string, std::string> files = {{"two", "w0 slots=2\nw1 slots=4\n"},
                                                                  {"one", "w0 slots=3 # only\n"},
                                                                  {"bad", "w0 slots=2\nw1\n"},
                                                                  {"here", "me@n0 slots=2\n"},
                                                                  {"mine", "localhost slots=2\nw1 slots=2\n"},
                                                                  {"/proc/sys/kernel/hostname", "n0.cluster\n"},
                                                                  {"/me/vars", "A=home\nB=home\n"},
                                                                  {"vars", "# ours\n\nB=here\nRANK=7\n"},
                                                                  {"/me/novars", "A\n"},
                                                                  {"/abs", "C=c\n"}};
                return read_one_of(files, path);
            }};
}

std::string foreign_error(const Words& words) {
    const Result<Requested> requested = through_deepspeed(words, facts());
    return requested ? "no error" : requested.error().message;
}

LaunchPlan plan_through(const Words& words, const Words& environment = {}) {
    const Result<Requested> requested = through_deepspeed(words, facts(environment));
    if (!requested) {
        ADD_FAILURE() << requested.error().message;
        return {};
    }
    const Result<LaunchPlan> plan = make_plan(*requested, machine({}, environment));
    if (!plan) {
        ADD_FAILURE() << plan.error().message;
        return {};
    }
    return *plan;
}

// The variables of local rank 1, as NAME=VALUE.
Words environment_of(const LaunchPlan& plan) {
    RankPlace place;
    place.local_rank = place.rank = 1;
    place.world_size = plan.workers;
    place.master_addr = "127.0.0.1";
    place.master_port = 29500;
    Words texts;
    for (const Variable& variable : worker_environment(plan, place, {})) {
        texts.push_back(variable.name + "=" + variable.value);
    }
    return texts;
}

TEST(DeepspeedLine, GivesItsVariablesAndNoneOfTorchruns) {
    const LaunchPlan plan = plan_through({"--num_gpus", "2", "train.py"});
    EXPECT_THAT(environment_of(plan), ::testing::UnorderedElementsAre(
                                          "LOCAL_RANK=1", "RANK=1", "WORLD_SIZE=2", "MASTER_ADDR=127.0.0.1",
                                          "MASTER_PORT=29500", "LOCAL_SIZE=2", "CROSS_RANK=0", "CROSS_SIZE=1",
                                          "CUDA_VISIBLE_DEVICES=0,1", "DDLAUNCH_GENERATION=0", "PYTHONHASHSEED=0"));
    EXPECT_EQ(plan.worker_store, WorkerStore::kWorker);
}

TEST(DeepspeedLine, PutsTheLocalRankBehindTheScript) {
    EXPECT_THAT(worker_arguments(plan_through({"--num_gpus=2", "train.py", "--lr", "1"}), 1),
                ElementsAre("/usr/bin/python3", "-u", "train.py", "--local_rank=1", "--lr", "1"));
    EXPECT_THAT(worker_arguments(plan_through({"--num_gpus=2", "--no_local_rank", "train.py"}), 1),
                ElementsAre("/usr/bin/python3", "-u", "train.py"));
    EXPECT_THAT(worker_arguments(plan_through({"--num_gpus=2", "--module", "a.b", "x"}), 0),
                ElementsAre("/usr/bin/python3", "-u", "-m", "a.b", "--local_rank=0", "x"));
    EXPECT_THAT(worker_arguments(plan_through({"--num_gpus=2", "--no_python", "/usr/bin/python3"}), 0),
                ElementsAre("/usr/bin/python3", "--local_rank=0"));
}

TEST(DeepspeedLine, SharesCoresOut) {
    const auto asked = [](const Words& words, const Words& environment = {}) {
        const Result<Requested> requested = through_deepspeed(words, facts(environment));
        EXPECT_TRUE(requested) << requested.error().message;
        return requested ? *requested : Requested{};
    };
    const Requested all = asked({"--num_gpus=2", "--bind_cores_to_rank", "train.py"});
    EXPECT_EQ(all[Flag::kBind], (Setting{"list", "--bind_cores_to_rank", true}));
    EXPECT_EQ(all[Flag::kOmp], (Setting{"auto", "--bind_cores_to_rank", true}));
    const Requested some = asked({"--num_gpus=2", "--bind_cores_to_rank", "--bind_core_list", "0-3,8", "train.py"});
    EXPECT_EQ(some[Flag::kBind], (Setting{"list:0-3,8", "--bind_core_list", true}));
    const Requested alone = asked({"--num_gpus=2", "--bind_core_list=0-3", "train.py"});
    EXPECT_FALSE(alone[Flag::kBind].has_value()) << "as in DeepSpeed";
    EXPECT_THAT(alone.notes, Contains(HasSubstr("--bind_core_list (without --bind_cores_to_rank)")));
    const Result<Requested> both = through_deepspeed({"--bind_cores_to_rank", "train.py"}, facts({"KMP_AFFINITY=x"}));
    ASSERT_FALSE(both);
    EXPECT_THAT(both.error().message, HasSubstr("KMP_AFFINITY is set"));
}

TEST(DeepspeedLine, CountsWorkers) {
    struct Row {
        Words words;
        Words environment;
        int workers;
        std::string devices;  // "" where none are set
    };
    const std::vector<Row> rows = {
        {{"x"}, {}, 2, ""},
        {{"x"}, {"CUDA_VISIBLE_DEVICES=5,1,3,1"}, 3, "1,3,5"},
        {{"x"}, {"CUDA_VISIBLE_DEVICES=GPU-5ebe9f43,GPU-ac33420d"}, 2, ""},
        {{"x"}, {"CUDA_VISIBLE_DEVICES=0,MIG-5ebe9f43"}, 2, ""},
        {{"--num_gpus", "2", "x"}, {"CUDA_VISIBLE_DEVICES=4,5,6,7"}, 2, "4,5"},
        {{"--num_gpus", "2", "x"}, {"CUDA_VISIBLE_DEVICES=GPU-5ebe9f43,GPU-ac33420d"}, 2, "GPU-5ebe9f43,GPU-ac33420d"},
        {{"--num_gpus", "2", "x"}, {"CUDA_VISIBLE_DEVICES=-1"}, 2, "-1"},
        {{"--include", "localhost:1,2", "x"}, {"CUDA_VISIBLE_DEVICES=4,5,6,7"}, 2, "5,6"},
        {{"-H", "two", "--no_ssh", "--node_rank=1", "-i", "w1:2,0@w0", "x"}, {"CUDA_VISIBLE_DEVICES=4,5,6"}, 2, "4,6"},
        {{"--num_gpus", "-1", "x"}, {}, 2, ""},
        {{"--num_gpus", "0", "x"}, {}, 2, ""},
        {{"--include", "localhost:3,1", "x"}, {}, 2, "1,3"},
        {{"--include", "localhost", "x"}, {"CUDA_VISIBLE_DEVICES=1,0"}, 2, ""},
        {{"-H", "one", "x"}, {}, 3, "0,1,2"},
        {{"-H", "one", "--num_gpus", "5", "x"}, {}, 5, "0,1,2,3,4"},
        {{"-H", "two", "--num_nodes", "1", "x"}, {}, 2, "0,1"},
        {{"-H", "two", "-i", "w1:2,3", "x"}, {}, 2, "2,3"},
        {{"-H", "two", "-e", "w0@w1:0", "x"}, {}, 3, "1,2,3"},
        {{"-H", "/dev/null", "--num_gpus", "1", "x"}, {}, 1, "0"},
        {{"-H", "", "--num_gpus", "1", "x"}, {}, 1, "0"},  // of a variable that is not set
    };
    for (const Row& row : rows) {
        Words words = row.words;
        words.back() = "train.py";
        const LaunchPlan plan = plan_through(words, row.environment);
        EXPECT_EQ(plan.workers, row.workers) << words.front();
        const auto& added = plan.fixed_environment;
        const auto devices = std::find_if(added.begin(), added.end(), [](const Variable& variable) {
            return variable.name == "CUDA_VISIBLE_DEVICES";
        });
        EXPECT_EQ(devices == added.end() ? "" : devices->value, row.devices) << words.front();
    }
}

TEST(DeepspeedLine, OneOfSeveralNodes) {
    const LaunchPlan plan = plan_through({"-H", "two", "--no_ssh", "--node_rank", "1", "--master_addr", "10.0.0.9",
                                          "--master_port", "6000", "train.py"});
    EXPECT_EQ(plan.rendezvous.max_nodes, 2);
    EXPECT_EQ(plan.rendezvous.node_rank, 1);
    EXPECT_EQ(plan.rendezvous.endpoint, (Endpoint{"10.0.0.9", 6003}));
    EXPECT_EQ(plan.master_addr, "10.0.0.9");
    EXPECT_EQ(plan.store_ports.first, 6000);
    EXPECT_TRUE(plan.store_ports.fixed());
    EXPECT_EQ(plan.workers, 4);
    EXPECT_EQ(plan.worker_store, WorkerStore::kWorker);
    const LaunchPlan by_name = plan_through({"-H", "two", "--no_ssh", "--node_rank=0", "train.py"});
    EXPECT_EQ(by_name.rendezvous.endpoint, (Endpoint{"w0", 29503}));
    const LaunchPlan six =
        plan_through({"-H", "two", "--no_ssh", "--node_rank=1", "--master_addr=fd00::9", "train.py"});
    EXPECT_EQ(six.rendezvous.endpoint, (Endpoint{"fd00::9", 29503}));
}

TEST(DeepspeedLine, TheFirstNodeHosts) {
    for (const int rank : {0, 1}) {
        const LaunchPlan plan = plan_through(
            {"-H", "two", "--no_ssh", "--node_rank", std::to_string(rank), "--master_addr", "127.0.0.1", "train.py"});
        EXPECT_EQ(plan.rendezvous.is_host, rank == 0) << "agents of one machine can tell who hosts";
    }
}

TEST(DeepspeedLine, ReadsFilesOfVariablesForSeveralHosts) {
    const Words several = {"-H", "two", "--no_ssh", "--node_rank=1", "--master_addr=10.0.0.9", "train.py"};
    const Words found = environment_of(plan_through(several, {"HOME=/me", "DS_ENV_FILE=vars"}));
    EXPECT_THAT(found, ::testing::IsSupersetOf({"A=home", "B=here", "RANK=1"})) << "the place is the launcher's";
    EXPECT_THAT(environment_of(plan_through(several, {"HOME=/me", "DS_ENV_FILE=/abs"})), Contains("C=c"));
    EXPECT_THAT(environment_of(plan_through({"--num_gpus=2", "train.py"}, {"HOME=/me", "DS_ENV_FILE=vars"})),
                ::testing::Not(Contains("A=home")));
    const Result<Requested> bad = through_deepspeed(several, facts({"HOME=/me", "DS_ENV_FILE=novars"}));
    EXPECT_THAT(bad ? "no error" : bad.error().message, HasSubstr("/me/novars:1: \"A\" is not a variable"));
}

TEST(DeepspeedLine, OnlyAFileThatNobodyHasNamedMayBeMissing) {
    const Words several = {"-H", "two", "--no_ssh", "--node_rank=1", "--master_addr=10.0.0.9", "train.py"};
    const auto error = [&several](const Words& environment, const std::string& unreadable) {
        ForeignFacts some = facts(environment);
        some.read_file = [unreadable, read = some.read_file](const std::string& path) {
            return path == unreadable ? Result<std::string>(fail("cannot read " + path + ": Is a directory"))
                                      : read(path);
        };
        const Result<Requested> requested = through_deepspeed(several, some);
        return requested ? "" : requested.error().message;
    };
    EXPECT_EQ(error({"HOME=/me"}, ""), "");
    EXPECT_EQ(error({"HOME=/me"}, ".deepspeed_env"), "cannot read .deepspeed_env: Is a directory");
    EXPECT_EQ(error({"HOME=/me"}, "/me/.deepspeed_env"), "cannot read /me/.deepspeed_env: Is a directory");
    EXPECT_EQ(error({"HOME=/me", "DS_ENV_FILE=x"}, ""),
              "DS_ENV_FILE: there is no file /me/x or x; expected lines NAME=VALUE");
}

TEST(DeepspeedLine, UnreadableDefaultHostfileIsNamed) {
    ForeignFacts some = facts();
    some.read_file = [](const std::string& path) {
        return Result<std::string>(fail("cannot read " + path + ": Permission denied"));
    };
    const Result<Requested> requested = through_deepspeed({"--num_gpus=1", "train.py"}, some);
    EXPECT_THAT(requested ? "no error" : requested.error().message,
                StartsWith("--hostfile: cannot read /job/hostfile: Permission denied"));
}

TEST(DeepspeedLine, InsideSlurm) {
    Result<Requested> requested = through_deepspeed({"--num_gpus=2", "train.py"}, facts());
    ASSERT_TRUE(requested);
    requested->command_line = "ddlaunch deepspeed --num_gpus=2 train.py";
    const Result<LaunchPlan> shell = make_plan(*requested, machine({}, batch_script()));
    ASSERT_TRUE(shell) << "DeepSpeed runs it on this node";
    EXPECT_THAT(shell->notes, Contains(HasSubstr("--num_nodes 1")));
    EXPECT_THAT(shell->notes, Contains(HasSubstr("srun --ntasks-per-node=1 ddlaunch deepspeed --num_gpus=2 train.py")));
    EXPECT_EQ(plan_through({"--num_gpus=2", "--num_nodes=1", "train.py"}, batch_script()).rendezvous.max_nodes, 1);
    const LaunchPlan step = plan_through({"--num_gpus=2", "train.py"}, srun_task(1));
    EXPECT_EQ(step.rendezvous.max_nodes, 3) << "without a hostfile, the step's nodes";
    EXPECT_EQ(step.workers, 2);
}

TEST(DeepspeedLine, PortsAddressesAndLogs) {
    const LaunchPlan plan = plan_through({"-H", "one", "--master_port=6000", "--master_addr=10.0.0.5",
                                          "--enable_each_rank_log", "/logs", "-q", "train.py"});
    EXPECT_EQ(plan.store_ports.first, 6000);
    EXPECT_EQ(plan.master_addr, "10.0.0.5");
    EXPECT_EQ(plan.logs.directory, "/logs");
    EXPECT_THAT(plan.logs.redirects, ::testing::Each(Streams{true, true}));
    EXPECT_EQ(plan.log_level, LogLevel::kWarning);
    EXPECT_EQ(plan_through({"--num_gpus=1", "--enable_each_rank_log=None", "train.py"}).logs.directory, "");
    EXPECT_EQ(plan_through({"--num_gpus=1", "train.py"}).store_ports.first, 0);
    const LaunchPlan alone = plan_through({"--num_gpus=1", "--master_addr=10.0.0.5", "train.py"});
    EXPECT_EQ(alone.master_addr, "");
    EXPECT_THAT(alone.notes, Contains(StartsWith("ignored (no effect): --master_addr (without a hostfile")));
}

TEST(DeepspeedLine, ErrorsAloneAreQuiet) {
    for (const char* level : {"debug", "info", "warning", "error", "critical"}) {
        const bool quiet =
            plan_through({"--num_gpus=1", "--log_level", level, "train.py"}).log_level == LogLevel::kWarning;
        EXPECT_EQ(quiet, level[0] == 'e' || level[0] == 'c') << level;
    }
}

TEST(DeepspeedLine, WhatIsVisibleHolds) {
    const Words some = {"CUDA_VISIBLE_DEVICES=4,5"};
    EXPECT_THAT(plan_through({"--include=localhost:1", "train.py"}, some).notes,
                Contains("slots of localhost: 1, counted within CUDA_VISIBLE_DEVICES=4,5, means GPU 5"));
    EXPECT_THAT(plan_through({"train.py"}, some).notes, ::testing::Not(Contains(HasSubstr("means GPU"))));
    const Result<Requested> more = through_deepspeed({"--num_gpus=3", "train.py"}, facts(some));
    EXPECT_EQ(more ? "no error" : more.error().message,
              "--num_gpus: \"2\" is not among the 2 visible devices, counted from 0; unset CUDA_VISIBLE_DEVICES=4,5 if "
              "you may use the other GPUs too");
    const Result<Requested> listed = through_deepspeed({"-H", "one", "train.py"}, facts(some));
    EXPECT_THAT(listed ? "no error" : listed.error().message, StartsWith("slots of w0: \"2\" is not among"));
    const Result<Requested> none = through_deepspeed({"train.py"}, facts({"CUDA_VISIBLE_DEVICES=-1"}));
    EXPECT_THAT(none ? "no error" : none.error().message, HasSubstr("CUDA_VISIBLE_DEVICES: \"-1\" names no device"));
}

TEST(DeepspeedLine, SaysWhatItLeavesOut) {
    EXPECT_THAT(plan_through({"--num_gpus=1", "--save_pid", "--launcher", "pdsh", "train.py"}).notes,
                Contains("ignored (no effect): --save_pid"));
    EXPECT_THAT(
        plan_through({"-H", "one", "train.py"}).notes,
        Contains("the only host is w0, but as with DeepSpeed its workers run here, on n0.cluster; --force_multi starts "
                 "them on w0"));
    EXPECT_THAT(plan_through({"-H", "here", "train.py"}).notes, ::testing::Not(Contains(StartsWith("the only host"))));
}

TEST(DeepspeedLine, Refuses) {
    struct Row {
        Words words;
        std::string message;
    };
    const std::vector<Row> rows = {
        {{"-H", "two", "--launcher=rsh", "x"}, "--launcher: \"rsh\" is not one of pdsh, ssh, slurm"},
        {{"-H", "two", "--no_ssh", "x"}, "--no_ssh: needs --node_rank N, from 0 to 1"},
        {{"-H", "two", "--no_ssh", "--node_rank=2", "x"}, "--node_rank: 2 is too high"},
        {{"-H", "two", "--no_ssh", "--node_rank=3", "x"}, "number of hosts is 2"},
        {{"-H", "two", "--no_ssh", "--node_rank=0", "--master_port=65535", "x"}, "expected 1 to 65532"},
        {{"-H", "bad", "x"}, messages::of(parse_hostfile("\nw1", "bad"))},
        {{"-H", "none", "--num_gpus=1", "x"},
         "--hostfile: cannot read none: No such file or directory; expected a file with lines HOST slots=N, or "
         "/dev/null for this machine alone"},
        {{"-H", "two", "-i", "w9", "x"}, "--include: \"w9\" is not in"},
        {{"-H", "two", "-e", "w1:7", "x"}, "--exclude: w1 has no slot 7"},
        {{"-H", "two", "-e", "w0@w1", "x"}, "no slot is left"},
        {{"-i", "w0", "-e", "w1", "x"}, "--include: contradicts --exclude"},
        {{"-i", "w0", "--num_gpus=1", "x"}, "--num_gpus: contradicts --include"},
        {{"-e", "w0", "--num_nodes=1", "x"}, "--num_nodes: contradicts --exclude"},
        {{"--num_nodes=2", "x"}, "--num_nodes: 2 nodes need a hostfile"},
        {{"-e", "localhost:0", "x"}, "--exclude: needs a hostfile"},
        {{"--num_gpus=-2", "x"}, "--num_gpus: "},
        {{"--log_level=loud", "x"}, "--log_level: \"loud\" is not one of "},
        {{"-H", "mine", "--no_ssh", "--node_rank=1", "x"},
         "--no_ssh: the first host is localhost, a loopback name on this machine"},
        {{"--num_gpus=two", "x"}, "--num_gpus: \"two\""},
        {{"--master_port=70000", "x"}, "--master_port: "},
        {{"--module", "--no_python", "x"}, "--module: contradicts --no_python"},
        {{"--num_gpus=1"}, "no script to run"},
        {{"--num_gpus=1", "--enable_each_rank_log=one", "x"}, "--enable_each_rank_log: one is a file"},
        {{"--autotuning", "tune", "x"}, "--autotuning: autotuning is not supported"},
        {{"--elastic_training", "x"}, "try ddlaunch --nnodes MIN:MAX"},
        {{"--num_gpu_s=1", "x"}, "did you mean --num_gpus?"},
    };
    for (const Row& row : rows) {
        EXPECT_THAT(foreign_error(row.words), HasSubstr(row.message)) << row.words.front();
    }
}

TEST(DeepspeedLine, HelpNeedsNoScript) {
    const Result<Requested> help = through_deepspeed({"--num_gpus=x", "-h"}, facts());
    ASSERT_TRUE(help);
    EXPECT_TRUE(help->is_on(Flag::kHelp));
}

TEST(DeepspeedLine, TakesWhatItsParserTakes) {
    EXPECT_EQ(plan_through({"--num_gpus= 2", "train.py"}).workers, 2);
    const Result<Requested> by_mpi =
        through_deepspeed({"-H", "two", "--launcher=openmpi", "--ssh_port=23", "train.py"}, facts());
    ASSERT_TRUE(by_mpi) << by_mpi.error().message;
    EXPECT_FALSE((*by_mpi)[Flag::kSshPort]);
}

}  // namespace
}  // namespace ddl::plan::testing
