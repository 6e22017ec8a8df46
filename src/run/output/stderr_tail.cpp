#include "run/output/stderr_tail.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "core/agent/last_words.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kLinesSearched = 600;
constexpr std::size_t kEarlierLineBytes = 512;  // two streams must fit into kMaxFileMessage

std::string_view last_state(std::string_view line) {
    while (!line.empty() && line.back() == '\r') {
        line.remove_suffix(1);
    }
    const std::size_t at = line.rfind('\r');
    return at == std::string_view::npos ? line : line.substr(at + 1);
}

// The last traceback, with room for those that led to it. Empty if there is none.
std::string_view around_last_traceback(std::string_view text) {
    constexpr std::size_t kEachSide = kBytesLookedAt / 4;
    const std::size_t at = core::find_last_traceback(text);
    return at == text.npos ? "" : text.substr(0, at + kEachSide).substr(at - std::min(at, kEachSide));
}

}  // namespace

std::vector<std::string> last_lines(std::string_view text, std::size_t limit, std::size_t max_line_bytes) {
    std::vector<std::string> lines;
    while (!text.empty() && lines.size() < limit) {
        if (text.back() == '\n') {
            text.remove_suffix(1);
        }
        const std::size_t newline = text.rfind('\n');
        const std::size_t start = newline == std::string_view::npos ? 0 : newline + 1;
        const std::string_view line = last_state(text.substr(start));
        if (line.find_first_not_of(" \t") != std::string_view::npos) {
            lines.push_back(printable(line.substr(0, max_line_bytes), "\t\x1b"));
        }
        text = text.substr(0, start);
    }
    std::reverse(lines.begin(), lines.end());
    return lines;
}

// faulthandler, which @record turns on, follows an abort with the stacks of all threads.
std::vector<std::string> lines_looked_at(std::string_view text) {
    const std::string_view end = text.substr(text.size() - std::min(text.size(), kBytesLookedAt));
    if (const std::size_t dump = end.rfind("Fatal Python error: Aborted"); dump != std::string_view::npos) {
        std::vector<std::string> before = last_lines(end.substr(0, dump), kLinesLookedAt, wire::kMaxLineBytes);
        const std::vector<std::string> shown = core::without_frames(before);
        const auto first = shown.end() - std::min<std::ptrdiff_t>(std::ssize(shown), wire::kMaxStderrTailLines);
        if (core::last_words("", {first, shown.end()}).kind != core::Words::kNoError) {
            return before;
        }
    }
    std::vector<std::string> lines = last_lines(end, kLinesLookedAt, wire::kMaxLineBytes);
    // A distributed checkpoint prints a traceback for each failed rank, so its list of those ranks may be far above.
    const std::string joined = join(lines, "");
    const bool lacks_list = joined.find("): (RANK ") != text.npos && joined.find(core::kFailedRanks) == text.npos;
    if (const std::size_t list = lacks_list ? text.rfind(core::kFailedRanks) : text.npos; list != text.npos) {
        lines.insert(lines.begin(),
                     printable(text.substr(list, std::min(text.find('\n', list) - list, wire::kMaxLineBytes))));
    }
    if (core::last_words("", lines).kind == core::Words::kNoError) {
        const auto error_in = [](std::string_view part, std::size_t limit) {
            return core::lines_of_error(last_lines(part, limit, kEarlierLineBytes), wire::kMaxStderrTailLines);
        };
        std::vector<std::string> error = error_in(end, kLinesSearched);
        if (error.empty()) {
            error = error_in(around_last_traceback(text), text.size());
        }
        lines.insert(lines.begin(), error.begin(), error.end());
    }
    return lines;
}

void StderrTail::feed(std::string_view bytes, Instant now) {
    const std::size_t unsearched = recent_.size() - std::min(recent_.size(), core::kTraceback.size() - 1);
    recent_ += bytes;
    fed_at_ = bytes.empty() ? fed_at_ : now;
    traceback_at_ = core::find_last_traceback(recent_, unsearched) == std::string::npos ? traceback_at_ : now;
    if (recent_.size() > kBytesSearched) {
        // The buffer shrinks to its last traceback and its end. That is done rarely, because it moves the bytes.
        const std::string_view kept = traceback_at_ ? around_last_traceback(recent_) : "";
        const std::size_t dropped = recent_.size() - kBytesLookedAt;
        const std::size_t begin = kept.empty() ? dropped : static_cast<std::size_t>(kept.data() - recent_.data());
        recent_.replace(0, dropped, std::string(kept.substr(0, dropped - std::min(begin, dropped))));
    }
}

std::vector<std::string> StderrTail::lines() const {
    return lines_looked_at(recent_);
}

}  // namespace ddl::run
