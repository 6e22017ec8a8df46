// Recognizes a flag that lacks its value, and says so.
//
// With an empty $N, `--nproc-per-node $N train.py --lr 1` takes the script as its value, and the script's arguments are
// read as ddlaunch's. A suspicion never makes a line fail: it only replaces the error of a line that fails anyway.
// Pure. A placeholder is what the help calls a flag's value.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/result.hpp"

namespace ddl::plan {

// Whether the value is a name of a file or of the user's choice, in which anything may stand.
[[nodiscard]] bool takes_free_text(std::string_view placeholder);

// `next` is the flag that stands in place of the value, or empty at the end of the line.
[[nodiscard]] unexpected<Error> value_is_missing(const std::string& flag, std::string_view placeholder,
                                                 const std::string& next);

struct SuspectValue {
    Error error;
    bool is_program = false;  // if not, the suspicion ends once the line turns out to have a program
};

// Judges the word that a flag has taken as its value. `later` is the rest of the line.
[[nodiscard]] std::optional<SuspectValue> suspect_value(const std::string& flag, std::string_view placeholder,
                                                        const std::string& value, std::span<const std::string> later);

}  // namespace ddl::plan
