#include "base/node_list.hpp"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "base/text.hpp"

namespace ddl {

namespace {

constexpr std::size_t kLongestNumber = 18;  // digits: fits into 64 bits
constexpr std::size_t kLongestText = 1U << 20U;

using Names = std::vector<std::string>;

bool is_number(std::string_view text) {
    return !text.empty() && text.size() <= kLongestNumber &&
           std::all_of(text.begin(), text.end(), [](char c) { return c >= '0' && c <= '9'; });
}

unexpected<Error> too_many(std::size_t most) {
    return fail("more than " + std::to_string(most) + " nodes");
}

std::string padded(std::int64_t number, std::size_t width) {
    const std::string digits = std::to_string(number);
    return digits.size() < width ? std::string(width - digits.size(), '0') + digits : digits;
}

// "001-003,7" -> 001 002 003 7
Result<Names> expand_numbers(std::string_view text, std::size_t most) {
    Names numbers;
    for (const std::string_view range : split(text, ',')) {
        const std::size_t dash = range.find('-');
        const std::string_view first = range.substr(0, dash);
        const std::string_view last = dash == std::string_view::npos ? first : range.substr(dash + 1);
        if (!is_number(first) || !is_number(last)) {
            return fail("\"" + std::string(range.substr(0, 60)) + "\" in brackets is neither a number nor a range");
        }
        const std::int64_t begin = *parse_integer(first);
        const std::int64_t end = *parse_integer(last);
        if (end < begin) {
            return fail("the range " + std::string(range) + " is the wrong way round");
        }
        if (static_cast<std::uint64_t>(end - begin) >= most - std::min(most, numbers.size())) {
            return too_many(most);
        }
        for (std::int64_t number = begin; number <= end; ++number) {
            numbers.push_back(padded(number, first.size()));
        }
    }
    return numbers;
}

// Every name so far with every ending.
Result<Names> product(const Names& names, const Names& endings, std::size_t most) {
    if (names.size() > most / endings.size()) {
        return too_many(most);
    }
    Names all;
    all.reserve(names.size() * endings.size());
    for (const std::string& name : names) {
        for (const std::string& ending : endings) {
            all.push_back(name + ending);
        }
    }
    return all;
}

// One entry, without commas outside brackets: "rack[1-2]n[01-16]".
Result<Names> expand_entry(std::string_view entry, std::size_t most) {
    Names names = {""};
    while (!entry.empty()) {
        const std::size_t open = std::min(entry.find('['), entry.size());
        for (std::string& name : names) {
            name += entry.substr(0, open);
        }
        if (open == entry.size()) {
            break;
        }
        const std::size_t close = entry.find(']', open);
        const Result<Names> numbers = expand_numbers(entry.substr(open + 1, close - open - 1), most);
        if (!numbers) {
            return numbers;
        }
        Result<Names> longer = product(names, *numbers, most);
        if (!longer) {
            return longer;
        }
        names = std::move(*longer);
        entry.remove_prefix(close + 1);
    }
    return names;
}

// The first comma outside brackets, or the end; an error where brackets don't match.
Result<std::size_t> entry_length(std::string_view text) {
    bool inside = false;
    for (std::size_t i = 0; i < text.size(); ++i) {
        const char c = text[i];
        if (c == (inside ? '[' : ']')) {
            return fail("its brackets don't match");
        }
        if (static_cast<unsigned char>(c) <= 0x20 || c == 0x7F) {
            return fail("it contains a space or a control character");
        }
        if (c == ',' && !inside) {
            return i;
        }
        inside = c == '[' || (inside && c != ']');
    }
    return inside ? Result<std::size_t>(fail("its brackets don't match")) : text.size();
}

}  // namespace

Result<std::vector<std::string>> expand_node_list(std::string_view text, std::size_t most) {
    if (text.size() > kLongestText) {
        return fail("longer than " + std::to_string(kLongestText) + " characters");
    }
    Names names;
    while (true) {
        const Result<std::size_t> length = entry_length(text);
        if (!length) {
            return unexpected(length.error());
        }
        if (*length == 0) {
            return fail("a name in it is empty");
        }
        const Result<Names> more = expand_entry(text.substr(0, *length), most);
        if (!more) {
            return more;
        }
        if (more->size() > most - names.size()) {
            return too_many(most);
        }
        names.insert(names.end(), more->begin(), more->end());
        if (*length == text.size()) {
            return names;
        }
        text.remove_prefix(*length + 1);
    }
}

}  // namespace ddl
