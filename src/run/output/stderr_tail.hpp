// The last lines of a stream, for reports. Keeps its end and its last traceback, and looks at lines only when asked.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"

namespace ddl::run {

// At most `limit` last lines of `text`, each cut to `max_line_bytes`. Of a line that was rewritten by CRs (progress
// bars) the last state counts; blank lines are left out; control characters are replaced.
[[nodiscard]] std::vector<std::string> last_lines(std::string_view text, std::size_t limit, std::size_t max_line_bytes);

// Exit handlers and stacks of C++ frames may have followed the error.
inline constexpr std::size_t kLinesLookedAt = 200;
inline constexpr std::size_t kBytesLookedAt = 64 * 1024;
inline constexpr std::size_t kBytesSearched = 512 * 1024;

// Returns the last kLinesLookedAt lines of a worker's stream. If they show no error, the lines of an earlier error in
// `text` come before them.
[[nodiscard]] std::vector<std::string> lines_looked_at(std::string_view text);

class StderrTail {
public:
    void feed(std::string_view bytes, Instant now = {});
    [[nodiscard]] std::vector<std::string> lines() const;       // see lines_looked_at()
    [[nodiscard]] std::vector<std::string> last_line() const {  // It has one element at most.
        constexpr std::size_t kLongestLine = 1024;
        return last_lines(recent_.substr(recent_.size() - std::min(recent_.size(), kLongestLine)), 1, kLongestLine);
    }
    [[nodiscard]] std::optional<Duration> age(Instant now) const {  // of the last bytes
        return fed_at_ ? std::optional(now - *fed_at_) : std::nullopt;
    }
    [[nodiscard]] std::optional<Duration> traceback_age(Instant now) const {
        return traceback_at_ ? std::optional(now - *traceback_at_) : std::nullopt;
    }

private:
    std::string recent_;
    std::optional<Instant> fed_at_;
    std::optional<Instant> traceback_at_;
};

}  // namespace ddl::run
