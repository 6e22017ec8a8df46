#include "plan/flags/flag_words.hpp"

#include <cctype>
#include <utility>

#include "base/message.hpp"
#include "base/text.hpp"
#include "plan/pasted_text.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

Result<void> FlagWords::read(const std::function<Result<void>(FlagWord)>& take) {
    // at_flag() rejects a word that contains a space, such as "-Hmy hosts". No value is expected here, so any word that
    // begins with a dash and a letter counts as a flag anyway.
    const auto at_letter = [this] {
        return !rest_.empty() && rest_.front().starts_with('-') &&
               std::isalpha(static_cast<unsigned char>(rest_.front()[1])) != 0;
    };
    while (at_flag() || at_letter()) {
        const std::string& word = next();
        if (word == "--") {
            ended_by_separator_ = true;
            break;
        }
        const std::size_t equals = word.find('=');
        const auto attached = equals == std::string::npos ? std::nullopt : std::optional(word.substr(equals + 1));
        if (Result<void> taken = take({word, word.substr(0, equals), attached}); !taken) {
            return unexpected(suspect_ ? suspect_->error : taken.error());
        }
    }
    return {};
}

Result<std::string> FlagWords::value_of(const FlagWord& flag, std::string_view placeholder) {
    if (placeholder.empty() && flag.attached) {
        return fail(flag.name + ": takes no value, but " + quoted(*flag.attached) + " was given");
    }
    if (placeholder.empty() || flag.attached) {
        return flag.attached.value_or("1");
    }
    if (rest_.empty() || (syntax_ != Syntax::kPlain && at_flag())) {
        return value_is_missing(flag.name, placeholder, rest_.empty() ? "" : rest_.front());
    }
    if (!suspect_) {
        suspect_ = suspect_value(flag.name, placeholder, rest_.front(), rest_.subspan(1), is_executable_);
    }
    return next();
}

std::vector<std::string> FlagWords::rest_without_separator() const {
    std::vector<std::string> words = rest();
    if (has_separator_behind_program()) {
        words.erase(words.begin() + 1);
    }
    return words;
}

bool FlagWords::at_flag() const {
    if (rest_.empty() || !rest_.front().starts_with('-')) {
        return false;
    }
    const std::string_view word = rest_.front();
    return syntax_ == Syntax::kPlain ||
           (word.size() > 1 && !parse_seconds(word.substr(1)) && word.find(' ') >= word.find('='));
}

const std::string& FlagWords::next() {
    return std::exchange(rest_, rest_.subspan(1)).front();
}

unexpected<Error> no_such_flag(const std::string& word, const std::optional<std::string>& nearest,
                               const std::string& help) {
    if (const std::string pasted = why_pasted(word); !pasted.empty()) {
        return fail(quoted(word) + " " + pasted);
    }
    return fail_with_remedy(word + ": no such flag", nearest ? "did you mean " + *nearest + "?" : "see " + help);
}

unexpected<Error> ambiguous_flag(const std::string& word, const std::vector<std::string>& meanings) {
    return fail_with_remedy(word + ": can mean " + join(meanings, " or "), "use the full name");
}

unexpected<Error> fail_in(const std::string& name, Error error) {
    error.message.insert(0, name + ": ");
    return unexpected(std::move(error));
}

std::string help_line(char letter, std::string_view name, std::string_view placeholder, std::string_view meaning,
                      std::size_t column) {
    std::string line = letter == '\0' ? "      --" : std::string("  -") + letter + ", --";
    line.append(name).append(placeholder.empty() ? "" : " ").append(placeholder);
    line.append(line.size() + 2 <= column ? column - line.size() : 2, ' ');
    return line.append(meaning) + "\n";
}

}  // namespace ddl::plan
