#include "plan/secrets.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <functional>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kHidden = "***";

template <std::size_t kCount>
bool has_any(std::string_view text, const std::array<std::string_view, kCount>& marks) {
    return std::any_of(marks.begin(), marks.end(),
                       [text](std::string_view mark) { return text.find(mark) != std::string_view::npos; });
}

// "wandbApi-key" becomes "_wandb_api_key_".
std::string delimited_words(std::string_view name) {
    std::string words = "_";
    unsigned char last = 0;
    for (const char c : name) {
        const auto next = static_cast<unsigned char>(c);
        words += std::islower(last) != 0 && std::isupper(next) != 0 ? "_" : "";
        words += std::isalpha(next) != 0 ? static_cast<char>(std::tolower(next)) : '_';
        last = next;
    }
    return words + "_";
}

// A training has many harmless names with "tokens", "tokenizer" or "keys" in them.
bool names_secret(std::string_view name) {
    constexpr std::array<std::string_view, 20> kMarks = {
        "token_", "secret",    "password",   "passwd",  "passphrase", "credential", "_key_",
        "apikey", "accesskey", "privatekey", "jwt",     "_psk",       "_pass_",     "_auth_",
        "_pat_",  "_dsn_",     "_cookie_",   "api_key", "access_key", "private_key"};
    const std::string words = delimited_words(name);
    return has_any(words, kMarks) || (words.ends_with("_pwd_") && words != "_pwd_");
}

// "https://user:password@host"
bool has_login(std::string_view value) {
    const std::size_t scheme = value.find("://");
    const std::size_t at = scheme == std::string_view::npos ? scheme : value.find('@', scheme);
    return at != std::string_view::npos &&
           value.substr(scheme + 3, at - scheme - 3).find('/') == std::string_view::npos;
}

bool holds_secret(std::string_view value) {
    constexpr std::array<std::string_view, 14> kMarks = {
        "password=", "passwd=", "pwd=",    "token=",      "key=",          "secret=", "signature=",
        "&sig=",     "?sig=",   "bearer ", "private key", "authorization", "webhook", "://hooks."};
    return has_any(lower_case(value), kMarks) || has_login(value);
}

bool is_hexadecimal(std::string_view word) {
    return word.find_first_not_of("0123456789abcdef") == std::string_view::npos;
}

// These are the forms of the keys of Hugging Face, OpenAI, GitHub, GitLab, Slack, AWS, Google and W&B, and of a JWT.
bool looks_like_key(std::string_view word) {
    const bool has_prefix = starts_with_any(word, {"hf_", "sk-", "ghp_", "gho_", "ghs_", "github_pat_", "glpat-", "xox",
                                                   "AKIA", "ASIA", "AIza", "wandb_v1_", "eyJ"});
    return (has_prefix && word.size() >= 20 && lower_case(word) != word) || (is_hexadecimal(word) && word.size() >= 32);
}

// This is true of "token=x", "'api_key': 'x'", "password 'x'", "--token x" and "Bearer x", but not of "KeyError: 'x'".
bool introduces_secret(std::string_view word, std::string_view rest) {
    rest = trim(rest.substr(starts_with_any(rest, {"'", "\""}) ? 1 : 0));
    const std::string name = lower_case(word);
    const bool has_value = word.starts_with("--") || (starts_with_any(rest, {":", "="}) && !rest.starts_with("::")) ||
                           (name != "key" && starts_with_any(rest, {"'", "\""}));
    const bool is_name = (names_secret(word) || name == "authorization") && !name.ends_with("error");
    return !rest.empty() && (name == "bearer" || (is_name && has_value));
}

}  // namespace

std::string without_secret(std::string_view name, std::string_view value) {
    // A hook is a shell command, which can hold a secret in any form: only its program is shown.
    if (name == "--node-check" || name == "--on-node-excluded" || name == "--on-job-end") {
        const std::string_view program = value.substr(0, value.find_first_of(" \t\n"));
        if (program.find('=') != std::string_view::npos) {
            return std::string(kHidden);
        }
        return program == value ? std::string(program) : concat({program, " ", kHidden});
    }
    return std::string(names_secret(name) || holds_secret(value) ? kHidden : value);
}

std::vector<std::string> without_secrets(std::vector<std::string> arguments) {
    bool follows_secret_flag = false;
    for (std::string& argument : arguments) {
        const std::size_t equals = argument.find('=');
        const bool is_flag = argument.starts_with('-');
        const bool is_setting = equals != std::string::npos && argument.find_first_of("/ ") > equals;
        const bool is_secret_flag = is_flag && !is_setting && names_secret(argument);
        if (follows_secret_flag && !is_flag) {
            argument = kHidden;
        } else if (is_setting) {
            const std::string name = argument.substr(0, equals);
            argument = name + "=" + without_secret(name, std::string_view(argument).substr(equals + 1));
        } else {
            argument = without_secret("", argument);
        }
        follows_secret_flag = is_secret_flag;
    }
    return arguments;
}

std::vector<std::string> secrets_among(const std::vector<std::string>& arguments) {
    const std::vector<std::string> shown = without_secrets(arguments);
    std::vector<std::string> secrets;
    for (std::size_t i = 0; i < arguments.size(); ++i) {
        if (shown[i] == arguments[i] || !shown[i].ends_with(kHidden)) {
            continue;
        }
        const std::string value = arguments[i].substr(shown[i].size() - kHidden.size());
        for (const std::string_view line : split(value, '\n')) {
            secrets.emplace_back(trim(line));
        }
        // Python's requests quotes the path of a URL without its host.
        if (const std::size_t scheme = value.find("://"); scheme != std::string::npos && !has_login(value)) {
            secrets.push_back(value.substr(std::min(value.find('/', scheme + 3), value.size())));
        }
        if (has_login(value)) {  // an error may quote the password alone
            const std::string login = value.substr(0, value.rfind('@'));
            secrets.push_back(login.substr(login.find_last_of(":/") + 1));
        }
    }
    // A switch such as HF_HUB_DISABLE_IMPLICIT_TOKEN=1 has only the name of a secret.
    std::erase_if(secrets, [](const std::string& value) {
        return value.size() < 4 || lower_case(value) == "true" || lower_case(value) == "false";
    });
    std::ranges::sort(secrets, std::greater<>(), &std::string::size);
    return secrets;
}

std::string line_without_secrets(std::string line, const std::vector<std::string>& secrets) {
    for (const std::string& secret : secrets) {
        for (std::size_t at = line.find(secret); at != std::string::npos; at = line.find(secret, at + kHidden.size())) {
            line.replace(at, secret.size(), kHidden);
        }
    }
    std::vector<std::string> words;
    for (const std::string_view word : split(line, ' ')) {
        const bool is_secret_url =
            (word.find("://") != std::string_view::npos || word.starts_with('/')) && holds_secret(word);
        words.emplace_back(is_secret_url ? kHidden : word);
    }
    line = join(words, " ");
    constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
    for (std::size_t at = line.find_first_of(kLetters); at != std::string::npos;) {
        const std::size_t end = std::min(line.find_first_not_of(kLetters, at), line.size());
        const std::string word = line.substr(at, end - at);
        // Nothing tells where a secret ends, so the rest of the line is left out.
        const bool is_digest_in_path = at > 0 && line[at - 1] == '/' && is_hexadecimal(word);  // as in a cache
        if (looks_like_key(word) && !is_digest_in_path) {
            return concat({line.substr(0, at), kHidden});
        }
        if (introduces_secret(word, std::string_view(line).substr(end))) {
            return concat({line.substr(0, end), " ", kHidden});
        }
        at = line.find_first_of(kLetters, end);
    }
    return line;
}

}  // namespace ddl::plan
