// What must not be shown when a variable or a flag is printed for people.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace ddl::plan {

// The value, or "***" where the name says that it is a secret or a password stands in it.
[[nodiscard]] std::string without_secret(std::string_view name, std::string_view value);
// The same for a program's arguments: --name=value, --name value and name=value.
[[nodiscard]] std::vector<std::string> without_secrets(std::vector<std::string> arguments);

// Returns the values that without_secrets() hides among these arguments and NAME=value pairs, the longest first.
[[nodiscard]] std::vector<std::string> secrets_among(const std::vector<std::string>& arguments);
// Hides the known `secrets` in a line of free text, such as an error, and whatever else looks like a secret.
[[nodiscard]] std::string line_without_secrets(std::string line, const std::vector<std::string>& secrets);

}  // namespace ddl::plan
