// The last lines of a stream, for reports. Keeps a bounded number of bytes and looks at lines only when asked.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace ddl::run {

// At most `limit` last lines of `text`, each cut to `max_line_bytes`. Of a line that was rewritten by CRs (progress
// bars) the last state counts; blank lines are left out; control characters are replaced.
[[nodiscard]] std::vector<std::string> last_lines(std::string_view text, std::size_t limit, std::size_t max_line_bytes);

// Exit handlers and stacks of C++ frames may have followed the error.
inline constexpr std::size_t kLinesLookedAt = 200;
inline constexpr std::size_t kBytesLookedAt = 64 * 1024;

// Of the end of a worker's stderr, at most kLinesLookedAt.
[[nodiscard]] std::vector<std::string> lines_looked_at(std::string_view text);

class StderrTail {
public:
    void feed(std::string_view bytes);
    [[nodiscard]] std::vector<std::string> lines() const;  // at most kLinesLookedAt

private:
    std::string recent_;
};

}  // namespace ddl::run
