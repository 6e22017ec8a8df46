// Turns messages into the text that stderr gets. All of the launcher's lines for people pass through here.
//
// These functions do no I/O. In a file or a pipe, a message is one plain line. On a terminal, its cause is coloured,
// its remedy has a line of its own, and the text wraps between words. Control characters in a message are made
// harmless, except that the lines of a report keep their colour codes. os/terminal.hpp finds the TerminalStyle of a
// file descriptor.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/message.hpp"

namespace ddl {

struct TerminalStyle {
    std::size_t columns = 0;  // 0 means that the text goes to a file or a pipe
    bool has_colour = false;
};

// Returns `text` in a colour, if the style has colours. `colour` holds the parameters of the ANSI escape sequence, such
// as "1;31" for bold red. If it is empty, the text stays plain.
[[nodiscard]] std::string painted(std::string_view colour, std::string_view text, TerminalStyle style);

// Formats one message, including the final newline. It begins with `prefix`, such as "ddlaunch[h0]: 12:00:01 ". For a
// warning or an error, "warning: " or "error: " follows the prefix, unless `names_level` is false.
[[nodiscard]] std::string render(std::string_view prefix, LogLevel level, const UserMessage& message,
                                 TerminalStyle style, bool names_level = true);
[[nodiscard]] std::string render(const ReportLines& report, TerminalStyle style = {});

// Parses a report that another host has rendered as plain text. Only each line's text and depth, and the remedies that
// have a line of their own, are recovered.
[[nodiscard]] ReportLines parse_plain_report(std::string_view text);

// Breaks a line between words, so that no row is wider than `columns`. Further rows begin with `indent` spaces. A word
// that fits in no row stays whole, and so does a command in backticks that fits in one. Colour codes have no width.
[[nodiscard]] std::string wrap_words(std::string_view line, std::size_t columns, std::size_t indent);

}  // namespace ddl
