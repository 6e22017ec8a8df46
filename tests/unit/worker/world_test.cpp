#include "ddlaunch/worker.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <map>
#include <string>
#include <vector>

namespace ddlaunch {
namespace {

using testing::HasSubstr;
using Variables = std::map<std::string, std::string>;

const Variables kComplete = {{"RANK", "5"},
                             {"WORLD_SIZE", "6"},
                             {"LOCAL_RANK", "1"},
                             {"LOCAL_WORLD_SIZE", "2"},
                             {"GROUP_RANK", "2"},
                             {"GROUP_WORLD_SIZE", "3"},
                             {"MASTER_ADDR", "10.0.0.1"},
                             {"MASTER_PORT", "29500"},
                             {"DDLAUNCH_GENERATION", "4"},
                             {"TORCHELASTIC_RESTART_COUNT", "2"},
                             {"TORCHELASTIC_MAX_RESTARTS", "3"},
                             {"TORCHELASTIC_RUN_ID", "job"},
                             {"TORCHELASTIC_USE_AGENT_STORE", "True"}};

const Variables kOpenMpi = {{"OMPI_COMM_WORLD_RANK", "2"},
                            {"OMPI_COMM_WORLD_SIZE", "4"},
                            {"OMPI_COMM_WORLD_LOCAL_RANK", "2"},
                            {"OMPI_COMM_WORLD_LOCAL_SIZE", "4"},
                            {"OMPI_MCA_ess_base_jobid", "3242983425"}};
const Variables kMpich = {{"PMI_RANK", "3"}, {"PMI_SIZE", "4"}, {"MPI_LOCALRANKID", "1"}, {"MPI_LOCALNRANKS", "2"}};

const Variables kSlurm = {{"SLURM_JOB_ID", "1"},
                          {"SLURM_STEP_ID", "0"},
                          {"SLURM_STEP_NUM_TASKS", "8"},
                          {"SLURM_STEP_TASKS_PER_NODE", "3(x2),2"},
                          {"SLURM_STEP_NODELIST", "n[1-3]"},
                          {"SLURM_PROCID", "5"},
                          {"SLURM_LOCALID", "2"},
                          {"SLURM_NODEID", "1"}};
// What a batch script has of it.
const Variables kBatchScript = {{"SLURM_JOB_ID", "4"}, {"SLURM_PROCID", "0"}, {"SLURM_LOCALID", "0"},
                                {"SLURM_NODEID", "0"}, {"SLURM_NTASKS", "4"}, {"SLURM_TASKS_PER_NODE", "2(x2)"}};

class Worlds : public testing::Test {
protected:
    void SetUp() override {
        for (const Variables* variables : {&kComplete, &kOpenMpi, &kMpich, &kSlurm, &kBatchScript}) {
            for (const auto& [name, value] : *variables) {
                ::unsetenv(name.c_str());
            }
        }
        for (const char* name :
             {"SLURM_PTY_PORT", "SLURM_TASK_PID", "PMIX_NAMESPACE", "PMI_LOCAL_RANK", "PMI_LOCAL_SIZE", "PALS_RANKID",
              "PALS_LOCAL_RANKID", "PALS_LOCAL_SIZE", "MV2_COMM_WORLD_RANK", "MV2_COMM_WORLD_SIZE",
              "MV2_COMM_WORLD_LOCAL_RANK", "MV2_COMM_WORLD_LOCAL_SIZE"}) {
            ::unsetenv(name);
        }
    }
    void TearDown() override {
        SetUp();
    }

    static World from(const Variables& variables) {
        for (const auto& [name, value] : variables) {
            ::setenv(name.c_str(), value.c_str(), 1);
        }
        return World::from_environment();
    }

    static Variables with(const std::string& name, const std::string& value) {
        Variables variables = kComplete;
        variables[name] = value;
        return variables;
    }

    static std::string error_from(const Variables& variables) {
        try {
            static_cast<void>(from(variables));
        } catch (const EnvironmentError& error) {
            return error.what();
        }
        return "no error";
    }
};

TEST_F(Worlds, WithoutALauncherAWorldOfOne) {
    const World world = from({});
    EXPECT_FALSE(world.launched);
    EXPECT_EQ(world.rank, 0);
    EXPECT_EQ(world.world_size, 1);
    EXPECT_EQ(world.connect_store().add("visits", 1), 1);
    EXPECT_EQ(World().connect_store().add("visits", 1), 2) << "one store for the process";
    EXPECT_EQ(world.connect_store().host(), "127.0.0.1");
}

TEST_F(Worlds, AStrayMasterAddressIsNoJob) {
    EXPECT_FALSE(from({{"MASTER_ADDR", "h"}, {"MASTER_PORT", "1"}}).launched);
}

TEST_F(Worlds, EverythingIsRead) {
    const World world = from(kComplete);
    EXPECT_TRUE(world.launched);
    EXPECT_EQ(world.rank, 5);
    EXPECT_EQ(world.world_size, 6);
    EXPECT_EQ(world.local_rank, 1);
    EXPECT_EQ(world.local_world_size, 2);
    EXPECT_EQ(world.node, 2);
    EXPECT_EQ(world.nodes, 3);
    EXPECT_EQ(world.master_addr, "10.0.0.1");
    EXPECT_EQ(world.master_port, 29500);
    EXPECT_EQ(world.generation, 4U);
    EXPECT_EQ(world.restart_count, 2);
    EXPECT_EQ(world.max_restarts, 3);
    EXPECT_EQ(world.job_id, "job");
    EXPECT_TRUE(world.store_is_served);
}

TEST_F(Worlds, WhatOnlySomeLaunchersSayMayBeMissing) {
    Variables least = kComplete;
    for (const char* name : {"GROUP_WORLD_SIZE", "DDLAUNCH_GENERATION", "TORCHELASTIC_RESTART_COUNT",
                             "TORCHELASTIC_MAX_RESTARTS", "TORCHELASTIC_RUN_ID", "TORCHELASTIC_USE_AGENT_STORE"}) {
        least.erase(name);
    }
    const World world = from(least);
    EXPECT_TRUE(world.launched);
    EXPECT_EQ(world.nodes, 0);
    EXPECT_EQ(world.generation, 0U);
    EXPECT_FALSE(world.store_is_served);
}

TEST_F(Worlds, EachMissingNameIsNamed) {
    for (const char* name :
         {"RANK", "WORLD_SIZE", "LOCAL_RANK", "LOCAL_WORLD_SIZE", "GROUP_RANK", "MASTER_ADDR", "MASTER_PORT"}) {
        SetUp();
        Variables incomplete = kComplete;
        incomplete.erase(name);
        EXPECT_THAT(error_from(incomplete), HasSubstr(std::string(name) + " missing"));
    }
}

TEST_F(Worlds, AnEmptyVariableIsMissing) {
    EXPECT_THAT(error_from(with("MASTER_ADDR", "")), HasSubstr("MASTER_ADDR missing"));
}

TEST_F(Worlds, HalfASetNamesBothHalves) {
    const std::string error = error_from({{"RANK", "0"}, {"WORLD_SIZE", "2"}, {"LOCAL_RANK", "0"}});
    EXPECT_THAT(error, HasSubstr("LOCAL_WORLD_SIZE, GROUP_RANK, MASTER_ADDR, MASTER_PORT missing"));
    EXPECT_THAT(error, HasSubstr("RANK, WORLD_SIZE, LOCAL_RANK set"));
}

TEST_F(Worlds, NumbersAreNumbers) {
    EXPECT_THAT(error_from(with("RANK", "one")), HasSubstr("RANK=one is not a number"));
    EXPECT_THAT(error_from(with("WORLD_SIZE", "0")), HasSubstr("WORLD_SIZE=0 is not a number between 1"));
    EXPECT_THAT(error_from(with("MASTER_PORT", "65536")), HasSubstr("MASTER_PORT=65536"));
    EXPECT_THAT(error_from(with("LOCAL_RANK", "-1")), HasSubstr("LOCAL_RANK=-1"));
    EXPECT_THAT(error_from(with("TORCHELASTIC_RESTART_COUNT", "x")), HasSubstr("TORCHELASTIC_RESTART_COUNT=x"));
}

TEST_F(Worlds, PlacesFitIntoSizes) {
    EXPECT_THAT(error_from(with("RANK", "6")), HasSubstr("RANK=6 must be less than WORLD_SIZE=6"));
    EXPECT_THAT(error_from(with("LOCAL_RANK", "2")), HasSubstr("LOCAL_RANK=2 must be less than LOCAL_WORLD_SIZE=2"));
    EXPECT_THAT(error_from(with("GROUP_RANK", "3")), HasSubstr("GROUP_RANK=3 must be less than GROUP_WORLD_SIZE=3"));
    EXPECT_THAT(error_from(with("LOCAL_WORLD_SIZE", "7")), HasSubstr("LOCAL_WORLD_SIZE=7 is more than WORLD_SIZE=6"));
}

TEST_F(Worlds, SaysWhereItComesFrom) {
    EXPECT_EQ(from({}).source, WorldSource::kNone);
    EXPECT_EQ(from(kComplete).source, WorldSource::kDdlaunch);
    ::unsetenv("DDLAUNCH_GENERATION");
    EXPECT_EQ(from({}).source, WorldSource::kTorchrun);
    EXPECT_EQ(from(kOpenMpi).source, WorldSource::kTorchrun) << "mpirun around torchrun: the inner one counts";
}

TEST_F(Worlds, AStepOfSrun) {
    const World world = from(kSlurm);
    EXPECT_EQ(world.source, WorldSource::kSlurm);
    EXPECT_TRUE(world.launched);
    EXPECT_EQ(world.rank, 5);
    EXPECT_EQ(world.world_size, 8);
    EXPECT_EQ(world.local_rank, 2);
    EXPECT_EQ(world.local_world_size, 3);
    EXPECT_EQ(world.node, 1);
    EXPECT_EQ(world.nodes, 3);
    EXPECT_EQ(world.job_id, "1.0");
    EXPECT_EQ(world.master_addr, "n1");
    EXPECT_EQ(world.master_port, 20'124);
    EXPECT_TRUE(world.master_derived);
    EXPECT_FALSE(world.store_is_served);
    EXPECT_EQ(from({{"SLURM_STEP_ID", "1"}}).master_port, 20'128) << "two steps of a job";
}

TEST_F(Worlds, AStepOnOneNodeMeetsOnLoopback) {
    Variables one = kSlurm;
    one["SLURM_STEP_TASKS_PER_NODE"] = "8";
    one["SLURM_STEP_NODELIST"] = "n7";
    one["SLURM_NODEID"] = "0";
    const World world = from(one);
    EXPECT_EQ(world.master_addr, "127.0.0.1");
    EXPECT_EQ(world.local_world_size, 8);
}

TEST_F(Worlds, AGivenMasterWinsOverTheStep) {
    static_cast<void>(from(kSlurm));
    EXPECT_THAT(error_from({{"MASTER_ADDR", "h"}}), HasSubstr("MASTER_PORT missing, MASTER_ADDR set"));
    const World world = from({{"MASTER_PORT", "4000"}});
    EXPECT_EQ(world.master_addr, "h");
    EXPECT_EQ(world.master_port, 4000);
    EXPECT_FALSE(world.master_derived);
}

TEST_F(Worlds, HalfAStepIsRefused) {
    for (const auto& [name, value] : kSlurm) {
        SetUp();
        Variables incomplete = kSlurm;
        incomplete.erase(name);
        EXPECT_THAT(error_from(incomplete), HasSubstr(name + " missing"));
    }
}

TEST_F(Worlds, ATaskWithoutItsStepIsRefused) {
    EXPECT_THAT(error_from({{"SLURM_PROCID", "3"}, {"SLURM_NTASKS", "8"}}),
                HasSubstr("SLURM_JOB_ID, SLURM_STEP_ID, SLURM_STEP_NUM_TASKS"));
}

TEST_F(Worlds, ABatchScriptIsAlone) {
    EXPECT_FALSE(from(kBatchScript).launched);
    for (const char* special : {"4294967290", "4294967291"}) {  // of salloc, of the batch script itself
        SetUp();
        Variables shell = kSlurm;
        shell["SLURM_STEP_ID"] = special;
        EXPECT_FALSE(from(shell).launched) << special;
    }
}

TEST_F(Worlds, WhatContradictsTheStepIsRefused) {
    struct Case {
        const char* name;
        const char* value;
        const char* text;
    };
    const std::vector<Case> cases = {
        {"SLURM_NTASKS", "4", "SLURM_NTASKS=4 contradicts SLURM_STEP_NUM_TASKS=8"},
        {"RANK", "6", "RANK=6 contradicts SLURM_PROCID=5"},
        {"WORLD_SIZE", "16", "WORLD_SIZE=16 contradicts SLURM_STEP_NUM_TASKS=8"},
        {"SLURM_STEP_TASKS_PER_NODE", "3(x2)", "SLURM_STEP_TASKS_PER_NODE=3(x2) is not what SLURM_STEP_NUM_TASKS=8"},
        {"SLURM_STEP_TASKS_PER_NODE", "x", "SLURM_STEP_TASKS_PER_NODE=x: \"x\" is neither"},
        {"SLURM_STEP_NODELIST", "n[1-2]", "SLURM_STEP_NODELIST=n[1-2] names 2 nodes"},
        {"SLURM_STEP_NODELIST", "n[1-", "SLURM_STEP_NODELIST=n[1-: its brackets"},
        {"SLURM_PROCID", "8", "SLURM_PROCID=8 must be less than SLURM_STEP_NUM_TASKS=8"},
        {"SLURM_NODEID", "3", "SLURM_NODEID=3 must be less than"},
        {"SLURM_LOCALID", "3", "SLURM_LOCALID=3 must be less than"},
        {"SLURM_JOB_ID", "x", "SLURM_JOB_ID=x is not a number"},
    };
    for (const Case& wrong : cases) {
        SetUp();
        Variables variables = kSlurm;
        variables[wrong.name] = wrong.value;
        EXPECT_THAT(error_from(variables), HasSubstr(wrong.text));
    }
}

TEST_F(Worlds, RanksThatAgreeWithTheStepAreFine) {
    static_cast<void>(from(kSlurm));
    const World world = from({{"RANK", "5"}, {"WORLD_SIZE", "8"}, {"LOCAL_RANK", "2"}, {"SLURM_NTASKS", "8"}});
    EXPECT_EQ(world.source, WorldSource::kSlurm);
}

TEST_F(Worlds, WhoStartedTheProcessInsideAStepCounts) {
    static_cast<void>(from(kSlurm));
    EXPECT_EQ(from({{"PMI_RANK", "5"}, {"PMI_SIZE", "8"}}).source, WorldSource::kSlurm) << "srun --mpi=pmi2";
    EXPECT_EQ(from(kOpenMpi).source, WorldSource::kOpenMpi) << "mpirun, whose daemons are a step's tasks";
    for (const auto& [name, value] : kOpenMpi) {
        ::unsetenv(name.c_str());
    }
    static_cast<void>(from({{"MASTER_ADDR", "h"}, {"MASTER_PORT", "4000"}}));
    EXPECT_EQ(from(kMpich).source, WorldSource::kMpich);
    EXPECT_EQ(from(kComplete).source, WorldSource::kDdlaunch) << "srun ddlaunch";
}

TEST_F(Worlds, OpenMpiOnOneNode) {
    const World world = from(kOpenMpi);
    EXPECT_EQ(world.source, WorldSource::kOpenMpi);
    EXPECT_EQ(world.rank, 2);
    EXPECT_EQ(world.world_size, 4);
    EXPECT_EQ(world.local_rank, 2);
    EXPECT_EQ(world.local_world_size, 4);
    EXPECT_EQ(world.nodes, 1);
    EXPECT_EQ(world.master_addr, "127.0.0.1");
    EXPECT_TRUE(world.master_derived);
    EXPECT_GE(world.master_port, 20000);
    EXPECT_LE(world.master_port, 29996);
    EXPECT_FALSE(world.store_is_served);
}

TEST_F(Worlds, RanksOfOneMpiJobAgreeOnThePortAndJobsDiffer) {
    const World first = from(kOpenMpi);
    EXPECT_EQ(from({{"OMPI_COMM_WORLD_RANK", "0"}}).master_port, first.master_port);
    EXPECT_NE(from({{"OMPI_MCA_ess_base_jobid", "3242983426"}}).master_port, first.master_port);
}

TEST_F(Worlds, HalfAnMpiPlaceIsRefused) {
    for (const Variables* whole : {&kOpenMpi, &kMpich}) {
        for (const auto& [name, value] : *whole) {
            if (name == "OMPI_MCA_ess_base_jobid") {
                continue;
            }
            SetUp();
            Variables incomplete = *whole;
            incomplete.erase(name);
            EXPECT_THAT(error_from(incomplete), HasSubstr(name + " missing"));
        }
    }
}

// The variables of the whole step are there, but the shell is its one task.
TEST_F(Worlds, WhatIsTypedInATerminalOfSlurmIsAlone) {
    static_cast<void>(from(kSlurm));
    EXPECT_EQ(from({{"SLURM_PTY_PORT", "36001"}, {"SLURM_TASK_PID", std::to_string(::getpid())}}).source,
              WorldSource::kSlurm);
    EXPECT_FALSE(from({{"SLURM_TASK_PID", "1"}}).launched) << "another group's";
}

TEST_F(Worlds, RelativesOfMpich) {
    const std::vector<Variables> families = {
        {{"PMI_RANK", "1"}, {"PMI_SIZE", "2"}, {"PMI_LOCAL_RANK", "1"}, {"PMI_LOCAL_SIZE", "2"}},
        {{"PMI_RANK", "1"}, {"PMI_SIZE", "2"}, {"PALS_LOCAL_RANKID", "1"}, {"PALS_LOCAL_SIZE", "2"}},
        {{"MV2_COMM_WORLD_RANK", "1"},
         {"MV2_COMM_WORLD_SIZE", "2"},
         {"MV2_COMM_WORLD_LOCAL_RANK", "1"},
         {"MV2_COMM_WORLD_LOCAL_SIZE", "2"}}};
    for (Variables family : families) {
        SetUp();
        family["PMIX_NAMESPACE"] = "job";
        const World world = from(family);
        EXPECT_EQ(world.source, WorldSource::kMpich) << family.begin()->first;
        EXPECT_EQ(world.rank, 1);
        EXPECT_EQ(world.world_size, 2);
        EXPECT_EQ(world.local_rank, 1);
        EXPECT_EQ(world.nodes, 1);
    }
}

TEST_F(Worlds, OneMpiProcessNeedsNoRank) {
    EXPECT_FALSE(from({{"OMPI_COMM_WORLD_SIZE", "1"}}).launched);
    EXPECT_FALSE(from({{"PMI_SIZE", "1"}}).launched);
}

TEST_F(Worlds, ARankWithoutASizeIsNotAlone) {
    EXPECT_FALSE(from({{"PALS_RANKID", "0"}, {"PALS_LOCAL_SIZE", "4"}}).launched);
    EXPECT_THAT(error_from({{"PALS_RANKID", "3"}}), HasSubstr("set RANK, WORLD_SIZE"));
}

TEST_F(Worlds, AMasterIsAHost) {
    const Variables plain = {{"RANK", "0"}, {"WORLD_SIZE", "2"}, {"MASTER_PORT", "4000"}};
    static_cast<void>(error_from(plain));
    for (const auto& [text, host] : std::map<std::string, std::string>{{"h0", "h0"},
                                                                       {"h0\r", "h0"},
                                                                       {" 10.0.0.1\n", "10.0.0.1"},
                                                                       {"[fd00::1]", "fd00::1"},
                                                                       {"node_a", "node_a"}}) {
        EXPECT_EQ(from({{"MASTER_ADDR", text}}).master_addr, host);
    }
    for (const char* text : {"30000", "127.1", "1.2.3", "$HOST", "h0:29500", "http://h0", "n[1-4]", "h0,h1", "<h0>"}) {
        EXPECT_THAT(error_from({{"MASTER_ADDR", text}}), HasSubstr("is neither an address")) << text;
    }
}

TEST_F(Worlds, MpiOnSeveralNodesNeedsAMaster) {
    EXPECT_THAT(error_from(kMpich), HasSubstr("several nodes"));
    EXPECT_THAT(error_from({{"MASTER_ADDR", "h"}}), HasSubstr("MASTER_PORT missing"));
    const World world = from({{"MASTER_PORT", "4000"}});
    EXPECT_EQ(world.source, WorldSource::kMpich);
    EXPECT_EQ(world.rank, 3);
    EXPECT_EQ(world.local_rank, 1);
    EXPECT_EQ(world.nodes, 0);
    EXPECT_EQ(world.master_addr, "h");
    EXPECT_EQ(world.master_port, 4000);
}

TEST_F(Worlds, AnMpiJobWithoutANameNeedsAMaster) {
    EXPECT_THAT(error_from({{"PMI_RANK", "0"}, {"PMI_SIZE", "2"}, {"MPI_LOCALRANKID", "0"}, {"MPI_LOCALNRANKS", "2"}}),
                HasSubstr("MASTER_PORT to a free port"));
    EXPECT_EQ(from({{"PMIX_NAMESPACE", "prterun-h-1@1"}}).master_addr, "127.0.0.1");
}

TEST_F(Worlds, OddMpiNumbersAreRefused) {
    EXPECT_THAT(error_from({{"OMPI_COMM_WORLD_RANK", "4"},
                            {"OMPI_COMM_WORLD_SIZE", "4"},
                            {"OMPI_COMM_WORLD_LOCAL_RANK", "0"},
                            {"OMPI_COMM_WORLD_LOCAL_SIZE", "4"}}),
                HasSubstr("OMPI_COMM_WORLD_RANK=4 must be less than OMPI_COMM_WORLD_SIZE=4"));
    EXPECT_THAT(error_from({{"OMPI_COMM_WORLD_RANK", "x"}}), HasSubstr("OMPI_COMM_WORLD_RANK=x is not a number"));
    EXPECT_THAT(error_from({{"OMPI_COMM_WORLD_RANK", "0"}, {"OMPI_COMM_WORLD_LOCAL_SIZE", "5"}}),
                HasSubstr("is more than OMPI_COMM_WORLD_SIZE=4"));
}

TEST_F(Worlds, RankAndSizeAloneAreOneProcessPerNode) {
    const Variables plain = {{"RANK", "1"}, {"WORLD_SIZE", "3"}, {"MASTER_ADDR", "h"}, {"MASTER_PORT", "4000"}};
    for (const auto& [name, value] : plain) {
        SetUp();
        Variables incomplete = plain;
        incomplete.erase(name);
        EXPECT_THAT(error_from(incomplete), HasSubstr(name + " missing"));
    }
    const World world = from(plain);
    EXPECT_EQ(world.source, WorldSource::kEnvironment);
    EXPECT_EQ(world.rank, 1);
    EXPECT_EQ(world.world_size, 3);
    EXPECT_EQ(world.local_rank, 0);
    EXPECT_EQ(world.local_world_size, 1);
    EXPECT_EQ(world.node, 1);
    EXPECT_EQ(world.nodes, 3);
    EXPECT_THAT(error_from({{"LOCAL_RANK", "0"}}), HasSubstr("LOCAL_WORLD_SIZE, GROUP_RANK missing"));
}

}  // namespace
}  // namespace ddlaunch
