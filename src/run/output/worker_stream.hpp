// One stream of one worker on its way from the pipe to console, log file, filtered copies and tail.
//
// Owned by Channels, which reads the pipe and says when time has passed. Holds back an unfinished line (bounded), so
// that whole lines reach the console; everything else gets the bytes as they come.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"
#include "run/output/byte_sink.hpp"
#include "run/output/console_lines.hpp"
#include "run/output/stderr_tail.hpp"

namespace ddl::run {

// Lines with one of `needles`, of all ranks, in one file.
struct LineFilter {
    std::unique_ptr<ByteSink> file;
    std::vector<std::string> needles;
};

struct StreamTargets {
    int number = 0;                   // tells streams apart on a console
    ConsoleLines* console = nullptr;  // null: none
    std::string prefix;               // of console lines; empty: bytes as they are
    std::unique_ptr<ByteSink> file;   // null: no log file
    std::shared_ptr<LineFilter> filter;
    bool keep_tail = false;    // it is stderr
    bool is_verbatim = false;  // the console gets each byte at once, and none is added or left out
};

class WorkerStream {
public:
    // `console_gone` runs when nobody can read the console any more.
    WorkerStream(StreamTargets targets, std::function<void()> console_gone)
        : targets_(std::move(targets)), console_gone_(std::move(console_gone)) {
    }

    // A file takes less than comes: who feeds this is to wait.
    [[nodiscard]] bool files_are_full() const {
        return (targets_.file && targets_.file->full()) || (targets_.filter && targets_.filter->file->full());
    }
    // An unfinished line is then shown even while it still grows, as a row of dots does.
    void hold_at_most(Duration time) {
        longest_hold_ = time;
    }
    // Whatever the console misses is in a file.
    [[nodiscard]] bool has_file() const {
        return targets_.file != nullptr;
    }

    // All but the console; of `bytes`, the tail gets the first `for_tail`.
    void record(std::string_view bytes, std::size_t for_tail, Instant now);
    void show(std::string_view bytes, Instant now);
    void flush();                          // puts out an unfinished line
    void wait_for_more(Instant now);       // there is more to be read: an unfinished line is not a quiet one
    void finish();                         // the worker has ended
    [[nodiscard]] bool is_shown() const {  // no longer, once the console has failed
        return targets_.console != nullptr;
    }
    [[nodiscard]] std::optional<Instant> flush_at() const {
        return flush_at_;
    }
    [[nodiscard]] const StderrTail& tail() const {
        return tail_;
    }
    void forget_tail() {
        tail_ = {};
        stdout_tail_ = {};
    }
    [[nodiscard]] const StderrTail& stdout_tail() const {
        return stdout_tail_;
    }

private:
    void to_console(std::string_view text);
    void to_filter(std::string_view bytes);
    [[nodiscard]] std::string if_it_matches(std::string_view line) const;

    StreamTargets targets_;
    std::function<void()> console_gone_;
    StderrTail tail_;
    StderrTail stdout_tail_;
    std::string pending_;    // start of a line that is not on the console yet
    std::string unmatched_;  // start of a line that the filter has not seen yet
    std::optional<Instant> flush_at_;
    std::optional<Duration> longest_hold_;
};

}  // namespace ddl::run
