#include "plan/shell_words.hpp"

#include <algorithm>
#include <iterator>

#include "base/text.hpp"

namespace ddl::plan {

std::string shell_word(const std::string& word) {
    const bool plain = !word.empty() && word.find_first_not_of(
                                            "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                            "0123456789_-+=:,./@%") == std::string::npos;
    if (plain) {
        return word;
    }
    std::string text = "'";
    for (const char c : word) {
        text += c == '\'' ? std::string("'\\''") : std::string(1, c);
    }
    return text + "'";
}

std::string command_line(const std::vector<std::string>& arguments) {
    std::vector<std::string> words;
    std::transform(arguments.begin(), arguments.end(), std::back_inserter(words), shell_word);
    return join(words, " ");
}

Result<std::vector<std::string>> shell_split(std::string_view text) {
    std::vector<std::string> words;
    bool in_word = false;
    char quote = '\0';
    for (std::size_t i = 0; i < text.size(); ++i) {
        const char c = text[i];
        if (quote == '\0' && (c == ' ' || c == '\t' || c == '\n')) {
            in_word = false;
            continue;
        }
        if (!in_word) {
            words.emplace_back();
            in_word = true;
        }
        const bool escapes = c == '\\' && i + 1 < text.size() &&
                             (quote == '\0' || (quote == '"' && text.find_first_of("$`\"\\", i + 1) == i + 1));
        if (c == quote) {
            quote = '\0';
        } else if (quote == '\0' && (c == '\'' || c == '"')) {
            quote = c;
        } else if (escapes) {
            words.back() += text[++i];
        } else {
            words.back() += c;
        }
    }
    return quote == '\0' ? Result<std::vector<std::string>>(std::move(words))
                         : fail(std::string("a quote (") + quote + ") is not closed");
}

}  // namespace ddl::plan
