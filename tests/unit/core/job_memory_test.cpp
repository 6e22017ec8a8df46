#include "core/live/job_memory.hpp"

#include <gtest/gtest.h>

#include "wire/checkpoint_mark.hpp"

namespace ddl::core {
namespace {

// An agent whose launch has got a note and a mark in this generation. Both carry the launch's id as their value.
JobMemory agent_of_launch(std::uint64_t launch, std::uint64_t generation) {
    JobMemory memory;
    EXPECT_FALSE(memory.on_round_opened(generation, launch));
    memory.notes().put({"opened", std::to_string(launch), generation});
    memory.notes().put(wire::note_of_mark(1, {.generation = generation, .training = launch}));
    return memory;
}

void send_all(JobMemory& from, JobMemory& to, JobMemory::Sender sender) {
    if (to.admit(from.launch(), sender) != JobMemory::Verdict::kOtherLaunch) {
        for (const wire::JobNote& note : from.notes().with_prefix("")) {
            to.notes().merge(note);
        }
    }
}

void join(JobMemory& node, JobMemory& coordinator) {
    send_all(node, coordinator, JobMemory::Sender::kNode);
    send_all(coordinator, node, JobMemory::Sender::kCoordinator);
}

// Returns the values of the note and the mark.
std::string contents_of(JobMemory& memory) {
    const std::vector<wire::JobNote> notes = memory.notes().with_prefix("opened");
    const std::vector<wire::JobNote> marks = memory.notes().with_prefix(wire::key_of_mark(1));
    const std::uint64_t training = marks.empty() ? 0 : wire::decode_mark(marks.front().text).value().training;
    return (notes.empty() ? "-" : notes.front().text) + "/" + std::to_string(training);
}

TEST(JobMemory, ASpareThatJoinsAnotherLaunchForgetsItsOwn) {
    for (const std::uint64_t old_launch : {10U, 30U}) {  // the hosts' clocks may disagree
        JobMemory spare = agent_of_launch(old_launch, 5);
        JobMemory coordinator = agent_of_launch(20, 1);
        join(spare, coordinator);
        EXPECT_EQ(contents_of(coordinator), "20/20");
        EXPECT_EQ(contents_of(spare), "20/20");
    }
}

TEST(JobMemory, ALaunchWhoseWorkersAreStillStartingTakesNoOldNotes) {
    JobMemory spare = agent_of_launch(10, 1);
    JobMemory coordinator;
    EXPECT_FALSE(coordinator.on_round_opened(1, 20));
    join(spare, coordinator);
    EXPECT_EQ(contents_of(coordinator), "-/0");
    EXPECT_EQ(contents_of(spare), "-/0");
}

TEST(JobMemory, ARestartedCoordinatorContinuesTheLatestLaunchOfItsNodes) {
    for (const auto& [first, second] : {std::pair(10U, 20U), std::pair(20U, 10U)}) {
        JobMemory coordinator;
        for (const std::uint64_t launch : {first, second}) {
            JobMemory node = agent_of_launch(launch, launch == 10 ? 5 : 1);
            join(node, coordinator);
        }
        EXPECT_FALSE(coordinator.on_round_opened(2, 30));
        EXPECT_EQ(contents_of(coordinator), "20/20");
        EXPECT_EQ(coordinator.launch(), 20U);
    }
}

TEST(JobMemory, ACoordinatorThatCountsItsRoundsAnewBeginsANewLaunch) {
    JobMemory spare = agent_of_launch(10, 1);
    JobMemory coordinator;
    join(spare, coordinator);
    EXPECT_TRUE(coordinator.on_round_opened(1, 10));
    join(spare, coordinator);
    EXPECT_EQ(contents_of(coordinator), "-/0");
    EXPECT_EQ(contents_of(spare), "-/0");
}

TEST(JobMemory, AMarkAloneShowsThatTheRoundsAreCountedAnew) {
    JobMemory coordinator;
    coordinator.notes().merge(wire::note_of_mark(1, {.generation = 3, .training = 10}));
    EXPECT_TRUE(coordinator.on_round_opened(1, 20));
    EXPECT_EQ(contents_of(coordinator), "-/0");
}

TEST(JobMemory, OldNotesOfALateAgentWithoutAnIdCostTheLaunchNothing) {
    JobMemory coordinator = agent_of_launch(10, 1);
    coordinator.notes().merge({"other", "old", 3});
    EXPECT_FALSE(coordinator.on_round_opened(2, 20));
    EXPECT_EQ(contents_of(coordinator), "10/10");
}

TEST(JobMemory, RestartsAndAgentsWithoutAnIdKeepTheLaunch) {
    JobMemory coordinator = agent_of_launch(10, 1);
    EXPECT_FALSE(coordinator.on_round_opened(1, 20));
    EXPECT_FALSE(coordinator.on_round_opened(2, 30));
    EXPECT_EQ(coordinator.admit(0, JobMemory::Sender::kNode), JobMemory::Verdict::kSameLaunch);
    EXPECT_EQ(coordinator.admit(0, JobMemory::Sender::kCoordinator), JobMemory::Verdict::kSameLaunch);
    EXPECT_EQ(contents_of(coordinator), "10/10");
}

}  // namespace
}  // namespace ddl::core
