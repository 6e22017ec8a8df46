#include "plan/flags/grammar.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <csignal>

#include "base/message.hpp"
#include "base/text.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

std::string short_number(double value) {
    std::array<char, 32> buffer{};
    const auto [end, error] = std::to_chars(buffer.data(), buffer.data() + buffer.size(), value);
    return error == std::errc{} ? std::string(buffer.data(), end) : std::string("?");
}

struct SignalName {
    std::string_view name;
    int number;
};

// Those that a launcher may be asked to act on. Without KILL and STOP, which nobody can handle, CHLD, which is ours,
// and those that report a fault in the launcher itself.
constexpr std::array<SignalName, 14> kSignals = {{{"HUP", SIGHUP},
                                                  {"INT", SIGINT},
                                                  {"QUIT", SIGQUIT},
                                                  {"TERM", SIGTERM},
                                                  {"USR1", SIGUSR1},
                                                  {"USR2", SIGUSR2},
                                                  {"ALRM", SIGALRM},
                                                  {"CONT", SIGCONT},
                                                  {"PIPE", SIGPIPE},
                                                  {"PWR", SIGPWR},
                                                  {"TSTP", SIGTSTP},
                                                  {"URG", SIGURG},
                                                  {"WINCH", SIGWINCH},
                                                  {"XCPU", SIGXCPU}}};

Result<int> parse_signal(std::string_view text) {
    std::string name(text);
    std::transform(name.begin(), name.end(), name.begin(),
                   [](char c) { return c >= 'a' && c <= 'z' ? static_cast<char>(c - 'a' + 'A') : c; });
    if (name.starts_with("SIG")) {
        name.erase(0, 3);
    }
    const std::optional<std::int64_t> number = parse_integer(name);
    std::vector<std::string> names;
    for (const SignalName& known : kSignals) {
        if (known.name == name || (number && *number == known.number)) {
            return known.number;
        }
        names.push_back("SIG" + std::string(known.name));
    }
    if (name == "KILL" || name == "STOP" || name == "CHLD") {
        return fail(quoted(text) + " can't be handled; leave it out");
    }
    const std::optional<std::string> nearest = nearest_name("SIG" + name, names);
    return fail(quoted(text) + " is not a signal that ddlaunch can handle; try " +
                (nearest ? *nearest : join(names, ", ")));
}

// "1h30m": every number has a unit, and larger units come first.
std::optional<double> seconds_from_units(std::string_view text) {
    constexpr std::array<std::pair<std::string_view, double>, 5> kMilliseconds = {
        {{"d", 86'400'000}, {"h", 3'600'000}, {"m", 60'000}, {"s", 1'000}, {"ms", 1}}};
    std::optional<double> total;
    for (const auto& [unit, milliseconds] : kMilliseconds) {
        const std::size_t begin = std::min(text.find_first_of("dhms"), text.size());
        const std::size_t end = std::min(text.find_first_not_of("dhms", begin), text.size());
        const std::optional<double> number = parse_seconds(text.substr(0, begin));
        if (number && text.substr(begin, end - begin) == unit) {
            total = total.value_or(0) + *number * milliseconds / 1'000;
            text.remove_prefix(end);
        }
    }
    return text.empty() ? total : std::nullopt;
}

}  // namespace

Result<int> parse_count(std::string_view text, int least, int most) {
    const std::optional<std::int64_t> value = parse_integer(text);
    if (!value) {
        return fail(quoted(text) + " is not a whole number");
    }
    if (*value < least || *value > most) {
        return fail(quoted(text) + " is not between " + std::to_string(least) + " and " + std::to_string(most));
    }
    return static_cast<int>(*value);
}

Result<NodeRange> parse_node_range(std::string_view text) {
    const std::vector<std::string_view> parts = split(text, ':');
    if (parts.size() > 2) {
        return fail_with_remedy(quoted(text) + " is neither N nor MIN:MAX", "try 2 or 1:4");
    }
    const std::optional<std::int64_t> min = parse_integer(parts.front());
    const std::optional<std::int64_t> max = parse_integer(parts.back());
    if (!min || !max) {
        return fail_with_remedy(quoted(text) + " is neither N nor MIN:MAX", "try 2 or 1:4");
    }
    if (*min < 1 || *max > kMaxNodes) {
        return fail(quoted(text) + " is not between 1 and " + std::to_string(kMaxNodes) + " nodes");
    }
    if (*min > *max) {
        return fail_with_remedy(quoted(text) + " has its minimum above its maximum",
                                "try " + std::to_string(*max) + ":" + std::to_string(*min));
    }
    return NodeRange{static_cast<int>(*min), static_cast<int>(*max)};
}

Result<Duration> parse_duration(std::string_view text, double least, double most) {
    text = trim(text);
    const std::optional<double> plain = parse_seconds(text);
    const std::optional<double> number = plain ? plain : seconds_from_units(text);
    if (!number) {
        return fail_with_remedy(quoted(text) + " is not a duration", "try 90 (seconds), 500ms, 10m, 1h30m or 1d");
    }
    const double value = *number;
    if (value < least || value > most) {
        return fail(quoted(text) + " is not between " + short_number(least) + " and " + short_number(most) +
                    " seconds");
    }
    return std::chrono::duration_cast<Duration>(std::chrono::duration<double>(value));
}

Result<bool> parse_boolean(std::string_view text) {
    const std::string word = lower_case(trim(text));
    for (const char* yes : {"1", "true", "t", "yes", "y", "on"}) {
        if (word == yes) {
            return true;
        }
    }
    for (const char* no : {"0", "false", "f", "no", "n", "off"}) {
        if (word == no) {
            return false;
        }
    }
    return fail(quoted(text) + " is neither yes nor no; try 1 or 0");
}

std::vector<std::string> parse_text_list(std::string_view text) {
    std::vector<std::string> items(1);
    for (std::size_t i = 0; i < text.size(); ++i) {
        const bool comma = text[i] == ',';
        const bool escaped = comma && i + 1 < text.size() && text[i + 1] == ',';
        if (comma && !escaped) {
            items.emplace_back();
            continue;
        }
        items.back() += text[i];
        i += escaped ? 1 : 0;
    }
    std::erase_if(items, [](const std::string& item) { return item.empty(); });
    return items;
}

Result<std::vector<int>> parse_signals(std::string_view text) {
    std::vector<int> numbers;
    for (const std::string_view part : split(text, ',')) {
        const Result<int> number = parse_signal(trim(part));
        if (!number) {
            return unexpected(number.error());
        }
        if (std::find(numbers.begin(), numbers.end(), *number) == numbers.end()) {
            numbers.push_back(*number);
        }
    }
    return numbers;
}

namespace {

// Where the next pair begins: behind a comma, or behind a blank if KEY= follows there.
std::size_t end_of_pair(std::string_view text) {
    for (std::size_t at = text.find_first_of(", \t"); at < text.size(); at = text.find_first_of(", \t", at + 1)) {
        const std::string_view rest = text.substr(at + 1);
        const std::size_t key = rest.find_first_of("=, \t");
        const bool begins_pair = key != std::string_view::npos && key > 0 && rest[key] == '=';
        const bool has_value = text.find('=') < at && trim(text.substr(0, at)).back() != '=';
        if (text[at] == ',' || (begins_pair && has_value)) {
            return at;
        }
    }
    return text.size();
}

}  // namespace

Result<KeyValues> parse_key_values(std::string_view text) {
    KeyValues pairs;
    if (trim(text).empty()) {
        return pairs;
    }
    while (true) {
        const std::size_t end = end_of_pair(text);
        const std::string_view part = text.substr(0, end);
        const std::size_t equals = part.find('=');
        const std::string key(trim(part.substr(0, equals)));
        const std::string value(equals == std::string_view::npos ? "" : trim(part.substr(equals + 1)));
        if (key.empty() || value.empty()) {
            return fail(quoted(part) + " is not KEY=VALUE");
        }
        std::erase_if(pairs, [&key](const auto& pair) { return pair.first == key; });
        pairs.emplace_back(key, value);
        if (end == text.size()) {
            return pairs;
        }
        text.remove_prefix(end + 1);
    }
}

}  // namespace ddl::plan
