#include "core/mpi/open_mpi_report.hpp"

#include <gtest/gtest.h>

#include <string>

namespace ddl::core {
namespace {

// As Open MPI 4.1.4 writes it.
std::string list_of(int size, const std::string& settings = "ess=singleton (environment)\n") {
    return "#\n# This file was automatically generated on Mon Dec 28 23:03:54 2026\n"
           "# by MPI_COMM_WORLD rank 0 (out of a total of " +
           std::to_string(size) + ") on h0\n#\n" + settings;
}

const std::string kByMpirun = "ess=pmi (environment)\norte_ess_jobid=1372717057 (environment)\n";

TEST(OpenMpiReport, WorldOfOneIsSeparateInALargerJob) {
    EXPECT_TRUE(reports_separate_world(list_of(1), 4, false));
    EXPECT_FALSE(reports_separate_world(list_of(1), 1, false));
    EXPECT_FALSE(reports_separate_world("(out of a total of ", 4, false));
}

TEST(OpenMpiReport, WorldOfAWorkersOwnMpirunIsIntended) {
    EXPECT_FALSE(reports_separate_world(list_of(12, "") + list_of(1, kByMpirun), 4, false));
    EXPECT_TRUE(reports_separate_world(list_of(2, "") + list_of(1) + list_of(1, kByMpirun), 4, false));
}

TEST(OpenMpiReport, WorldOfAnOuterLauncherMustHaveTheJobsSize) {
    EXPECT_FALSE(reports_separate_world(list_of(2, kByMpirun), 2, true));
    EXPECT_TRUE(reports_separate_world(list_of(2, kByMpirun), 4, true));
}

}  // namespace
}  // namespace ddl::core
