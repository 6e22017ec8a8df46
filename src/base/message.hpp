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
    std::string what{};     // "rank 1 on h0 exited with code 1"
    std::string why{};      // "KeyError: 'label'"
    std::string outcome{};  // "restart 1 of 3"
    std::string remedy{};   // "try --tee=3"

    // Returns "WHAT: WHY; OUTCOME; REMEDY", without the parts that are empty.
    [[nodiscard]] std::string line() const;

    friend bool operator==(const UserMessage&, const UserMessage&) = default;
};

// Restores a message that has travelled as its line and the length of its remedy. A length that cannot be right leaves
// the whole line in `what`.
[[nodiscard]] UserMessage with_remedy_at_end(std::string_view line, std::size_t remedy_bytes);

// An Error is such a line, so code that only passes it on needs to know nothing of its parts.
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
    bool is_command = false;  // the user may copy it, so a terminal gets it without line breaks
};
using ReportLines = std::vector<ReportLine>;

}  // namespace ddl
