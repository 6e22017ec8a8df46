// What the library writes into the memory that it shares with the agent; without one it is memory that nobody reads,
// and all the same to look at.
#include "ddlaunch/progress.hpp"

#include <gmock/gmock.h>

#include <thread>

#include "ddlaunch/ddlaunch.h"
#include "wire/progress.hpp"
#include "worker/agent_link.hpp"
#include "worker/rounds.hpp"

namespace ddlaunch {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

std::vector<std::string> open() {
    std::vector<std::string> names;
    for (const ddl::wire::OpenSection& section : ddl::wire::read_progress(ddl::worker::progress_page()).open) {
        names.push_back(section.name.empty() ? "between heartbeats" : section.name);
    }
    return names;
}

ddl::wire::OpenSection innermost() {
    return ddl::wire::read_progress(ddl::worker::progress_page()).open.back();
}

class ProgressCalls : public ::testing::Test {
protected:
    void TearDown() override {
        expect_heartbeats({});
        EXPECT_THAT(open(), IsEmpty());
    }
};

TEST_F(ProgressCalls, SectionsNest) {
    const Section epoch("epoch");
    EXPECT_THAT(open(), ElementsAre("epoch"));
    {
        const Section step("step", 10s);
        EXPECT_THAT(open(), ElementsAre("epoch", "step"));
        EXPECT_EQ(innermost().limit, 10'000U);
    }
    EXPECT_THAT(open(), ElementsAre("epoch"));
    const Section step("step", 20s);
    EXPECT_EQ(innermost().limit, 20'000U) << "the last limit holds for all of the name";
    EXPECT_EQ(innermost().times.size(), 1U);
}

TEST_F(ProgressCalls, HeartbeatsAreExpectedOutsideOfSections) {
    heartbeat();
    EXPECT_THAT(open(), ElementsAre("between heartbeats"));
    expect_heartbeats(5s);
    EXPECT_EQ(innermost().limit, 5'000U);
    {
        const Section save("save");
        EXPECT_THAT(open(), ElementsAre("save"));
    }
    EXPECT_THAT(open(), ElementsAre("between heartbeats"));
    expect_heartbeats(0s);
    EXPECT_THAT(open(), IsEmpty());
}

TEST_F(ProgressCalls, AHeartbeatInASectionBeginsItsTimeAnew) {
    const Section load("load");
    const std::uint64_t before = innermost().since;
    while (innermost().since == before) {
        heartbeat();
    }
    EXPECT_FALSE(innermost().times.empty());
}

TEST_F(ProgressCalls, LimitsBelongToAThreadAndEndWithIt) {
    expect_heartbeats(5s);
    heartbeat();
    const ddl::wire::OpenSection before = innermost();
    for (std::size_t i = 0; i < 2 * ddl::wire::kMostThreads; ++i) {
        std::thread([&before] {
            heartbeat();
            expect_heartbeats(7s);
            EXPECT_EQ(innermost().limit, 7'000U);
            ddl_section_enter("prefetch", 0);
            EXPECT_THAT(open(), ElementsAre("between heartbeats", "prefetch"));
            EXPECT_NE(innermost().thread, before.thread);
        }).join();
        EXPECT_EQ(innermost(), before);
    }
}

TEST_F(ProgressCalls, AThreadMayLeaveItsHeartbeatsToAnother) {
    expect_heartbeats(5s);
    const std::size_t before = innermost().times.size();
    std::thread([] {
        heartbeat();
        const Section save("save");
        EXPECT_THAT(open(), ElementsAre("save"));
    }).join();
    EXPECT_EQ(innermost().times.size(), before + 1);
    EXPECT_EQ(innermost().limit, 5'000U);
}

TEST_F(ProgressCalls, ARoundLeavesTheLimitsAsItFoundThem) {
    expect_heartbeats(5s);
    {
        const Section around("epoch");
        {
            const ddl::worker::RoundLimits round;
            expect_heartbeats(1s);
            ddl_section_enter("step", 1000);
        }
        EXPECT_THAT(open(), ElementsAre("epoch"));
    }
    EXPECT_THAT(open(), IsEmpty()) << "until the next heartbeat";
    heartbeat();
    EXPECT_EQ(innermost().limit, 5'000U);
    ddl::worker::RoundLimits().training_is_done();
    EXPECT_THAT(open(), ElementsAre("between heartbeats"));
}

TEST_F(ProgressCalls, TooManyAndTooDeep) {
    for (int i = 0; i < 40; ++i) {
        const Section section(("a name that is longer than there is room for: " + std::to_string(i)).c_str());
        EXPECT_EQ(innermost().name, "a name that is longer than ther");
    }
    for (int i = 0; i < 40; ++i) {
        const Section section(std::to_string(i).c_str());
        EXPECT_THAT(innermost().name, ::testing::AnyOf(std::to_string(i), "(one of many)"));
    }
    for (int i = 0; i < 20; ++i) {
        ddl_section_enter(i % 2 == 0 ? "" : nullptr, 0);
        ddl_heartbeat();
    }
    EXPECT_EQ(open().size(), ddl::wire::kDeepestSection - 1);
    for (int i = 0; i < 20; ++i) {
        ddl_section_leave();
    }
    ddl_section_leave();  // one too many
}

}  // namespace
}  // namespace ddlaunch
