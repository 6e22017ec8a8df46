#include "run/workers/cut_json.hpp"

#include <algorithm>

namespace ddl::run {
namespace {

constexpr std::size_t kLongestEscape = 12;  // two halves of a character: "\ud83d\ude00"

class Closer {
public:
    explicit Closer(std::string_view text) : text_(text) {
    }

    std::string run() {
        std::size_t at = 0;
        while (at < text_.size()) {
            at = text_[at] == '"' ? end_of_string(at) : after(at);
        }
        if (at == std::string_view::npos) {  // in a text
            return std::string(text_.substr(0, last_whole_character())) + std::string(kCutMark) + "\"" +
                   std::string(open_.rbegin(), open_.rend());
        }
        return std::string(text_.substr(0, whole_)) + std::string(whole_open_.rbegin(), whole_open_.rend());
    }

private:
    // Of a name, nothing is worth keeping: then the text ends before it.
    std::size_t end_of_string(std::size_t begin) {
        for (std::size_t at = begin + 1; at < text_.size(); ++at) {
            if (text_[at] == '\\') {
                constexpr std::size_t kFirstHalf = 6;
                const std::string_view half = text_.substr(at, 4);
                const bool is_first_half = half.starts_with("\\ud") && half > "\\ud7" && half < "\\udc";
                escape_ = at;
                at += is_first_half ? kFirstHalf + 1 : 1;
            } else if (text_[at] == '"') {
                if (!is_name_) {
                    value_ends(at + 1);
                }
                return at + 1;
            }
        }
        return is_name_ ? text_.size() : std::string_view::npos;
    }

    std::size_t after(std::size_t at) {
        const char c = text_[at];
        if (c == '{' || c == '[') {
            open_ += c == '{' ? '}' : ']';
            value_ends(at + 1);
        } else if ((c == '}' || c == ']') && !open_.empty()) {
            open_.pop_back();
            value_ends(at + 1);
        }
        if (c == '{' || c == ',') {
            is_name_ = !open_.empty() && open_.back() == '}';
        } else if (c != ' ' && c != '\n' && c != '\t' && c != '\r') {
            is_name_ = false;
        }
        return at + 1;
    }

    void value_ends(std::size_t at) {
        whole_ = at;
        whole_open_ = open_;
    }

    [[nodiscard]] std::size_t last_whole_character() const {
        constexpr unsigned kKind = 0xC0;
        if (text_.size() - escape_ < kLongestEscape && escape_ > 0) {
            return escape_;
        }
        std::size_t end = text_.size();
        while (end > 0 && (static_cast<unsigned char>(text_[end - 1]) & kKind) == 0x80) {
            --end;
        }
        const bool has_begun = end > 0 && (static_cast<unsigned char>(text_[end - 1]) & kKind) == kKind;
        return has_begun ? end - 1 : end;
    }

    std::string_view text_;
    std::string open_;  // what closes all that is open, the innermost last
    std::size_t whole_ = 0;
    std::string whole_open_;  // at that place
    std::size_t escape_ = 0;  // the last one
    bool is_name_ = false;
};

}  // namespace

std::string close_cut_json(std::string_view text) {
    return Closer(text).run();
}

}  // namespace ddl::run
