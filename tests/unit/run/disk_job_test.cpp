// Writing and removing the files of snapshots.
#include "run/snapshots/disk_job.hpp"

#include <gmock/gmock.h>
#include <sys/mman.h>

#include "os/write_all.hpp"
#include "run/snapshots/write_claim.hpp"
#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

using Kind = DiskJob::Kind;

wire::SnapshotId stored(std::uint64_t run, std::uint64_t step, std::uint64_t training = 7) {
    return {run, 1, step, 0, 1, 1, {}, wire::LineageId{training}};
}

TEST(DiskJob, RemovesOnlyWhatACompleteSnapshotReplaces) {
    const DiskJob flush{Kind::kFlush, "", stored(2, 30), stored(2, 20)};
    EXPECT_TRUE(core::is_obsolete(flush, stored(1, 10)));
    EXPECT_TRUE(core::is_obsolete(flush, stored(2, 25))) << "it was never complete";
    EXPECT_FALSE(core::is_obsolete(flush, stored(2, 20)));
    EXPECT_FALSE(core::is_obsolete(flush, stored(2, 30)));
    EXPECT_FALSE(core::is_obsolete(flush, stored(1, 10, 8)));
    EXPECT_FALSE(core::is_obsolete(flush, stored(1, 900))) << "the job has gone back, and not come as far again";
    EXPECT_FALSE(core::is_obsolete({Kind::kFlush, "", stored(2, 30)}, stored(1, 10)));
    EXPECT_FALSE(core::is_obsolete({Kind::kLast, "", stored(2, 30), stored(2, 20)}, stored(2, 25)))
        << "it may be complete";
    EXPECT_FALSE(
        core::is_obsolete({.subject = stored(2, 30), .keep = stored(2, 20), .older = {stored(1, 10)}}, stored(1, 10)));
    EXPECT_TRUE(core::is_obsolete({Kind::kRemove, "", stored(2, 30)}, stored(1, 900)));
    EXPECT_FALSE(core::is_obsolete({Kind::kRemove, "", stored(2, 30)}, stored(1, 10, 8)));
}

class DiskJobFiles : public ::testing::Test {
protected:
    void SetUp() override {
        ASSERT_EQ(os::write_all(part.get(), "state"), 0);
    }
    [[nodiscard]] bool runs(Kind kind) const {
        return run_disk_job({kind, directory.path(), name.snapshot, {}, {{name, part.get()}}}, [](std::uint64_t) {})
            .has_value();
    }

    testing::ScratchDirectory directory;
    wire::PartName name{stored(1, 10), 0};
    std::string path = directory / wire::to_text(name);
    os::Fd part{::memfd_create("part", 0)};
};

TEST_F(DiskJobFiles, NothingIsWrittenForATrainingThatOtherNodesHaveFinished) {
    const std::string stem = directory / wire::training_name(name.snapshot.key);
    std::ofstream(stem + std::string(wire::kFinishedSuffix)) << "record";
    EXPECT_FALSE(runs(Kind::kLast));
    EXPECT_FALSE(std::filesystem::exists(path));
    std::ofstream(stem + std::string(wire::kRecordSuffix)) << "the record of a later launch with that key";
    EXPECT_TRUE(runs(Kind::kLast));
    std::filesystem::remove(stem + std::string(wire::kRecordSuffix));
    EXPECT_TRUE(runs(Kind::kMark) && runs(Kind::kLast)) << "a preserved snapshot outlives its training";
}

// Each node holds its own part and that of the node before it. Only a listing finds the part that no node has written.
TEST_F(DiskJobFiles, TwoOfTheNodesThatShareADirectoryListIt) {
    for (const std::uint64_t nodes : {4U, 16U}) {
        for (const bool is_shared : {true, false}) {
            const auto id = [nodes](std::uint64_t step) {
                return wire::SnapshotId{2, 1, step, 0, nodes, 1, {}, wire::LineageId{7}};
            };
            std::uint64_t listings = 0;
            std::vector<DiskJob> jobs;
            for (std::uint64_t node = 0; node < nodes; ++node) {
                DiskJob& job = jobs.emplace_back();
                job = {Kind::kFlush,
                       directory / (std::to_string(nodes) + (is_shared ? "" : "-" + std::to_string(node))), id(30),
                       id(20)};
                std::filesystem::create_directory(job.directory);
                for (const std::uint64_t index : {node, (node + nodes - 1) % nodes}) {
                    job.parts.push_back({{id(30), index}, part.get()});
                    for (const std::uint64_t step : {10U, 20U}) {
                        std::ofstream(job.directory + "/" +
                                      wire::to_text(job.earlier.emplace_back(wire::PartName{id(step), index})))
                            << "old";
                    }
                }
            }
            for (const DiskJob& job : jobs) {
                const std::string stray = job.directory + "/" + wire::to_text(wire::PartName{stored(1, 5), 0});
                std::ofstream(stray) << "old";
                ASSERT_TRUE(run_disk_job(job, [](std::uint64_t) {}));
                listings += std::filesystem::exists(stray) ? 0U : 1U;
                EXPECT_FALSE(std::filesystem::exists(job.directory + "/" + wire::to_text(job.earlier.front())));
                EXPECT_TRUE(std::filesystem::exists(job.directory + "/" + wire::to_text(job.earlier.back())));
            }
            EXPECT_EQ(listings, is_shared ? 2 : nodes);
        }
    }
}

TEST_F(DiskJobFiles, ReleasesOnlyAPartWhoseLastClaimIsItsOwn) {
    ASSERT_EQ(WriteClaim(path, 1).acquire(0), 0);
    ASSERT_EQ(WriteClaim(path, 2).acquire(1), 0);
    std::filesystem::create_directory(path + ".partial-5");
    for (const char* const suffix : {"", ".begun.partial", ".9.partial", ".partial-5/data"}) {
        std::ofstream(path + suffix) << "half";
    }
    for (const std::uint64_t agent : {1U, 2U}) {
        const DiskJob job{.kind = Kind::kRemoveCancelled,
                          .directory = directory.path(),
                          .subject = name.snapshot,
                          .cancelled = {name},
                          .agent = agent};
        ASSERT_TRUE(run_disk_job(job, [](std::uint64_t) {}));
        EXPECT_EQ(std::distance(std::filesystem::directory_iterator(directory.path()), {}), agent == 1 ? 6 : 0);
    }
}

TEST_F(DiskJobFiles, TidiesOnlyFragmentsThatACompleteSnapshotReplaces) {
    const auto of_two = [](wire::SnapshotId id) {
        id.world_size = 2;
        return id;
    };
    struct File {
        wire::SnapshotId id;
        std::string suffix;
        bool stays;
    };
    const std::vector<File> files{
        {stored(2, 30), ".rank0", true},
        {stored(2, 30), ".rank1", true},
        {stored(2, 29), ".rank0", false},
        {stored(2, 29), ".rank1.9.partial", true},  // its writer may be alive
        {stored(1, 25), ".rank0", false},
        {stored(1, 25), ".rank1", false},
        {stored(1, 25), ".rank1.begun.partial", false},
        {stored(1, 20), ".rank0", true},  // the ranks keep it
        {stored(1, 15), ".rank0", true},
        {stored(1, 15), ".preserved", true},
        {stored(1, 40), ".rank0", true},  // it is further, and an absent node may have the rest
        {stored(2, 31), ".rank0", true},
        {stored(1, 10, 8), ".rank0", true},
    };
    for (const File& file : files) {
        std::ofstream(directory / (wire::to_text(of_two(file.id)) + file.suffix)) << "state";
    }
    const DiskJob job{Kind::kRemoveFragments, directory.path(), of_two(stored(2, 30)), of_two(stored(1, 20))};
    ASSERT_TRUE(run_disk_job(job, [](std::uint64_t) {}));
    for (const File& file : files) {
        const std::string text = wire::to_text(of_two(file.id)) + file.suffix;
        EXPECT_EQ(std::filesystem::exists(directory / text), file.stays) << text;
    }
}

TEST_F(DiskJobFiles, MovesARejectedSnapshotAndRemovesNothingElse) {
    std::ofstream(directory / "notes") << "mine";
    ASSERT_TRUE(runs(Kind::kFlush) && runs(Kind::kReject) && runs(Kind::kRemove));
    EXPECT_FALSE(std::filesystem::exists(path));
    EXPECT_EQ(testing::content_of(directory / ("rejected/" + wire::to_text(name))), "state");
    EXPECT_EQ(testing::content_of(directory / "notes"), "mine");
}

}  // namespace
}  // namespace ddl::run
