// The words of a command line, flag by flag: what is a flag, where its value is, where the program begins.
//
// Reads ddlaunch's own line (cli/arguments), other launchers' (plan/launchers/foreign_line) and that of `ddlaunch ray`
// (cli/ray_words); each of those only says what a name means. Pure.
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
    std::string text;                     // "--nnodes=2"
    std::string name;                     // "--nnodes"
    std::optional<std::string> attached;  // "2"

    [[nodiscard]] bool is_long() const {
        return name.starts_with("--");
    }
};

class FlagWords {
public:
    enum class Syntax : std::uint8_t {
        kArgparse,  // a number below zero is no flag, nor is a text with a blank before any =; a flag is never a value
        kPlain,     // every word with a dash in front is a flag, unless a value is due
    };

    // `words` must outlive it.
    explicit FlagWords(std::span<const std::string> words, Syntax syntax = Syntax::kArgparse)
        : rest_(words), syntax_(syntax) {
    }

    // Calls `take` for each flag, until it fails. Flags end at the first word that is none, or after `--`.
    // If an earlier flag seems to have lost its value, the error names that flag.
    [[nodiscard]] Result<void> read(const std::function<Result<void>(FlagWord)>& take);

    // For `take`: the attached value, else the next word. `placeholder` is what the help calls it; a switch has none,
    // and the value "1". Errors begin with `flag.name`.
    [[nodiscard]] Result<std::string> value_of(const FlagWord& flag, std::string_view placeholder);

    // The error of the first flag that seems to have taken another word for its value. Report it only if the line
    // fails.
    [[nodiscard]] std::optional<Error> lost_value() const {
        return suspect_ && (suspect_->is_program || rest_.empty()) ? std::optional(suspect_->error) : std::nullopt;
    }

    [[nodiscard]] std::vector<std::string> rest() const {
        return {rest_.begin(), rest_.end()};
    }
    // Whether rest() has the line's first `--` directly behind the program. argparse drops that one, and no later one.
    [[nodiscard]] bool has_separator_behind_program() const {
        return !ended_by_separator_ && rest_.size() > 1 && rest_[1] == "--";
    }
    [[nodiscard]] std::vector<std::string> rest_without_separator() const;

private:
    [[nodiscard]] bool at_flag() const;
    [[nodiscard]] const std::string& next();

    std::span<const std::string> rest_;
    Syntax syntax_;
    bool ended_by_separator_ = false;
    std::optional<SuspectValue> suspect_;
};

// `nearest` and `meanings` have their dashes in front.
[[nodiscard]] unexpected<Error> no_such_flag(const std::string& word, const std::optional<std::string>& nearest,
                                             const std::string& help = "--help");
[[nodiscard]] unexpected<Error> ambiguous_flag(const std::string& word, const std::vector<std::string>& meanings);

// Puts the name of a subcommand or a launcher in front of an error, which keeps its remedy.
[[nodiscard]] unexpected<Error> fail_in(const std::string& name, Error error);

// "  -r, --redirects N    meaning\n", with the meaning from `column` on.
[[nodiscard]] std::string help_line(char letter, std::string_view name, std::string_view placeholder,
                                    std::string_view meaning, std::size_t column);

}  // namespace ddl::plan
