#include "commands/timeline/timeline.hpp"

#include <gmock/gmock.h>

#include <csignal>

namespace ddl::commands {
namespace {

using End = Timeline::End;
using testing::ElementsAre;

// Events in the order in which they are told, a second apart.
class Course {
public:
    EventLine& add(const char* event, const char* node, int generation) {
        EventLine& line = events_.emplace_back();
        line.name = event;
        line.event = wire::kind_named<wire::EventKind>(event).value();
        line.node = node;
        line.generation = static_cast<std::uint64_t>(std::max(generation, 0));
        line.time = "any";
        line.at_us = std::ssize(events_) * 1'000'000;
        return line;
    }
    void round(int generation, std::initializer_list<const char*> nodes) {
        int rank = 0;
        for (const char* node : nodes) {
            add("round", node, generation).group_rank = rank;
            add("worker_exec", node, generation).rank = rank++;
        }
    }
    void reaped(const char* node, int signalled, int status, int stopped) {
        EventLine& line = add("worker_reaped", node, 1);
        line.signalled = signalled;
        line.status = status;
        line.stopped = stopped < 0 ? std::nullopt : std::optional(stopped);
    }
    void over(const char* node, int generation, int exit_code, const char* why) {
        EventLine& line = add("job_over", node, generation);
        line.exit_code = exit_code;
        line.why = why;
    }

    [[nodiscard]] End first_worker() const {
        return make_timeline(events_).nodes.at(0).workers.at(0).end;
    }
    [[nodiscard]] std::vector<std::string> incidents() const {
        std::vector<std::string> texts;
        for (const Timeline::Incident& one : make_timeline(events_).incidents) {
            texts.push_back((one.bad ? "bad " : "") + one.name + ": " + one.text);
        }
        return texts;
    }

private:
    std::vector<EventLine> events_;
};

End end_of(int signalled, int status, int stopped, int exit_code = 1) {
    Course course;
    course.round(1, {"a"});
    course.reaped("a", signalled, status, stopped);
    course.over("a", 1, exit_code, "");
    return course.first_worker();
}

TEST(Timeline, ShowsARequestOnceThoughASpareTellsItWithAnEarlierRound) {
    Course course;
    course.round(1, {"a", "b"});
    course.round(2, {"a"});
    course.add("steered", "a", 2).text = "stop";
    course.add("steered", "b", 1).text = "stop";
    course.add("steered", "c", 0).text = "stop";
    EXPECT_EQ(std::ranges::count(course.incidents(), "steered: stop"), 1);
}

TEST(Timeline, BelievesTheEventWhoHasEndedAWorker) {
    EXPECT_EQ(end_of(1, SIGKILL, 1), End::kStopped);
    EXPECT_EQ(end_of(0, 1, 1), End::kStopped);
    EXPECT_EQ(end_of(0, 0, 1), End::kStopped);
    EXPECT_EQ(end_of(0, 0, 0), End::kFinished);
    EXPECT_EQ(end_of(1, SIGTERM, 0), End::kFailed);
    EXPECT_EQ(end_of(1, SIGTERM, 0, 66), End::kStopped) << "its agent got the signal, too";
}

TEST(Timeline, ASparesCopyOfARestartIsOfTheRoundThatFailed) {
    Course course;
    const auto restart = [&course](const char* node, int generation) {
        EventLine& line = course.add("restart", node, generation);
        line.cause = wire::DeathKind::kExited;
        line.rank = 0;
        line.text = "b failed";
    };
    course.round(1, {"b"});
    restart("a", 0);
    restart("b", 1);
    course.round(2, {"a"});
    restart("c", 0);
    course.reaped("a", 0, 0, 0);
    EXPECT_EQ(course.first_worker(), End::kFinished);
    EXPECT_THAT(course.incidents(), ElementsAre("bad restart: b failed"));
}

TEST(Timeline, GuessesWhereTheEventDoesNotSay) {
    EXPECT_EQ(end_of(1, SIGTERM, -1), End::kStopped);
    EXPECT_EQ(end_of(0, 1, -1), End::kFailed);
}

TEST(Timeline, ADrainIsNoFailureAndNotTheJobsEnd) {
    for (const bool before_next_round : {true, false}) {
        Course course;
        course.round(1, {"a", "b"});
        if (!before_next_round) {
            course.round(2, {"a"});
        }
        course.over("b", 1, 66, "drained");
        if (before_next_round) {
            course.round(2, {"a"});
        }
        course.over("a", 2, 0, "done");
        EXPECT_THAT(course.incidents(), ElementsAre("node left: b: drained", "job over: exit code 0: done"));
    }
}

TEST(Timeline, ANodeLeavesOnceAndDoesNotHideTheJobsEnd) {
    Course course;
    course.round(1, {"a", "b"});
    course.over("b", 1, 66, "drained");
    course.add("node_left", "a", 1).host = "b";
    course.over("a", 1, 65, "too few");
    EXPECT_THAT(course.incidents(), ElementsAre("node left: b", "bad job over: exit code 65: too few"));
}

TEST(Timeline, SparesEndWithTheJobUnlessTheyAreDrained) {
    Course course;
    course.round(1, {"a", "former"});
    course.round(2, {"a"});
    course.over("drained", -1, 143, "asked");
    for (const auto& [node, generation] : {std::pair("former", 1), std::pair("a", 2), std::pair("never", -1)}) {
        course.over(node, generation, 0, "done");
    }
    EXPECT_THAT(course.incidents(), ElementsAre("node left: drained: asked", "job over: exit code 0: done"));
}

TEST(Timeline, JobsThatFollowEachOtherEndEachByItself) {
    Course course;
    course.over("a", -1, 64, "nobody came");
    course.over("b", -1, 64, "nobody came");
    course.round(1, {"a"});
    course.over("a", 1, 66, "stopped");
    course.round(1, {"a", "b"});
    course.over("b", 1, 65, "cut off");
    course.round(2, {"a"});
    EXPECT_THAT(course.incidents(), ElementsAre("bad job over: exit code 64: nobody came",
                                                "bad job over: exit code 66: stopped", "bad node gave up: b: cut off"));
}

}  // namespace
}  // namespace ddl::commands
