// Puts the output of several workers onto one console descriptor so that lines of two ranks are never glued.
//
// Owned by LogPump and Starter, one per console descriptor. Text comes in pieces that end with a line, a CR, or in the
// middle of a line (a prompt, a progress bar). When another stream has its turn while a line is unfinished, a newline
// is put in between; a stream that goes on undisturbed is passed through byte by byte. With a prefix, a colour ends
// with its line and comes again on the stream's next one.
//
// A progress bar rewrites its row by a CR. One row is all that several streams can share without knowing the terminal,
// and a file keeps each state. So the row belongs to one bar; of the others only the latest state is kept, and is shown
// when its line ends, its stream does, or the bar that has the row stands still while they go on. What the console does
// not take now waits in ConsoleOutput.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "run/output/console_output.hpp"

namespace ddl::run {

// The colour that a stream has left open at the end of a line, so that it is closed there and comes again on its next.
class OpenColour {
public:
    static constexpr std::string_view kPlain = "\x1b[0m";

    void follow(std::string_view text);

    // What opens it again; empty: none is open. Closed by kPlain.
    [[nodiscard]] const std::string& codes() const {
        return codes_;
    }

private:
    std::string codes_;
};

class ConsoleLines {
public:
    // So many states of a hidden bar show that the one with the row stands still: some seconds of most bars.
    static constexpr int kStandsStill = 50;

    explicit ConsoleLines(ConsoleOutput& output) : output_(output) {
    }

    // `stream` is any number that tells streams apart. `prefix` is put before each line; empty: bytes as they are.
    // `is_in_file`: may be left out while nobody reads the console. False when the console is gone (nobody can read it
    // any more); it stays gone.
    bool write(int stream, std::string_view prefix, std::string_view text, bool is_in_file = false);

    // Passes bytes on as they are, without regard to lines. Returns what write() returns.
    bool put(std::string_view bytes);

    // The stream has ended: shows the last state of its bar if that was hidden.
    bool finish(int stream);

    // Ends a line that is still unfinished, so that a line of the launcher's own starts at its beginning.
    bool end_line();

private:
    struct Hidden {
        std::string prefix;
        std::string state;
        int states = 0;  // since the row's owner has moved
    };

    void show_or_hide(int stream, std::string_view prefix, std::string_view piece, std::string& bytes);
    void add(int stream, std::string_view prefix, std::string_view piece, std::string& bytes);
    void break_line(std::string& bytes);

    ConsoleOutput& output_;
    bool gone_ = false;
    int open_stream_ = -1;    // whose line is unfinished
    bool row_begins_ = true;  // the next byte of that line is its first: the prefix is due
    std::map<int, Hidden> hidden_;
    std::map<int, OpenColour> colours_;  // of streams with a prefix
};

}  // namespace ddl::run
