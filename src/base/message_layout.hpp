// Turns messages into the text that stderr gets. All of the launcher's lines for people pass through here.
//
// Pure. In a file or a pipe, a message is one plain line. On a terminal, its cause stands out by colour, its remedy has
// a line of its own, and the text wraps between words. Whatever a message quotes can do nothing to the terminal, except
// that a quotation in a report keeps its colours. os/terminal.hpp finds out the style of a descriptor.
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

// `prefix` names the speaker, as "ddlaunch[h0]: 12:00:01 " does. A warning or an error gets that word after it, unless
// `names_level` is false. The result ends with a newline.
[[nodiscard]] std::string render(std::string_view prefix, LogLevel level, const UserMessage& message,
                                 TerminalStyle style, bool names_level = true);
[[nodiscard]] std::string render(const ReportLines& report, TerminalStyle style = {});

// Reads a report that another host has rendered without a style. Only the depths of its lines come back.
[[nodiscard]] ReportLines parse_plain_report(std::string_view text);

// Breaks a line between words, so that no row is wider than `columns`. Further rows begin with `indent` spaces. A word
// that fits in no row stays whole, and so does a command in backticks that fits in one. Colour codes have no width.
[[nodiscard]] std::string wrap_words(std::string_view line, std::size_t columns, std::size_t indent);

}  // namespace ddl
