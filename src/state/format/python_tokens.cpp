#include "state/format/python_tokens.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>
#include <vector>

namespace ddl::state {
namespace {

// Python itself allows fewer levels of f-strings within f-strings. The limit bounds the recursion.
constexpr int kMaxNesting = 200;
// An operator comes before those that it starts with. Any other character is a token by itself.
constexpr auto kLongOperators =
    std::to_array<std::string_view>({"**=", "//=", ">>=", "<<=", "...", "**", "//", ">>", "<<", "<=", ">=", "==",
                                     "!=",  "->",  ":=",  "+=",  "-=",  "*=", "/=", "%=", "@=", "&=", "|=", "^="});
constexpr std::string_view kDigits = "0123456789_";

bool is_in_name(char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || kDigits.contains(c) || (c & 0x80) != 0;
}

// Python reads "\r\n" and "\r" as "\n", also within strings.
std::string with_unix_line_ends(std::string_view source) {
    std::string text;
    char previous = 0;
    for (const char c : source) {
        if (c != '\n' || previous != '\r') {
            text += c == '\r' ? '\n' : c;
        }
        previous = c;
    }
    return text;
}

// Whether one of the first two lines may declare an encoding other than UTF-8 (PEP 263). In such an encoding, any byte
// could stand for a quote or a line break.
bool may_declare_encoding(std::string_view text) {
    std::string_view head = text.substr(0, text.find('\n', text.find('\n') + 1));
    for (std::size_t at = 0; (at = head.find("coding")) != std::string_view::npos;) {
        head.remove_prefix(at + std::string_view("coding").size());
        if (head.starts_with(':') || head.starts_with('=')) {
            const std::string_view name = head.substr(std::min(head.find_first_not_of(" \t", 1), head.size()), 5);
            if (name != "utf-8" && name != "UTF-8" && !name.starts_with("utf8")) {
                return true;
            }
        }
    }
    return false;
}

// The methods that return bool return false if the source cannot be split with certainty.
class Lexer {
public:
    explicit Lexer(std::string_view text) : rest_(text) {
    }

    std::optional<std::string> tokens() && {
        while (!rest_.empty()) {
            const std::string_view indentation = take_any_of(" \t\f");
            skip_comment();
            if (rest_.empty() || take("\n")) {
                continue;
            }
            // A form feed resets the column.
            if (rest_.starts_with('\\') || !add_blocks(indentation.substr(indentation.rfind('\f') + 1)) ||
                !add_logical_line()) {
                return std::nullopt;
            }
        }
        return std::move(tokens_);
    }

private:
    struct StringKind {
        std::string_view quote;
        bool is_raw = false;
        bool has_fields = false;
    };

    std::string_view take_bytes(std::size_t count) {
        const std::string_view taken = rest_.substr(0, count);
        rest_.remove_prefix(taken.size());
        return taken;
    }

    bool take(std::string_view text) {
        return rest_.starts_with(text) && !take_bytes(text.size()).empty();
    }

    std::string_view take_any_of(std::string_view characters) {
        return take_bytes(rest_.find_first_not_of(characters));
    }

    std::string_view take_name() {
        return take_bytes(static_cast<std::size_t>(std::ranges::find_if_not(rest_, is_in_name) - rest_.begin()));
    }

    [[nodiscard]] bool is_at(std::string_view characters, std::size_t offset = 0) const {
        return offset < rest_.size() && characters.contains(rest_[offset]);
    }

    void skip_comment() {
        take_bytes(rest_.starts_with('#') ? rest_.find('\n') : 0);
    }

    // Adds a mark for the block that a line with this indentation opens, or for each block that it closes.
    bool add_blocks(std::string_view indentation) {
        if (indentation.size() > blocks_.back().size() && indentation.starts_with(blocks_.back())) {
            blocks_.push_back(indentation);
            tokens_ += '>';
        }
        while (indentation.size() < blocks_.back().size()) {
            blocks_.pop_back();
            tokens_ += '<';
        }
        return indentation == blocks_.back();
    }

    bool add_logical_line() {
        std::ptrdiff_t brackets = 0;
        for (;;) {
            take_any_of(" \t\f");
            skip_comment();
            if (rest_.empty() || (brackets == 0 && take("\n"))) {
                tokens_ += '\n';
                return brackets == 0;
            }
            if (take("\n") || (rest_ != "\\\n" && take("\\\n"))) {
                continue;
            }
            brackets += bracket_change();
            const std::string_view start = rest_;
            if (brackets < 0 || !skip_token(0)) {
                return false;
            }
            // Each token follows its size, so that no token can be mistaken for several, or for a mark.
            const std::size_t size = start.size() - rest_.size();
            tokens_.append(std::to_string(size)).append(":").append(start.substr(0, size));
        }
    }

    [[nodiscard]] int bracket_change() const {
        return static_cast<int>(is_at("([{")) - static_cast<int>(is_at(")]}"));
    }

    bool skip_token(int nesting) {
        if (is_at("0123456789", is_at(".") ? 1 : 0)) {
            skip_number();
            return true;
        }
        const std::string_view name = take_name();
        if (is_at("'\"") && is_string_prefix(name)) {
            return skip_string(name, nesting);
        }
        if (!name.empty()) {
            return true;
        }
        const auto* const found =
            std::ranges::find_if(kLongOperators, [this](std::string_view one) { return rest_.starts_with(one); });
        return take_bytes(found != kLongOperators.end() ? found->size() : 1) != "\\" || nesting > 0;
    }

    void skip_number() {
        if (is_at("0") && is_at("xX", 1)) {
            take_name();
            return;
        }
        take_any_of(kDigits);
        take(".");
        take_any_of(kDigits);
        take_bytes(is_at("eE") && is_at("+-", 1) ? 2 : 0);
        take_name();
    }

    // A keyword may stand directly before a string, as in `if"{"in text:`. No keyword has only these letters.
    static bool is_string_prefix(std::string_view name) {
        return name.find_first_not_of("bBfFrRtTuU") == std::string_view::npos;
    }

    bool skip_string(std::string_view prefix, int nesting) {
        const bool is_triple = rest_.starts_with("'''") || rest_.starts_with(R"(""")");
        const StringKind kind{.quote = take_bytes(is_triple ? 3 : 1),
                              .is_raw = prefix.find_first_of("rR") != std::string_view::npos,
                              .has_fields = prefix.find_first_of("fFtT") != std::string_view::npos};
        while (!take(kind.quote)) {
            if (!take("{{") && !skip_piece_of_string(kind, nesting)) {
                return false;
            }
        }
        return true;
    }

    // Skips one character, escape sequence or field.
    bool skip_piece_of_string(const StringKind& kind, int nesting) {
        if (rest_.empty() || rest_.starts_with(kind.quote) || (is_at("\n") && kind.quote.size() == 1)) {
            return false;
        }
        if (kind.has_fields && take("{")) {
            return nesting < kMaxNesting && skip_field(kind, nesting + 1);
        }
        if (kind.has_fields && !kind.is_raw && take("\\N{")) {
            take_bytes(rest_.find_first_of("}'\"\n"));
            return take("}");
        }
        // A backslash does not escape a brace.
        take_bytes(is_at("\\") && !is_at("{}", 1) ? 2 : 1);
        return true;
    }

    // Skips a field of an f-string after its "{". The expression may hold comments, and strings with any quotes.
    bool skip_field(const StringKind& kind, int nesting) {
        skip_comment();
        for (std::ptrdiff_t brackets = 0; brackets > 0 || !is_at(":}"); skip_comment()) {
            brackets += bracket_change();
            if (rest_.empty() || brackets < 0 || !skip_token(nesting)) {
                return false;
            }
        }
        // The format specification is text, which may have fields of its own.
        while (!take("}")) {
            if (!skip_piece_of_string(kind, nesting)) {
                return false;
            }
        }
        return true;
    }

    std::string_view rest_;
    std::vector<std::string_view> blocks_{""};  // The indentation of each open block.
    std::string tokens_;
};

}  // namespace

std::string python_tokens(std::string_view source) {
    constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
    const std::string text =
        with_unix_line_ends(source.substr(source.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0));
    std::optional<std::string> tokens;
    if (!text.contains('\0') && !may_declare_encoding(text)) {
        tokens = Lexer(text).tokens();
    }
    // No list of tokens starts with "!".
    return tokens ? *std::move(tokens) : "!" + std::string(source);
}

}  // namespace ddl::state
