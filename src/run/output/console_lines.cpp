#include "run/output/console_lines.hpp"

#include <algorithm>

namespace ddl::run {
namespace {

constexpr std::size_t kMaxHidden = 64 * 1024;

// The first line of `text`, or of a line that is rewritten its first state: up to the CR that begins the next one.
std::string_view first_piece(std::string_view text) {
    const std::size_t newline = text.find('\n');
    const std::string_view line = text.substr(0, newline == std::string_view::npos ? newline : newline + 1);
    if (line.find('\r') == std::string_view::npos) {  // most lines by far, and two fast searches
        return line;
    }
    for (std::size_t at = text.find_first_of("\r\n", 0); at != std::string_view::npos;
         at = text.find_first_of("\r\n", at + 1)) {
        if (text[at] == '\n') {
            return text.substr(0, at + 1);
        }
        const std::size_t next = text.find_first_not_of('\r', at);
        if (at > 0 && text[at - 1] != '\r' && next != std::string_view::npos && text[next] != '\n') {
            return text.substr(0, at);
        }
    }
    return text;
}

bool is_state_of_a_bar(std::string_view piece) {
    return piece.front() == '\r' || piece.back() == '\r';
}

bool rewrites(std::string_view state, std::string_view piece) {
    return (piece.front() == '\r' && piece != "\r\n") || (state.ends_with('\r') && piece.front() != '\n');
}

void add_coloured(OpenColour& colour, bool row_begins, std::string_view piece, std::string& bytes) {
    bytes += row_begins ? colour.codes() : "";
    colour.follow(piece);
    const std::size_t end =
        colour.codes().empty() || piece.back() != '\n' ? piece.size() : piece.find_last_not_of("\r\n") + 1;
    bytes += piece.substr(0, end);
    bytes += end < piece.size() ? OpenColour::kPlain : "";
    bytes += piece.substr(end);
}

constexpr std::size_t kMaxCodes = 128;  // more of them change nothing that can be seen

}  // namespace

bool ConsoleLines::write(int stream, std::string_view prefix, std::string_view text, bool is_in_file) {
    std::string bytes;
    if (is_in_file && !text.empty() && output_.leaves_out()) {
        output_.leave_out(static_cast<std::size_t>(std::count(text.begin(), text.end(), '\n')));
        hidden_.erase(stream);
        return open_stream_ == stream ? end_line() : !gone_;
    }
    while (!text.empty()) {
        const std::string_view piece = first_piece(text);
        text.remove_prefix(piece.size());
        show_or_hide(stream, prefix, piece, bytes);
    }
    return bytes.empty() ? !gone_ : put(bytes);
}

void ConsoleLines::show_or_hide(int stream, std::string_view prefix, std::string_view piece, std::string& bytes) {
    const bool free = open_stream_ == -1 || open_stream_ == stream;
    const bool ends = piece.back() == '\n';
    auto found = hidden_.find(stream);
    if (found == hidden_.end() && (free || ends || !is_state_of_a_bar(piece))) {
        add(stream, prefix, piece, bytes);
        return;
    }
    if (found == hidden_.end()) {
        found = hidden_.emplace(stream, Hidden{std::string(prefix), {}, 0}).first;
    }
    Hidden& bar = found->second;
    if (rewrites(bar.state, piece)) {
        bar.state.clear();
    }
    bar.state += piece;
    if (free || ends || ++bar.states >= kStandsStill || bar.state.size() >= kMaxHidden) {
        const std::string state = std::move(bar.state);
        hidden_.erase(found);
        add(stream, prefix, state, bytes);
    }
}

void ConsoleLines::add(int stream, std::string_view prefix, std::string_view piece, std::string& bytes) {
    if (open_stream_ == stream) {
        for (auto& [other, bar] : hidden_) {
            bar.states = 0;
        }
    } else {
        break_line(bytes);
        row_begins_ = true;
    }
    const std::size_t begin = piece.find_first_not_of('\r');
    if (begin != 0 && begin != std::string_view::npos && piece[begin] != '\n') {
        bytes += piece.substr(0, begin);
        piece.remove_prefix(begin);
        row_begins_ = true;
    }
    if (row_begins_) {
        bytes += prefix;
    }
    if (prefix.empty()) {
        bytes += piece;
    } else {
        add_coloured(colours_[stream], row_begins_, piece, bytes);
    }
    row_begins_ = piece.back() == '\n' || piece.back() == '\r';
    open_stream_ = piece.back() == '\n' ? -1 : stream;
}

bool ConsoleLines::finish(int stream) {
    const auto found = hidden_.find(stream);
    return found == hidden_.end() ? !gone_ : write(stream, std::string(found->second.prefix), "\n");
}

bool ConsoleLines::end_line() {
    std::string bytes;
    break_line(bytes);
    return bytes.empty() ? !gone_ : put(bytes);
}

// Ends the line that is unfinished, if there is one.
void ConsoleLines::break_line(std::string& bytes) {
    if (open_stream_ != -1) {
        const auto colour = colours_.find(open_stream_);
        bytes += colour == colours_.end() || colour->second.codes().empty() ? "" : OpenColour::kPlain;
        bytes += "\n";
        open_stream_ = -1;
    }
}

bool ConsoleLines::put(std::string_view bytes) {
    gone_ = gone_ || !output_.write(bytes);
    return !gone_;
}

void OpenColour::follow(std::string_view text) {
    for (std::size_t at = text.find('\x1b'); at != std::string_view::npos; at = text.find('\x1b', at + 1)) {
        const std::size_t end = text.substr(at).starts_with("\x1b[") ? text.find_first_not_of("0123456789;:", at + 2)
                                                                     : std::string_view::npos;
        if (end == std::string_view::npos || text[end] != 'm') {
            continue;  // no colour
        }
        const std::string_view parameters = text.substr(at + 2, end - at - 2);
        if (parameters.empty() || parameters[0] == '0' || parameters[0] == ';' || codes_.size() > kMaxCodes) {
            codes_.clear();  // an empty number is a zero, and a zero closes what was open
        }
        if (parameters.find_first_not_of("0;") != std::string_view::npos) {
            codes_ += text.substr(at, end + 1 - at);
        }
    }
}

}  // namespace ddl::run
