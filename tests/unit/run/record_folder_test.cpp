#include "run/ended/record_folder.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <thread>

#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

TEST(RecordFolder, KeepsAResultWhileAnotherLaunchRemovesTheRecordOfItsStart) {
    constexpr int kTries = 200;
    for (int i = 0; i < kTries; ++i) {
        const testing::ScratchDirectory folder;
        const std::string start = store_job_record(folder.path(), "", "started");
        const std::jthread other_launch([&start](const std::stop_token& stop) {
            while (!stop.stop_requested()) {
                ::unlink(start.c_str());
            }
        });
        const std::string end = store_job_record(folder.path(), start, "finished");
        ASSERT_THAT(load_job_records(folder.path()), ::testing::ElementsAre("finished"));
        ASSERT_EQ(testing::content_of(end), "finished");
    }
}

}  // namespace
}  // namespace ddl::run
