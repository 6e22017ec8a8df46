// mpirun's variables, as each family of MPI sets them, whole and in halves.
#include "plan/schedulers/mpi_environment.hpp"

#include <gtest/gtest.h>

namespace ddl::plan::testing {
namespace {

using Environment = std::vector<std::string>;

const Environment kOpenMpi = {"OMPI_COMM_WORLD_RANK=1",       "OMPI_COMM_WORLD_SIZE=3", "OMPI_COMM_WORLD_LOCAL_RANK=0",
                              "OMPI_COMM_WORLD_LOCAL_SIZE=1", "OMPI_UNIVERSE_SIZE=3",   "PMIX_RANK=1"};

std::optional<MpiProcess> process_of(const Environment& environment) {
    const Result<std::optional<MpiProcess>> found = read_mpi(environment);
    EXPECT_TRUE(found) << found.error().message;
    return found.value_or(std::nullopt);
}

TEST(Mpi, OpenMpi) {
    const std::optional<MpiProcess> process = process_of(kOpenMpi);
    ASSERT_TRUE(process);
    EXPECT_EQ(process->launcher, "Open MPI");
    EXPECT_EQ(process->rank, 1);
    EXPECT_EQ(process->size, 3);
    EXPECT_EQ(process->local_size, 1);
    EXPECT_TRUE(process->by_starter);
    EXPECT_EQ(process->size_variable, "OMPI_COMM_WORLD_SIZE");
}

struct Place {
    const char* what;
    Environment environment;
    const char* launcher;
    int rank;
    int size;
    int local_size;
    bool by_starter;
};

TEST(Mpi, EveryFamily) {
    const std::vector<Place> places = {
        {"Open MPI 4 and 5", kOpenMpi, "Open MPI", 1, 3, 1, true},
        {"MPICH's Hydra, Intel MPI",
         {"PMI_RANK=5", "PMI_SIZE=8", "MPI_LOCALNRANKS=4", "MPI_LOCALRANKID=1", "PMI_FD=6"},
         "MPICH",
         5,
         8,
         4,
         true},
        {"MVAPICH2's mpirun_rsh",
         {"MV2_COMM_WORLD_RANK=3", "MV2_COMM_WORLD_SIZE=4", "MV2_COMM_WORLD_LOCAL_SIZE=2", "PMI_RANK=3", "PMI_SIZE=4"},
         "MVAPICH",
         3,
         4,
         2,
         true},
        {"Cray's PMI", {"PMI_RANK=2", "PMI_SIZE=4", "PMI_LOCAL_RANK=0", "PMI_LOCAL_SIZE=1"}, "MPICH", 2, 4, 1, false},
        {"Cray's mpiexec with PMI",
         {"PALS_RANKID=2", "PALS_LOCAL_SIZE=2", "PMI_RANK=2", "PMI_SIZE=4"},
         "MPICH",
         2,
         4,
         2,
         false},
        {"Cray's mpiexec with PMIx",
         {"PALS_RANKID=2", "PALS_LOCAL_RANKID=0", "PALS_LOCAL_SIZE=1", "PMIX_RANK=2"},
         "PALS",
         2,
         0,
         1,
         false},
        {"a resource manager that speaks PMI", {"PMI_RANK=0", "PMI_SIZE=3", "PMI_JOBID=5.0"}, "MPICH", 0, 3, 1, false},
    };
    for (const Place& place : places) {
        const std::optional<MpiProcess> process = process_of(place.environment);
        ASSERT_TRUE(process) << place.what;
        EXPECT_EQ(process->launcher, place.launcher) << place.what;
        EXPECT_EQ(process->rank, place.rank) << place.what;
        EXPECT_EQ(process->size, place.size) << place.what;
        EXPECT_EQ(process->local_size, place.local_size) << place.what;
        EXPECT_EQ(process->by_starter, place.by_starter) << place.what;
    }
}

TEST(Mpi, ASizeOfOneNeedsNoRank) {
    for (const char* size : {"OMPI_COMM_WORLD_SIZE=1", "MV2_COMM_WORLD_SIZE=1", "PMI_SIZE=1"}) {
        EXPECT_FALSE(process_of({size})) << size;
    }
    EXPECT_EQ(process_of({"OMPI_COMM_WORLD_SIZE=1", "PMI_RANK=1", "PMI_SIZE=2"})->size, 2) << "a leftover hides nobody";
}

TEST(Mpi, NobodysEnvironment) {
    EXPECT_FALSE(process_of({"PATH=/usr/bin"}));
    EXPECT_FALSE(process_of({"PMIX_RANK=1", "PMIX_NAMESPACE=x"})) << "srun --mpi=pmix tells no size";
}

struct Case {
    Environment environment;
    const char* message;
};

TEST(Mpi, HalvesAndNonsenseAreRefused) {
    const std::vector<Case> cases = {
        {{"OMPI_COMM_WORLD_RANK=1"}, "OMPI_COMM_WORLD_SIZE: is not set, though OMPI_COMM_WORLD_RANK is"},
        {{"OMPI_COMM_WORLD_SIZE=2"}, "OMPI_COMM_WORLD_RANK: is not set, though OMPI_COMM_WORLD_SIZE is"},
        {{"MV2_COMM_WORLD_RANK=0"}, "MV2_COMM_WORLD_SIZE: is not set, though MV2_COMM_WORLD_RANK is"},
        {{"PALS_RANKID=x"}, "PALS_RANKID: "},
        {{"PMI_SIZE=2"}, "PMI_RANK: is not set, though PMI_SIZE is"},
        {{"OMPI_COMM_WORLD_RANK=3", "OMPI_COMM_WORLD_SIZE=3"}, "OMPI_COMM_WORLD_RANK: "},
        {{"OMPI_COMM_WORLD_RANK=x", "OMPI_COMM_WORLD_SIZE=3"}, "OMPI_COMM_WORLD_RANK: "},
        {{"OMPI_COMM_WORLD_RANK=0", "OMPI_COMM_WORLD_SIZE=0"}, "OMPI_COMM_WORLD_SIZE: "},
        {{"OMPI_COMM_WORLD_RANK=0", "OMPI_COMM_WORLD_SIZE="}, "OMPI_COMM_WORLD_SIZE: "},
        {{"OMPI_COMM_WORLD_RANK=0", "OMPI_COMM_WORLD_SIZE=2", "OMPI_COMM_WORLD_LOCAL_SIZE=3"},
         "OMPI_COMM_WORLD_LOCAL_SIZE: "},
    };
    for (const Case& one : cases) {
        const Result<std::optional<MpiProcess>> found = read_mpi(one.environment);
        ASSERT_FALSE(found) << one.message;
        EXPECT_TRUE(found.error().message.starts_with(one.message)) << found.error().message;
    }
}

}  // namespace
}  // namespace ddl::plan::testing
