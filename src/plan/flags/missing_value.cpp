#include "plan/flags/missing_value.hpp"

#include <algorithm>
#include <array>

#include "base/concat.hpp"
#include "base/message.hpp"
#include "plan/program/python_call.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kAddValue = "add one, or check for an empty shell variable";

std::string needs_value(const std::string& flag, std::string_view placeholder) {
    return concat({flag, ": needs a value (", placeholder == "SPEC" ? "e.g. 3 for all output" : placeholder, ")"});
}

bool takes_number(std::string_view placeholder) {
    constexpr std::array<std::string_view, 6> kNumbers = {"N", "X", "PORT", "SECONDS", "DURATION", "SPEC"};
    const std::string_view first = placeholder.substr(0, placeholder.find_first_of("|[,"));
    return std::ranges::count(kNumbers, first) > 0 || placeholder == "[ADDRESS:]PORT";
}

bool may_name_program(const std::string& word) {
    return word.ends_with(".py") || word.ends_with(".sh") || word.find('/') != std::string::npos || word == "-m";
}

bool is_the_program(std::string_view placeholder, const std::string& value, std::span<const std::string> later) {
    if (takes_number(placeholder) || placeholder.starts_with("HOST") || placeholder.find('|') != std::string::npos) {
        return value.ends_with(".py") || value.starts_with("./") || is_python_name(value);
    }
    // A job or its folder may be named after the script, as in `--log-dir logs/train.py train.py`.
    const auto is_namesake = [&value](const std::string& word) {
        return word.ends_with(".py") && value.ends_with(word.substr(word.rfind('/') + 1));
    };
    return value.ends_with(".py") && placeholder != "COMMAND" && std::ranges::none_of(later, is_namesake);
}

// Whether `value` has to be looked up on disk to know if it is a compiled program. A file or a command may rightly be
// executable. An absolute path is not looked up, since it may lead to a file server that hangs.
bool may_be_misplaced_executable(std::string_view placeholder, const std::string& value) {
    return (placeholder == "DIR" || placeholder == "ID" || placeholder == "NAME") && !value.starts_with('/') &&
           value.find('/') != std::string::npos;
}

}  // namespace

bool takes_free_text(std::string_view placeholder) {
    constexpr std::array<std::string_view, 9> kFree = {"COMMAND", "FILE",     "DIR",        "PATH", "TEXT",
                                                       "NAME",    "TEXT,...", "NAME=VALUE", "ID"};
    return std::ranges::count(kFree, placeholder) > 0;
}

unexpected<Error> value_is_missing(const std::string& flag, std::string_view placeholder, const std::string& next) {
    const std::string what = needs_value(flag, placeholder);
    if (next.empty() || !takes_free_text(placeholder)) {
        return fail_with_remedy(what, std::string(kAddValue));
    }
    return fail_with_remedy(what, concat({"check for an empty shell variable, or write ", flag, "=",
                                          next.starts_with("--") ? placeholder : next, " if it starts with a dash"}));
}

std::optional<SuspectValue> suspect_value(const std::string& flag, std::string_view placeholder,
                                          const std::string& value, std::span<const std::string> later,
                                          ExecutableTest is_executable) {
    if (placeholder == "NAME=VALUE" && value.find('=') != std::string::npos) {
        return std::nullopt;
    }
    const bool is_program =
        is_the_program(placeholder, value, later) ||
        (is_executable != nullptr && may_be_misplaced_executable(placeholder, value) && is_executable(value));
    const bool is_only_script = (value.ends_with(".py") && std::ranges::none_of(later, may_name_program) &&
                                 std::ranges::count(later, "--no-python") == 0) ||
                                (value.ends_with(".sh") && later.empty());
    const bool is_no_number = takes_number(placeholder) && value != "none" &&
                              value.find_first_of("0123456789") == std::string::npos &&
                              concat({"|", placeholder, "|"}).find("|" + value + "|") == std::string::npos;
    if (!is_program && !is_only_script && !is_no_number) {
        return std::nullopt;
    }
    const std::string what = needs_value(flag, placeholder) + ", but got " + quoted(value);
    return SuspectValue{fail_with_remedy(what, std::string(kAddValue)).error(), is_program};
}

}  // namespace ddl::plan
