#include "run/output/worker_stream.hpp"

#include <gtest/gtest.h>

#include "unit/run/scratch.hpp"

namespace ddl::run {
namespace {

using namespace std::chrono_literals;

constexpr Instant kStart{1000s};

class TextSink : public ByteSink {
public:
    explicit TextSink(std::string& text) : text_(text) {
    }
    void write(std::string_view bytes) override {
        text_ += bytes;
    }
    [[nodiscard]] bool full() const override {
        return text_.size() > 100;
    }

private:
    std::string& text_;
};

struct FedStream : WorkerStream {
    using WorkerStream::WorkerStream;
    void feed(std::string_view bytes, Instant now) {
        record(bytes, bytes.size(), now);
        show(bytes, now);
    }
};

class WorkerStreamTest : public ::testing::Test {
protected:
    FedStream stream(StreamTargets targets = {}) {
        targets.console = &lines_;
        return FedStream(std::move(targets), [] {});
    }

    testing::CapturedConsole console_;
    ConsoleLines lines_{console_.output()};
    std::string file_;
};

TEST_F(WorkerStreamTest, ALineThatKeepsGrowingIsHeldNoLongerThanAsked) {
    FedStream worker = stream();
    worker.hold_at_most(10ms);
    worker.feed(".", kStart);
    worker.feed(".", kStart + 5ms);
    EXPECT_EQ(worker.flush_at(), kStart + 10ms);
    worker.feed("\n.", kStart + 8ms);
    EXPECT_EQ(worker.flush_at(), kStart + 18ms);
}

TEST_F(WorkerStreamTest, PutsWholeLinesOutAtOnceAndHoldsTheRest) {
    FedStream worker = stream();
    worker.feed("one\ntw", kStart);
    EXPECT_EQ(console_.take(), "one\n");
    EXPECT_EQ(worker.flush_at(), kStart + 100ms);
    worker.feed("o\n", kStart + 50ms);
    EXPECT_EQ(console_.take(), "two\n");
    EXPECT_EQ(worker.flush_at(), std::nullopt);
}

TEST_F(WorkerStreamTest, FlushPutsOutThePromptOnce) {
    FedStream worker = stream();
    worker.feed("continue? ", kStart);
    EXPECT_EQ(console_.take(), "");
    worker.flush();
    worker.flush();
    EXPECT_EQ(console_.take(), "continue? ");
    EXPECT_EQ(worker.flush_at(), std::nullopt);
}

TEST_F(WorkerStreamTest, ACarriageReturnReleasesAProgressBar) {
    FedStream worker = stream();
    worker.feed("10%\r20", kStart);
    EXPECT_EQ(console_.take(), "10%") << "the CR belongs to what it begins";
    worker.feed("%\r", kStart);
    EXPECT_EQ(console_.take(), "") << "it may be half of a CR LF";
    worker.feed("\n", kStart);
    EXPECT_EQ(console_.take(), "\r20%\r\n");
}

TEST_F(WorkerStreamTest, LinesStayWholeHoweverMuchComesAtOnce) {
    StreamTargets targets;
    targets.prefix = "[0]:";
    FedStream worker = stream(std::move(targets));
    std::string text;
    std::string expected;
    for (int i = 0; i < 5000; ++i) {
        const std::string line = std::string(70, 'x') + " end " + std::to_string(i) + "\n";
        text += line;
        expected.append("[0]:").append(line);
    }
    std::string shown;
    for (std::size_t at = 0; at < text.size(); at += 65'536) {
        worker.feed(std::string_view(text).substr(at, 65'536), kStart);
        shown += console_.take();
        EXPECT_TRUE(shown.empty() || shown.back() == '\n');
    }
    EXPECT_EQ(shown, expected);
}

TEST_F(WorkerStreamTest, TheEndOfABlockIsNoPrompt) {
    FedStream worker = stream();
    worker.feed(std::string(8192, 'x'), kStart);
    EXPECT_EQ(worker.flush_at(), std::nullopt) << "a program that buffers wrote it: the line goes on in the next block";
    worker.feed("y", kStart);
    EXPECT_EQ(worker.flush_at(), kStart + 100ms);
    worker.wait_for_more(kStart + 100ms);
    EXPECT_EQ(worker.flush_at(), kStart + 200ms) << "its rest waits in the pipe";
    worker.finish();
    EXPECT_EQ(console_.take().size(), 8193U);
}

TEST_F(WorkerStreamTest, TwoRanksLinesInPiecesStayWhole) {
    StreamTargets first;
    first.number = 0;
    first.prefix = "[0]:";
    StreamTargets second;
    second.number = 1;
    second.prefix = "[1]:";
    FedStream zero = stream(std::move(first));
    FedStream one = stream(std::move(second));
    for (int i = 0; i < 3; ++i) {
        zero.feed("ab", kStart);
        one.feed("12", kStart);
        zero.feed("cd\n", kStart);
        one.feed("34\n", kStart);
    }
    EXPECT_EQ(console_.take(), "[0]:abcd\n[1]:1234\n[0]:abcd\n[1]:1234\n[0]:abcd\n[1]:1234\n");
}

TEST_F(WorkerStreamTest, HoldsNoMoreThanItsLimit) {
    FedStream worker = stream();
    const std::string endless(100'000, 'x');
    worker.feed(endless, kStart);
    EXPECT_EQ(console_.take(), endless);
}

TEST_F(WorkerStreamTest, TheLogFileGetsEveryByteAtOnce) {
    StreamTargets targets;
    targets.prefix = "[0]:";
    targets.file = std::make_unique<TextSink>(file_);
    FedStream worker = stream(std::move(targets));
    worker.feed("half a li", kStart);
    EXPECT_EQ(file_, "half a li");
    worker.feed("ne\r\n", kStart);
    EXPECT_EQ(file_, "half a line\r\n");
    EXPECT_EQ(console_.take(), "[0]:half a line\r\n");
}

TEST_F(WorkerStreamTest, AFileThatTakesLessThanComesAsksForPatience) {
    StreamTargets targets;
    targets.file = std::make_unique<TextSink>(file_);
    FedStream worker = stream(std::move(targets));
    worker.feed("a line\n", kStart);
    EXPECT_FALSE(worker.files_are_full());
    worker.feed(std::string(200, 'x'), kStart);
    EXPECT_TRUE(worker.files_are_full());
    EXPECT_EQ(file_.size(), 207U) << "what was read is kept nevertheless";
}

TEST_F(WorkerStreamTest, FilterCopiesMatchingLinesOfAllRanksWithPrefix) {
    auto filter = std::make_shared<LineFilter>(LineFilter{std::make_unique<TextSink>(file_), {"loss", "acc"}});
    StreamTargets first;
    first.prefix = "[0]:";
    first.filter = filter;
    StreamTargets second;
    second.number = 1;
    second.prefix = "[1]:";
    second.filter = filter;
    FedStream zero = stream(std::move(first));
    FedStream one = stream(std::move(second));
    zero.feed("lo", kStart);
    one.feed("acc=1\nother\n", kStart);
    zero.flush();  // the console's pieces are not the filter's
    zero.feed("ss=2\nxx\nacc loss\nloss without end", kStart);
    EXPECT_EQ(file_, "[1]:acc=1\n[0]:loss=2\n[0]:acc loss\n");
    zero.finish();
    one.finish();
    EXPECT_EQ(file_, "[1]:acc=1\n[0]:loss=2\n[0]:acc loss\n[0]:loss without end\n") << "a last line is a line";
}

TEST_F(WorkerStreamTest, KeepsATailOnlyWhenAsked) {
    StreamTargets targets;
    targets.keep_tail = true;
    FedStream with = stream(std::move(targets));
    FedStream without = stream();
    with.feed("a\nb", kStart);
    without.feed("a\nb", kStart);
    EXPECT_EQ(with.tail().lines(), (std::vector<std::string>{"a", "b"}));
    EXPECT_TRUE(without.tail().lines().empty());
}

}  // namespace
}  // namespace ddl::run
