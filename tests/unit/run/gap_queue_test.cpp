#include "run/output/gap_queue.hpp"

#include <gtest/gtest.h>

#include <functional>
#include <vector>

namespace ddl::run {
namespace {

constexpr os::WallTime kWhen{std::chrono::seconds(1'800'000'000)};
const std::string kMark5 = "[ddlaunch " + os::time_of_day(kWhen) + ": 5 bytes are missing here: full]\n";

// What a file gets that takes all that is kept at once.
std::string written(const std::function<void(GapQueue&)>& story) {
    GapQueue queue;
    story(queue);
    return std::string(queue.waiting());
}

void begin(GapQueue& queue) {
    queue.begin_gap(kWhen, "full");
}

struct Case {
    const char* name;
    std::function<void(GapQueue&)> story;
    std::string written;
};

TEST(GapQueue, CutsBetweenLinesAndSaysWhatIsMissing) {
    const std::vector<Case> cases = {
        {"without a gap every byte stays",
         [](GapQueue& q) {
             q.add("a\nb");
             q.add("c\r\n");
         },
         "a\nbc\r\n"},
        {"whole lines are left out",
         [](GapQueue& q) {
             q.add("a\n");
             begin(q);
             q.add("bb\n");
             q.add("c\n");
             q.end_gap();
             q.add("d\n");
         },
         "a\n" + kMark5 + "d\n"},
        {"the line that had begun stays whole",
         [](GapQueue& q) {
             q.add("a");
             begin(q);
             q.add("b\nccc");
             q.add("c\n");
             q.end_gap();
             q.add("d\n");
         },
         "ab\n" + kMark5 + "d\n"},
        {"the line in which it ends is left out whole",
         [](GapQueue& q) {
             q.add("a\n");
             begin(q);
             q.add("bb");
             q.end_gap();
             q.add("bb");
             q.add("\nd\n");
         },
         "a\n" + kMark5 + "d\n"},
        {"a gap that nothing came in leaves no mark",
         [](GapQueue& q) {
             q.add("a\n");
             begin(q);
             q.end_gap();
             q.add("b\n");
         },
         "a\nb\n"},
        {"a gap that begins again before a line does is one gap",
         [](GapQueue& q) {
             begin(q);
             q.add("b");
             q.end_gap();
             begin(q);
             q.add("bb\n");
             q.add("\n");
             q.end_gap();
         },
         kMark5},
        {"at the end the mark waits for no line",
         [](GapQueue& q) {
             begin(q);
             q.add("bbbbb");
             q.end_gap();
             q.finish();
         },
         kMark5},
        {"a mark has a line of its own",
         [](GapQueue& q) {
             q.add("a");
             q.lose(5, kWhen, "full");
             q.add("b\n");
         },
         "a\n" + kMark5 + "b\n"},
    };
    for (const Case& one : cases) {
        EXPECT_EQ(written(one.story), one.written) << one.name;
    }
}

TEST(GapQueue, ALineWithoutAnEndIsCut) {
    GapQueue queue;
    queue.add("a");
    begin(queue);
    for (int i = 0; i < 100; ++i) {
        queue.add(std::string(10'000, 'x'));
    }
    EXPECT_EQ(queue.waiting().size(), 1 + GapQueue::kMaxLine);
    EXPECT_EQ(queue.missing(), 1'000'000 - GapQueue::kMaxLine);
    queue.end_gap();
    queue.add(std::string(GapQueue::kMaxLine, 'x'));
    EXPECT_TRUE(queue.waiting().ends_with("full]\n")) << "nor does the mark wait for ever";
}

TEST(GapQueue, IsIdleOnlyWhenBytesMayPassIt) {
    GapQueue queue;
    EXPECT_TRUE(queue.idle());
    queue.note_written("half a li");
    begin(queue);
    EXPECT_FALSE(queue.idle());
    queue.add("ne\nleft out\n");
    EXPECT_EQ(queue.waiting(), "ne\n");
    queue.take(2);
    EXPECT_EQ(queue.waiting(), "\n");
    queue.take(1);
    queue.end_gap();
    EXPECT_FALSE(queue.idle());
    queue.take(queue.waiting().size());
    EXPECT_TRUE(queue.idle());
}

TEST(GapQueue, AMarkAmongEventsIsAnEvent) {
    EXPECT_EQ(gap_mark(MarkStyle::kJson, kWhen, 7, "No space left on device"),
              "{\"event\":\"events_missing\",\"time\":\"" + os::iso_time(kWhen) +
                  "\",\"level\":\"warning\",\"bytes\":7,\"why\":\"No space left on device\"}\n");
}

}  // namespace
}  // namespace ddl::run
