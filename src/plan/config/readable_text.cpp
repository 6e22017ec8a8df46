#include "plan/config/readable_text.hpp"

#include <algorithm>
#include <optional>

#include "base/unicode.hpp"
#include "plan/pasted_text.hpp"

namespace ddl::plan {

std::string with_plain_line_ends(std::string_view text) {
    std::string lines;
    lines.reserve(text.size());
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text[i] != '\r') {
            lines += text[i];
        } else if (i + 1 == text.size() || text[i + 1] != '\n') {
            lines += '\n';
        }
    }
    return lines;
}

std::string odd_line(std::string_view text) {
    int line = 1;
    int column = 1;
    bool indentation = true;
    char32_t before = '\n';
    while (!text.empty()) {
        const Character first = first_character(text);
        if (first.value == '#' && (before == ' ' || before == '\n')) {
            text.remove_prefix(std::min(text.find('\n'), text.size()));
            continue;
        }
        const std::optional<OddCharacter> odd = odd_at(text, 0);
        const bool misread = odd && std::string_view("\"': -").find(odd->meant) != std::string_view::npos;
        const std::string what = indentation && first.value == '\t'       ? "a tab"
                                 : indentation && text.starts_with("```") ? "a Markdown code fence"
                                 : misread                                ? odd->name
                                                                          : "";
        if (!what.empty()) {
            return "; line " + std::to_string(line) + " has " + what + " in column " + std::to_string(column);
        }
        const bool line_end = first.value == '\n';
        indentation = line_end || (indentation && first.value == ' ');
        column = line_end ? 1 : column + 1;
        line += line_end ? 1 : 0;
        before = first.value;
        text.remove_prefix(first.size);
    }
    return {};
}

}  // namespace ddl::plan
