// Splits a command line into flags, their values, and the program with its arguments.
//
// The parsers for ddlaunch's own command line (cli/arguments), for those of other launchers
// (plan/launchers/foreign_line) and for `ddlaunch ray` (cli/ray_words) share this class. Each of them only decides what
// a flag's name means. This file does no I/O.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/missing_value.hpp"

namespace ddl::plan {

struct FlagWord {
    std::string text;                     // The whole argument, such as "--nnodes=2".
    std::string name;                     // The part before the first "=", such as "--nnodes".
    std::optional<std::string> attached;  // The part after the first "=", such as "2", if there is one.

    [[nodiscard]] bool is_long() const {
        return name.starts_with("--");
    }
};

class FlagWords {
public:
    enum class Syntax : std::uint8_t {
        // Follows Python's argparse. A negative number is not a flag, and neither is a word with a space before its
        // first "=". A word that looks like a flag is never taken as the value of the preceding flag.
        kArgparse,
        kPlain,  // Every word that begins with a dash is a flag, unless the preceding flag needs a value.
    };

    // The object refers to `words` without copying them, so they must outlive it.
    explicit FlagWords(std::span<const std::string> words, Syntax syntax = Syntax::kArgparse,
                       ExecutableTest is_executable = nullptr)
        : rest_(words), syntax_(syntax), is_executable_(is_executable) {
    }

    // Calls `take` for each flag, and stops at the first error. The flags end at the first word that is not a flag, or
    // after `--`. If an earlier flag seems to lack its value, the returned error names that flag instead.
    [[nodiscard]] Result<void> read(const std::function<Result<void>(FlagWord)>& take);

    // Returns the value of `flag`: the text after its "=", or else the next word, which is consumed. Call this from the
    // callback of read(). `placeholder` is the value's name in the help, such as "FILE". If it is empty, the flag takes
    // no value, and the result is "1". Error messages begin with `flag.name`.
    [[nodiscard]] Result<std::string> value_of(const FlagWord& flag, std::string_view placeholder);

    // Returns an error for the first flag that seems to lack its value and to have consumed an unrelated word instead.
    // This is only a guess, so report it only if the command line fails for another reason.
    [[nodiscard]] std::optional<Error> lost_value() const {
        return suspect_ && (suspect_->is_program || rest_.empty()) ? std::optional(suspect_->error) : std::nullopt;
    }

    [[nodiscard]] std::vector<std::string> rest() const {
        return {rest_.begin(), rest_.end()};
    }
    // Whether the command line's first `--` comes directly after the program's name in rest(). Python's argparse drops
    // that `--`, but keeps any later one.
    [[nodiscard]] bool has_separator_behind_program() const {
        return !ended_by_separator_ && rest_.size() > 1 && rest_[1] == "--";
    }
    [[nodiscard]] std::vector<std::string> rest_without_separator() const;

private:
    [[nodiscard]] bool at_flag() const;
    [[nodiscard]] const std::string& next();

    std::span<const std::string> rest_;
    Syntax syntax_;
    ExecutableTest is_executable_;
    bool ended_by_separator_ = false;
    std::optional<SuspectValue> suspect_;
};

// These two functions build the errors for an unknown flag and for an ambiguous abbreviation. The suggested flags in
// `nearest` and `meanings` must include their leading dashes.
[[nodiscard]] unexpected<Error> no_such_flag(const std::string& word, const std::optional<std::string>& nearest,
                                             const std::string& help = "--help");
[[nodiscard]] unexpected<Error> ambiguous_flag(const std::string& word, const std::vector<std::string>& meanings);

// Returns `error` with the name of a subcommand or launcher in front of its message. Its suggested fix is kept.
[[nodiscard]] unexpected<Error> fail_in(const std::string& name, Error error);

// Formats one line of help, such as "-r, --redirects N meaning", with a newline. The meaning starts at `column`.
[[nodiscard]] std::string help_line(char letter, std::string_view name, std::string_view placeholder,
                                    std::string_view meaning, std::size_t column);

}  // namespace ddl::plan
