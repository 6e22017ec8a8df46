// PMI's wire protocol, version 1.1: the lines that MPICH and its derivatives send to their process manager.
//
// The parser is incremental and does no I/O. core::MpiWorld decides what a request means. A line has the form "cmd=NAME
// key=value …". Values are kept as they were sent, escapes included, since they only go back to clients of the same
// library. The protocol is specified in src/pmi/maint/pmi-1.1.txt of MPICH 5.0.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.hpp"

namespace ddl::wire {

// The length limits that the server announces to clients, which are the same as in MPICH's own launcher. A line of
// kPmiMaxLine bytes has room for one name, one key and one value.
inline constexpr std::size_t kPmiMaxName = 256;
inline constexpr std::size_t kPmiMaxKey = 64;
inline constexpr std::size_t kPmiMaxValue = 1024;
inline constexpr std::size_t kPmiMaxLine = 4096;

struct PmiRequest {
    // The value of "cmd=" or "mcmd=". The further lines of a multi-line "mcmd=spawn" request are not supported.
    std::string command;
    std::vector<std::pair<std::string, std::string>> fields;

    // Returns the value of the field `key`, or "" if the request has no such field.
    [[nodiscard]] std::string_view operator[](std::string_view key) const;

    friend bool operator==(const PmiRequest&, const PmiRequest&) = default;
};

class PmiParser {
public:
    void feed(std::string_view bytes);
    // Returns the next request, or nullopt if more bytes are needed. After an error, the stream is unusable.
    [[nodiscard]] Result<std::optional<PmiRequest>> next();

private:
    std::string input_;
    std::size_t begin_ = 0;    // The offset in `input_` at which the current line begins.
    std::size_t scanned_ = 0;  // The offset up to which the current line is known to have no newline.
};

}  // namespace ddl::wire
