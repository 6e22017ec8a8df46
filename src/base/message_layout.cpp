#include "base/message_layout.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl {
namespace {

constexpr std::string_view kReportPrefix = "ddlaunch: ";
constexpr std::string_view kRemedyLabel = "hint: ";
constexpr std::size_t kIndentStep = 2;

// These are parameters of the ANSI escape sequence that sets colours (SGR). The terminal's theme chooses the shades.
constexpr std::string_view kFaint = "2";
constexpr std::string_view kBold = "1";
constexpr std::string_view kBoldRed = "1;31";
constexpr std::string_view kBoldYellow = "1;33";
constexpr std::string_view kBoldCyan = "1;36";

std::string_view colour_of(LogLevel level) {
    return level == LogLevel::kError ? kBoldRed : level == LogLevel::kWarning ? kBoldYellow : kBold;
}

std::string level_label(LogLevel level) {
    return level >= LogLevel::kWarning ? concat({name_of(level), ": "}) : "";
}

// Lays out a message for a terminal. The first row begins with `head`, which is already indented by `margin` columns.
// Wrapped rows and the remedy are indented relative to that margin.
std::string terminal_rows(const std::string& head, std::size_t margin, LogLevel level, const UserMessage& message,
                          TerminalStyle style) {
    // An error's cause is shown in red. If the error has no separate `why`, its `what` is the cause and gets that
    // colour.
    const std::string_view news_colour = level == LogLevel::kError && message.why.empty() ? kBoldRed
                                         : level >= LogLevel::kWarning                    ? kBold
                                                                                          : "";
    const UserMessage news{painted(news_colour, message.what, style), painted(colour_of(level), message.why, style),
                           message.outcome};
    std::string rows;
    if (const std::string line = news.line(); !line.empty() || message.remedy.empty()) {
        rows = wrap_words(head + line, style.columns, margin + kIndentStep) + "\n";
    }
    if (!message.remedy.empty()) {
        const std::string indent(std::max(margin, kIndentStep), ' ');
        const std::string line = concat({indent, painted(kBoldCyan, kRemedyLabel, style), message.remedy});
        rows += wrap_words(line, style.columns, indent.size() + kRemedyLabel.size()) + "\n";
    }
    return rows;
}

UserMessage printable_parts(const UserMessage& message, std::string_view kept = {}) {
    return {printable(message.what, kept), printable(message.why, kept), printable(message.outcome, kept),
            printable(message.remedy, kept)};
}

// Returns the length of the first word of `text`, for wrapping. A command in backticks counts as one word if it fits in
// a row, so that the user can copy it in one piece.
std::size_t length_of_word(std::string_view text, std::size_t columns) {
    const std::size_t space = std::min(text.find(' '), text.size());
    const std::size_t opening = text.substr(0, space).find('`');
    const std::size_t closing = opening == std::string_view::npos ? opening : text.find('`', opening + 1);
    const std::size_t end = closing == std::string_view::npos ? space : std::min(text.find(' ', closing), text.size());
    return columns_of(text.substr(0, end)) <= columns ? end : space;
}

}  // namespace

std::string painted(std::string_view colour, std::string_view text, TerminalStyle style) {
    return style.has_colour && !text.empty() && !colour.empty() ? concat({"\x1b[", colour, "m", text, "\x1b[0m"})
                                                                : std::string(text);
}

std::string render(std::string_view prefix, LogLevel level, const UserMessage& message, TerminalStyle style,
                   bool names_level) {
    const std::string label = names_level ? level_label(level) : "";
    if (style.columns == 0) {
        return concat({prefix, label, printable(message.line()), "\n"});
    }
    const std::string head = painted(kFaint, prefix, style) + painted(colour_of(level), label, style);
    return terminal_rows(head, 0, level, printable_parts(message), style);
}

// On a terminal, only the headlines begin with "ddlaunch: ", which leaves more width for tracebacks.
std::string render(const ReportLines& report, TerminalStyle style) {
    std::string text;
    for (const ReportLine& line : report) {
        const std::string indent(kIndentStep * static_cast<std::size_t>(line.depth), ' ');
        const std::string time = line.time.empty() ? "" : line.time + " ";
        const std::string label = line.level == LogLevel::kWarning ? level_label(line.level) : "";
        const UserMessage message = printable_parts(line.message, "\t\x1b");
        if (style.columns == 0) {
            const bool is_remedy_alone = !message.remedy.empty() && message.line() == message.remedy;
            text +=
                concat({kReportPrefix, indent, time, label, is_remedy_alone ? kRemedyLabel : "", message.line(), "\n"});
            continue;
        }
        const std::string_view prefix = line.depth == ReportLine::Depth::kHeadline ? kReportPrefix : indent;
        const std::string head = painted(trim(prefix).empty() ? "" : kFaint, concat({prefix, time}), style) +
                                 painted(colour_of(line.level), label, style);
        text += line.is_command ? concat({head, message.line(), "\n"})
                                : terminal_rows(head, indent.size(), line.level, message, style);
    }
    return text;
}

ReportLines parse_plain_report(std::string_view text) {
    ReportLines report;
    for (std::string_view line : split(trim(text), '\n')) {
        line.remove_prefix(line.starts_with(kReportPrefix) ? kReportPrefix.size() : 0);
        const std::size_t depth = std::min<std::size_t>(line.find_first_not_of(' ') / kIndentStep, 2);
        line.remove_prefix(std::min(line.size(), depth * kIndentStep));
        ReportLine& added = report.emplace_back(ReportLine{static_cast<ReportLine::Depth>(depth), {std::string(line)}});
        if (added.depth == ReportLine::Depth::kDetail && line.starts_with(kRemedyLabel)) {
            added.message = {.remedy = std::string(line.substr(kRemedyLabel.size()))};
        }
    }
    return report;
}

std::string wrap_words(std::string_view line, std::size_t columns, std::size_t indent) {
    indent = std::min(indent, columns / 2);
    std::string rows;
    std::size_t used = 0;
    while (!line.empty()) {
        const std::size_t spaces = std::min(line.find_first_not_of(' '), line.size());
        const std::string_view word = line.substr(spaces, length_of_word(line.substr(spaces), columns - indent));
        const std::size_t width = columns_of(word);
        if (used > indent && used + spaces + width > columns) {
            rows += width == 0 ? "" : concat({"\n", std::string(indent, ' ')});
            used = width == 0 ? used : indent;
        } else {
            rows.append(spaces, ' ');
            used += spaces;
        }
        rows += word;
        used += width;
        line.remove_prefix(spaces + word.size());
    }
    return rows;
}

}  // namespace ddl
