// A message for people: what has happened, why, what ddlaunch does about it, and what the user can do.
//
// These are plain values. In a file, a pipe or an event, a message is the one line that line() returns.
// base/message_layout.hpp lays it out for a terminal. A rare message may have its whole text in `what`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/log_level.hpp"
#include "base/result.hpp"

namespace ddl {

struct UserMessage {
    std::string what{};     // What has happened, such as "rank 1 on h0 exited with code 1".
    std::string why{};      // The cause, such as "KeyError: 'label'".
    std::string outcome{};  // What ddlaunch does about it, such as "restart 1 of 3".
    std::string remedy{};   // What the user can do, such as "try --tee=3".

    // Returns "WHAT: WHY; OUTCOME; REMEDY", without the parts that are empty.
    [[nodiscard]] std::string line() const;

    friend bool operator==(const UserMessage&, const UserMessage&) = default;
};

// Rebuilds a UserMessage from its one-line form, whose last `remedy_bytes` bytes are the remedy. The rest of the line
// becomes `what`. If `remedy_bytes` does not fit the line, the whole line becomes `what`.
[[nodiscard]] UserMessage with_remedy_at_end(std::string_view line, std::size_t remedy_bytes);

// Returns an Error whose message is the line "WHAT; REMEDY". The Error also stores the remedy's length, so that
// message_of() can split the line again, while other code treats it as plain text.
[[nodiscard]] unexpected<Error> fail_with_remedy(std::string what, std::string remedy);
[[nodiscard]] UserMessage message_of(const Error& error);

// One line of a report on how a job has ended.
struct ReportLine {
    // A detail belongs to the headline above it. A quotation, such as a line of a traceback, belongs to a detail.
    enum class Depth : std::uint8_t { kHeadline, kDetail, kQuotation };

    Depth depth = Depth::kHeadline;
    UserMessage message{};
    LogLevel level = LogLevel::kInfo;
    std::string time{};       // the time of day that goes before the message, if the line has one
    bool is_command = false;  // Whether the line is a command to copy. Such a line is not wrapped.
};
using ReportLines = std::vector<ReportLine>;

}  // namespace ddl
