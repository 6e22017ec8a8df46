// Detects a flag that lacks its value, and builds the error message for it.
//
// For example, if $N is empty, `--nproc-per-node $N train.py --lr 1` takes the script as the flag's value, and the
// script's arguments are parsed as ddlaunch's flags. Such a guess never makes a command fail: it only replaces the
// error of a command that fails anyway. This file does no I/O. A placeholder is a value's name in the help, such as N.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/result.hpp"

namespace ddl::plan {

// Whether a flag with this placeholder accepts arbitrary text, such as a file name or a name that the user chooses.
[[nodiscard]] bool takes_free_text(std::string_view placeholder);

// Returns the error for a flag without a value. `next` is the flag that follows where the value should be, or empty at
// the end of the command line.
[[nodiscard]] unexpected<Error> value_is_missing(const std::string& flag, std::string_view placeholder,
                                                 const std::string& next);

struct SuspectValue {
    Error error;
    // Whether the value is almost certainly the program. If this is false, the error is dropped when the command line
    // turns out to have a program after all.
    bool is_program = false;
};

// Tells whether a path names an executable file. Only this can tell `./train` from a directory such as `./logs`.
using ExecutableTest = bool (*)(const std::string& path);

// Returns an error if `value`, the word that `flag` has consumed, looks like the program or is no number where one is
// expected. `later` holds the remaining words of the command line. `is_executable` may be null.
[[nodiscard]] std::optional<SuspectValue> suspect_value(const std::string& flag, std::string_view placeholder,
                                                        const std::string& value, std::span<const std::string> later,
                                                        ExecutableTest is_executable);

}  // namespace ddl::plan
