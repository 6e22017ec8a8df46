#include "core/mpi/mpi_signs.hpp"

#include <gtest/gtest.h>

#include "wire/words.hpp"

namespace ddl::core {
namespace {

using namespace std::literals;

std::string pagemap_entries(int count, unsigned bit) {
    std::string entries;
    for (int i = 0; i < count; ++i) {
        entries += wire::encode_words({std::uint64_t{1} << bit});
    }
    return entries;
}

TEST(MpiSigns, LibrariesAreKnownByTheirFileNames) {
    EXPECT_EQ(mpi_library_at("/usr/lib/libmpi.so.40.30.4"), MpiLibrary::kMpi);
    EXPECT_EQ(mpi_library_at("/a b/libmpich.so.12.2.2"), MpiLibrary::kMpi);
    EXPECT_EQ(mpi_library_at("/lib/nvshmem_bootstrap_pmi.so.3"), MpiLibrary::kBootstrap);
    for (const char* other : {"/lib/libmpir.so.23", "/libmpi.so/libc.so.6", "/lib/nvshmem_bootstrap_uid.so.3", ""}) {
        EXPECT_EQ(mpi_library_at(other), MpiLibrary::kNone) << other;
    }
}

TEST(MpiSigns, InitFillsMoreDataThanLoading) {
    constexpr unsigned kPresent = 63;
    constexpr unsigned kSwapped = 62;
    constexpr unsigned kSoftDirty = 55;  // also of pages that were never touched
    EXPECT_FALSE(shows_mpi_init("", 4096));
    EXPECT_FALSE(shows_mpi_init(pagemap_entries(3, kPresent) + pagemap_entries(1000, kSoftDirty), 4096));
    EXPECT_TRUE(shows_mpi_init(pagemap_entries(18, kPresent), 4096));
    EXPECT_TRUE(shows_mpi_init(pagemap_entries(3, kPresent) + pagemap_entries(15, kSwapped), 4096));
    EXPECT_TRUE(shows_mpi_init(pagemap_entries(1, kPresent), 65536));
}

TEST(MpiSigns, OnlyTheWayToAServerShowsALauncher) {
    EXPECT_FALSE(has_mpi_launcher("PMI_RANK=1\0OMPI_COMM_WORLD_SIZE=2\0A=PMI_FD=6\0PMI_FDS=1\0"sv, {}));
    for (const std::string variable : {"PMI_FD=6", "PMI_PORT=h:1", "PMIX_NAMESPACE=7"}) {
        EXPECT_TRUE(has_mpi_launcher("A=1\0"s + variable + '\0', {variable + "0"})) << variable;
        EXPECT_FALSE(has_mpi_launcher("A=1\0"s + variable + '\0', {variable})) << variable;
    }
}

TEST(MpiSigns, ScansSlowDownWithAgeAndCost) {
    EXPECT_EQ(pause_between_mpi_scans(0s, 0s), 2ms);
    EXPECT_EQ(pause_between_mpi_scans(10s, 100ms), 100ms);
    EXPECT_EQ(pause_between_mpi_scans(24h, 10s), 5s);
    EXPECT_EQ(pause_between_mpi_scans(10s, 250ms), 10s);
}

}  // namespace
}  // namespace ddl::core
