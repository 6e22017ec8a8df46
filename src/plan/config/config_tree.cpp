#include "plan/config/config_tree.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdlib>
#include <limits>
#include <optional>

#include "base/text.hpp"
#include "plan/config/config_builder.hpp"
#include "plan/config/readable_text.hpp"
#include "plan/launchers/python_numbers.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

using Kind = ConfigNode::Kind;

constexpr std::array<std::string_view, 5> kNulls = {"", "~", "null", "Null", "NULL"};
constexpr std::array<std::string_view, 9> kOn = {"yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON"};
constexpr std::array<std::string_view, 9> kOff = {"no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF"};

bool is_one_of(std::string_view text, const auto& words) {
    return std::find(words.begin(), words.end(), text) != words.end();
}

std::string without_underscores(std::string_view text) {
    std::string digits(text);
    std::erase(digits, '_');
    return digits;
}

// [-+]12_000
bool is_whole(std::string_view text) {
    if (!text.empty() && (text.front() == '-' || text.front() == '+')) {
        text.remove_prefix(1);
    }
    const bool digits = std::all_of(text.begin(), text.end(), [](char c) { return is_digit(c) || c == '_'; });
    return !text.empty() && digits && (text == "0" || (text.front() != '0' && text.front() != '_'));
}

// [-+]1.5, 1., .5 and 1.0e+8: a point there must be, and a sign in the exponent.
bool is_decimal(std::string_view text) {
    const bool sign = !text.empty() && (text.front() == '-' || text.front() == '+');
    text.remove_prefix(sign ? 1 : 0);
    const std::size_t exponent = text.find_first_of("eE");
    const std::string_view mantissa = text.substr(0, exponent);
    const std::size_t point = mantissa.find('.');
    if (point == std::string_view::npos || mantissa.size() < 2 || (point == 0 && (sign || !is_digit(mantissa[1])))) {
        return false;
    }
    for (std::size_t i = 0; i < mantissa.size(); ++i) {
        if (i != point && !is_digit(mantissa[i]) && (mantissa[i] != '_' || i == 0)) {
            return false;
        }
    }
    if (exponent == std::string_view::npos) {
        return true;
    }
    const std::string_view power = text.substr(exponent + 1);
    return power.size() > 1 && (power.front() == '-' || power.front() == '+') &&
           std::all_of(power.begin() + 1, power.end(), is_digit);
}

std::string whole_text(std::string_view written) {
    std::string digits = without_underscores(written);
    return digits.starts_with('+') || digits == "-0" ? digits.substr(1) : digits;
}

// 0x1F, 0b101, and 010, which is 8.
std::optional<std::int64_t> number_with_base(std::string_view written) {
    const bool minus = written.starts_with('-');
    const std::string digits = without_underscores(written.substr(minus || written.starts_with('+') ? 1 : 0));
    if (digits.size() < 2 || digits.front() != '0') {
        return std::nullopt;
    }
    const int base = digits[1] == 'x' ? 16 : digits[1] == 'b' ? 2 : 8;
    const char* first = digits.data() + (base == 8 ? 1 : 2);
    const char* last = digits.data() + digits.size();
    std::int64_t value = 0;
    const auto [end, error] = std::from_chars(first, last, value, base);
    if (error != std::errc{} || end != last || *first == '-') {
        return std::nullopt;
    }
    return minus ? -value : value;
}

// .inf, -.Inf, .NAN
std::optional<double> number_without_digits(std::string_view written) {
    const bool sign = written.starts_with('-') || written.starts_with('+');
    const std::string_view name = written.substr(sign ? 1 : 0);
    if (is_one_of(name, std::array<std::string_view, 3>{".inf", ".Inf", ".INF"})) {
        const double infinity = std::numeric_limits<double>::infinity();
        return written.front() == '-' ? -infinity : infinity;
    }
    const bool none = !sign && is_one_of(name, std::array<std::string_view, 3>{".nan", ".NaN", ".NAN"});
    return none ? std::optional(std::numeric_limits<double>::quiet_NaN()) : std::nullopt;
}

// A line of blanks says nothing, but YAML stumbles over its tabs.
std::string with_empty_lines(std::string_view text) {
    std::string lines;
    for (const std::string_view line : split(text, '\n')) {
        lines += line.find_first_not_of(" \t") == std::string_view::npos ? std::string_view() : line;
        lines += '\n';
    }
    lines.pop_back();
    return lines;
}

// What comes in through the module's callbacks.

struct Reading {
    ConfigBuilder builder;
    std::string text;
};

ConfigBuilder& builder(void* context) {
    return static_cast<Reading*>(context)->builder;
}

int take_scalar(void* context, int line, int in_quotes, const char* text, std::size_t size) {
    const std::string_view written(text, size);
    if (builder(context).wants_key()) {
        return builder(context).key(written, line) ? 1 : 0;
    }
    return builder(context).add(in_quotes != 0 ? text_scalar(written) : plain_scalar(written), line) ? 1 : 0;
}

int take_open(void* context, int line, int is_map) {
    return builder(context).open(is_map != 0 ? Kind::kMap : Kind::kList, line) ? 1 : 0;
}

int take_close(void* context) {
    return builder(context).close() ? 1 : 0;
}

void take_failure(void* context, int line, const char* why) {
    builder(context).stop(line, "not YAML: " + std::string(why) + odd_line(static_cast<Reading*>(context)->text));
}

}  // namespace

ConfigNode text_scalar(std::string_view text) {
    ConfigNode node;
    node.kind = Kind::kText;
    node.written = node.text = text;
    return node;
}

ConfigNode plain_scalar(std::string_view written) {
    ConfigNode node;
    node.written = written;
    if (is_one_of(written, kNulls)) {
        node.text = "None";
    } else if (is_one_of(written, kOn) || is_one_of(written, kOff)) {
        node.kind = Kind::kSwitch;
        node.text = is_one_of(written, kOn) ? "True" : "False";
    } else if (is_whole(written)) {
        node.kind = Kind::kWhole;
        node.text = whole_text(written);
    } else if (is_decimal(written)) {
        node.kind = Kind::kDecimal;
        node.text = python_decimal(std::strtod(without_underscores(written).c_str(), nullptr));
    } else if (const std::optional<std::int64_t> value = number_with_base(written)) {
        node.kind = Kind::kWhole;
        node.text = std::to_string(*value);
    } else if (const std::optional<double> special = number_without_digits(written)) {
        node.kind = Kind::kDecimal;
        node.text = python_decimal(*special);
    } else {
        return text_scalar(written);
    }
    return node;
}

std::string file_line(const std::string& file, int line) {
    return file + ":" + std::to_string(line);
}

Result<ConfigNode> read_yaml(const DdlYamlModule& module, std::string_view text, const std::string& file) {
    Reading reading{ConfigBuilder(file), {}};
    if (text.size() > kMaxConfigBytes) {
        reading.builder.stop(0, kTooLong);
        return reading.builder.take();
    }
    reading.text = with_empty_lines(with_plain_line_ends(text));
    const DdlYamlSink sink = {&reading, take_scalar, take_open, take_close, take_failure};
    module.read(reading.text.data(), reading.text.size(), &sink);
    return reading.builder.take();
}

}  // namespace ddl::plan
