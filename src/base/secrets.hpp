// Decides what is a secret, and hides it. These are ddlaunch's only rules on that (docs/reference/security.md).
//
// The launcher applies them to what it prints of flags and variables, and to the text that an agent takes in from its
// workers (run/workers/secret_filter.hpp). The worker library applies them to the records of trainings. This code does
// no I/O.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace ddl {

inline constexpr std::string_view kHiddenSecret = "***";

// Returns the text that replaces a secret. `name` is the secret's flag or variable, and may be empty.
using SecretReplacer = std::function<std::string(std::string_view name, std::string_view secret)>;

// Returns the value of a flag or a variable. If its name or its form suggests a secret, the result of `replace` is
// returned instead, or "***" if `replace` is empty. Of a hook's command, only the program stays.
[[nodiscard]] std::string without_secret(std::string_view name, std::string_view value,
                                         const SecretReplacer& replace = {});
// Does the same for a program's arguments of the forms --name=value, --name value and name=value.
[[nodiscard]] std::vector<std::string> without_secrets(std::vector<std::string> arguments,
                                                       const SecretReplacer& replace = {});

// Whether the value is so surely a password or a key that it cannot be a setting of a training.
[[nodiscard]] bool is_credential(std::string_view name, std::string_view value);

// Returns the secrets among these arguments and NAME=value pairs that are worth looking for in an error, the longest
// first. An ordinary word, such as the value in `--label_key loss`, is left out.
[[nodiscard]] std::vector<std::string> secrets_among(const std::vector<std::string>& arguments);
// Hides the known `secrets` in free text, such as an error, and whatever else looks like a secret. The words around a
// secret stay, because errors are classified by them. The text never gets longer.
[[nodiscard]] std::string text_without_secrets(std::string_view text, const std::vector<std::string>& secrets);

}  // namespace ddl
