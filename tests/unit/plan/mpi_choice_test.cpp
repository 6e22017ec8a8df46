#include "plan/program/mpi_choice.hpp"

#include <gtest/gtest.h>

#include "plan/mpi_variables.hpp"
#include "plan_fixture.hpp"

namespace ddl::plan {
namespace {

// Two workers of ./a on a machine whose loader finds /lib/libpmix.so.2.
struct MpiCase {
    std::map<std::string, std::vector<LinkedLibrary>> programs;
    std::string mode = "auto";
    HostFacts host =
        testing::machine({{"/lib/libpmix.so.2", testing::elf_file()}, {"/opt/libpmix.so.2", testing::elf_file()}});
    LaunchPlan plan;

    explicit MpiCase(std::vector<LinkedLibrary> libraries = {}) {
        programs["./a"] = std::move(libraries);
        plan.workers = 2;
        plan.program.argv = {"./a"};
    }

    std::string choice() {
        LaunchPlan made = plan;
        made.mpi = *parse_mpi(mode);
        const MpiFacts facts{[this](const std::string& path) { return programs[path]; },
                             [](const std::string& name) {
                                 return "/lib/" + name;
                             }};
        if (!choose_mpi(made, host, facts)) {
            return "error";
        }
        return std::string(made.mpi.pmi ? "pmi;" : "") + (made.mpi.pmix ? made.mpi.pmix_library + ";" : "") +
               (made.notes.empty() ? "" : "note") + (needs_mpi_watch(made) ? "watch" : "");
    }
};

TEST(MpiChoice, FollowsTheLibraries) {
    EXPECT_EQ(MpiCase({LinkedLibrary{"libmpich.so.12", ""}}).choice(), "pmi;");
    EXPECT_EQ(MpiCase({LinkedLibrary{"libmpi.so.12", ""}}).choice(), "pmi;");
    EXPECT_EQ(MpiCase({{"libmpi.so.12", ""}, {"libpmix.so.2", "/opt/libpmix.so.2"}}).choice(),
              "pmi;/opt/libpmix.so.2;");
    EXPECT_EQ(MpiCase({LinkedLibrary{"libmpi.so.40", ""}}).choice(), "/lib/libpmix.so.2;");
    EXPECT_EQ(MpiCase({{"libmpi.so.80", "/opt/libmpi.so.80"}, {"libopen-pal.so.80", ""}}).choice(),
              "/opt/libpmix.so.2;");
    EXPECT_EQ(MpiCase({{"libopen-pal.so.40", ""}, {"libmpfr.so.6", ""}}).choice(), "watch");  // mpirun itself
}

TEST(MpiChoice, KnowsCraysNamesAndLeavesItsOwnPmiAlone) {
    for (const char* name : {"libmpi_gnu_123.so.12", "libmpi_cray.so.12", "libmpich_intel.so.3"}) {
        EXPECT_EQ(MpiCase({LinkedLibrary{name, ""}}).choice(), "pmi;");
        EXPECT_EQ(MpiCase({{name, ""}, {"libpals.so.0", ""}}).choice(), "note");
    }
    EXPECT_EQ(MpiCase({{"libmpi_gtl_cuda.so.0", ""}, {"libmpi_cxx.so.40", ""}}).choice(), "watch");
}

TEST(MpiChoice, LoneWorkerIsServedOnlyUnderAnotherLauncher) {
    MpiCase lone({LinkedLibrary{"libmpich.so.12", ""}});
    lone.plan.workers = 1;
    EXPECT_EQ(lone.choice(), "");
    lone.host.environment.emplace_back("PMI_FD=6");
    EXPECT_EQ(lone.choice(), "pmi;");
}

TEST(MpiChoice, OnlyTheFlagCanFailALaunch) {
    MpiCase missing({LinkedLibrary{"libmpi.so.40", ""}});
    missing.host = testing::machine();
    MpiCase storeless({LinkedLibrary{"libmpi.so.40", ""}});
    storeless.plan.rendezvous.max_nodes = 2;
    storeless.plan.worker_store = WorkerStore::kWorker;
    for (MpiCase* one : {&missing, &storeless}) {
        EXPECT_EQ(one->choice(), "note");
        one->mode = "pmix";
        EXPECT_EQ(one->choice(), "error");
        one->mode = "off";
        EXPECT_EQ(one->choice(), "");
    }
    missing.mode = "on";
    EXPECT_EQ(missing.choice(), "pmi;notewatch");
    EXPECT_FALSE(parse_mpi("pmi2"));
}

TEST(MpiChoice, SeveralWorkersWithoutMpiAreWatched) {
    MpiCase wrapper;
    EXPECT_EQ(wrapper.choice(), "watch");
    wrapper.plan.workers = 1;
    EXPECT_EQ(wrapper.choice(), "");
    wrapper.plan.rendezvous.max_nodes = 2;
    EXPECT_EQ(wrapper.choice(), "watch");
    wrapper.mode = "off";
    EXPECT_EQ(wrapper.choice(), "");
    wrapper.plan.test.when = NodeTest::kOnly;
    EXPECT_EQ(wrapper.choice(), "");
}

TEST(MpiVariables, ReplaceTheOuterLaunchersAndKeepTheUsers) {
    std::vector<std::string> environment = {"PMI_RANK=5",           "PMI_PORT=h:1",     "PMIX_RANK=5",
                                            "PMIX_MCA_psec=native", "OMPI_MCA_ess=pmi", "OMPI_MCA_btl=tcp"};
    RankPlace place;
    place.rank = 3;
    place.local_rank = 1;
    place.world_size = 4;
    MpiAccess access;
    access.pmi_descriptor = 10;
    set_mpi_variables(environment, access, place, 2);
    EXPECT_EQ(environment,
              (std::vector<std::string>{"PMIX_MCA_psec=native", "OMPI_MCA_btl=tcp", "PMI_FD=10", "PMI_RANK=3",
                                        "PMI_SIZE=4", "MPI_LOCALRANKID=1", "MPI_LOCALNRANKS=2"}));
}

}  // namespace
}  // namespace ddl::plan
