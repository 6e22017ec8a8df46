// What a setting's value becomes for the workers.
#include <algorithm>
#include <cctype>
#include <optional>

#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/launchers/accelerate_settings.hpp"
#include "plan/launchers/python_numbers.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

using enum AccelerateKind;

bool is_choice(const AccelerateSetting& setting, std::string_view text) {
    const std::vector<std::string_view> choices = split(setting.value, '|');
    return std::any_of(choices.begin(), choices.end(),
                       [&text](std::string_view choice) { return lower_case(choice) == lower_case(text); });
}

std::string choices(const AccelerateSetting& setting) {
    const std::vector<std::string_view> names = split(setting.value, '|');
    return join({names.begin(), names.end()}, ", ");
}

std::string expected(const AccelerateSetting& setting) {
    switch (setting.kind) {
        case kSwitch:
        case kBoolean:
        case kBit:
        case kTruth:
            return "true or false";
        case kThreeBits:
            return "three values, each true or false";
        case kWhole:
            return "a whole number";
        case kProcesses:
            return "a whole number, auto, gpu or cpu";
        case kAutoWhole:
            return "a whole number or auto";
        case kDecimal:
            return "a number";
        case kAutoDecimal:
            return "a number or auto";
        case kChoice:
            return "one of " + choices(setting);
        case kText:
            return "a text";
        case kList:
            return "a list";
    }
    return {};
}

Result<std::string> refuse(const std::string& expected, std::string_view what) {
    return fail("expected " + expected + ", not " + quoted(what) + unexpected_character(what));
}

Result<std::string> refuse(const AccelerateSetting& setting, std::string_view what) {
    return refuse(expected(setting), what);
}

Result<std::string> typed_bits(const AccelerateSetting& setting, const std::string& typed) {
    std::vector<std::string> bits;
    for (const std::string_view part : split(typed, ',')) {
        const Result<bool> on = parse_boolean(part);
        if (!on) {
            return refuse(setting, typed);
        }
        bits.emplace_back(*on ? "1" : "0");
    }
    const std::size_t wanted = setting.kind == kThreeBits ? 3 : 1;
    return bits.size() == wanted ? Result<std::string>(join(bits, ",")) : refuse(setting, typed);
}

// "(true, false, false)", as old releases wrote a tuple.
Result<std::string> written_bits(const AccelerateSetting& setting, const ConfigNode& node) {
    std::string_view text = trim(node.written);
    for (const std::string_view around : {"()", "[]"}) {
        if (text.size() > 1 && text.front() == around.front() && text.back() == around.back()) {
            text = text.substr(1, text.size() - 2);
        }
    }
    std::vector<std::string> bits;
    for (const std::string_view part : split(text, ',')) {
        const Result<bool> on = parse_boolean(part);
        if (!on) {
            return refuse(setting, node.written);
        }
        bits.emplace_back(*on ? "True" : "False");
    }
    return bits.size() == 3 ? Result<std::string>(join(bits, ",")) : refuse(setting, node.written);
}

// Lists of texts are what the tool's own would have as one text with commas.
Result<std::string> joined(const AccelerateSetting& setting, const ConfigNode& node) {
    std::vector<std::string> parts;
    for (const ConfigNode& item : node.items) {
        const bool fits = setting.kind == kThreeBits ? item.kind == ConfigNode::Kind::kSwitch : item.items.empty();
        if (!fits) {
            return refuse(setting, "a list");
        }
        parts.push_back(item.text);
    }
    return setting.kind == kThreeBits && parts.size() != 3 ? refuse(setting, "a list") : join(parts, ",");
}

// As workers understand them: those of DeepSpeed take every word but true for false.
std::string truth(const AccelerateSetting& setting, const std::string& text) {
    const bool word = lower_case(text) == "true" || lower_case(text) == "false";
    return word || setting.part != AcceleratePart::kDeepspeed ? text : *parse_boolean(text) ? "true" : "false";
}

// 2, 2.0, 1e8, "2"
std::optional<std::int64_t> whole_number(const ConfigNode& node) {
    if (const std::optional<std::int64_t> whole = python_int(node.text)) {
        return whole;
    }
    const double number = python_float(node.text).value_or(0.5);
    constexpr double kLargest = 1e15;  // below it every whole number is exact
    const std::int64_t whole = number > -kLargest && number < kLargest ? static_cast<std::int64_t>(number) : 0;
    return static_cast<double>(whole) == number ? std::optional(whole) : std::nullopt;
}

// 010 is 8 to YAML and 10 to most people: what these would take it for.
std::optional<std::int64_t> other_meaning(const ConfigNode& node) {
    const std::optional<std::int64_t> decimal = python_int(node.written);
    return node.kind == ConfigNode::Kind::kWhole && decimal != python_int(node.text) ? decimal : std::nullopt;
}

Result<std::string> written_number(const AccelerateSetting& setting, const ConfigNode& node) {
    const std::string word = lower_case(trim(node.text));
    const bool whole = setting.kind == kWhole || setting.kind == kAutoWhole || setting.kind == kProcesses;
    const bool automatic = setting.kind != kWhole && setting.kind != kDecimal && word == "auto";
    if (automatic || (setting.kind == kProcesses && (word == "gpu" || word == "cpu"))) {
        return word;
    }
    if (const std::optional<std::int64_t> other = other_meaning(node); whole && other) {
        return fail(quoted(node.written) + " is " + node.text + " in YAML, because of its leading 0; write " +
                    node.text + " or " + std::to_string(*other));
    }
    if (whole) {
        const std::optional<std::int64_t> number = whole_number(node);
        return number ? std::to_string(*number) : refuse(setting, node.written);
    }
    return python_float(node.text) ? node.text : refuse(setting, node.written);
}

}  // namespace

std::string with_letters(std::string text, AccelerateCase letters) {
    std::transform(text.begin(), text.end(), text.begin(), [letters](unsigned char c) {
        return static_cast<char>(letters == AccelerateCase::kLower   ? std::tolower(c)
                                 : letters == AccelerateCase::kUpper ? std::toupper(c)
                                                                     : c);
    });
    return text;
}

Result<std::string> accelerate_typed(const AccelerateSetting& setting, const std::string& typed) {
    switch (setting.kind) {
        case kSwitch:
            return "True";
        case kBoolean:
        case kTruth: {
            const Result<bool> on = parse_boolean(typed);
            return !on                      ? refuse(setting, typed)
                   : setting.kind == kTruth ? truth(setting, typed)
                   : *on                    ? "True"
                                            : "False";
        }
        case kBit:
        case kThreeBits:
            return typed_bits(setting, typed);
        case kWhole:
        case kAutoWhole:
        case kProcesses: {
            const std::optional<std::int64_t> number = python_int(typed);
            return number ? std::to_string(*number) : refuse("a whole number", typed);
        }
        case kDecimal:
        case kAutoDecimal: {
            const std::optional<double> number = python_float(typed);
            return number ? python_decimal(*number) : refuse("a number", typed);
        }
        case kChoice:
            return is_choice(setting, typed) ? with_letters(typed, setting.letters) : refuse(setting, typed);
        case kText:
        case kList:
            break;
    }
    return typed;
}

Result<std::string> accelerate_written(const AccelerateSetting& setting, const ConfigNode& node) {
    if (node.kind == ConfigNode::Kind::kMap) {
        return refuse(setting, "a section");
    }
    if (node.kind == ConfigNode::Kind::kList) {
        const bool fits = setting.kind == kText || setting.kind == kList || setting.kind == kThreeBits;
        return fits ? joined(setting, node) : refuse(setting, "a list");
    }
    switch (setting.kind) {
        case kSwitch:
        case kBoolean:
        case kBit:
        case kTruth: {
            const Result<bool> on = parse_boolean(node.written);
            const bool ours = setting.kind == kSwitch && setting.part == AcceleratePart::kTop;
            return !on ? refuse(setting, node.written) : ours ? *on ? "True" : "False" : truth(setting, node.text);
        }
        case kWhole:
        case kDecimal:
        case kAutoWhole:
        case kAutoDecimal:
        case kProcesses:
            return written_number(setting, node);
        case kChoice: {
            const std::optional<std::int64_t> number = whole_number(node);
            const std::string text = number ? std::to_string(*number) : std::string(trim(node.written));
            return is_choice(setting, text) ? with_letters(text, setting.letters) : refuse(setting, node.written);
        }
        case kThreeBits:
            return written_bits(setting, node);
        case kList:
            return refuse(setting, node.written);
        case kText:
            break;
    }
    return node.text;
}

}  // namespace ddl::plan
