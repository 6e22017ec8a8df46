#include "base/secrets.hpp"

#include <algorithm>
#include <cctype>
#include <cstring>
#include <initializer_list>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl {
namespace {

using SecretMarks = std::initializer_list<const char*>;

constexpr std::string_view kNameLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
// A shorter value is a switch or a number, as in HF_HUB_DISABLE_IMPLICIT_TOKEN=1.
constexpr std::size_t kMinSecretBytes = 4;
// A value of this length is not part of another word by chance.
constexpr std::size_t kDistinctBytes = 8;

// Ignores the case of letters.
bool has_mark(const std::string& text, SecretMarks marks) {
    return std::ranges::any_of(marks, [&text](const char* mark) { return ::strcasestr(text.c_str(), mark); });
}

bool ends_with_mark(std::string_view text, SecretMarks marks) {
    return std::ranges::any_of(marks, [text](const char* mark) { return text.ends_with(mark); });
}

bool consists_of(std::string_view text, std::string_view letters) {
    return text.find_first_not_of(letters) == std::string_view::npos;
}

// ---- names

// "wandbApi-key" becomes "_wandb_api_key_". A tokenizer's special tokens, such as "pad_token", lose their "token".
std::string delimited_words(std::string_view name) {
    std::string words = "_";
    unsigned char last = 0;
    for (const char c : name) {
        const auto next = static_cast<unsigned char>(c);
        words += std::islower(last) != 0 && std::isupper(next) != 0 ? "_" : "";
        words += std::isalpha(next) != 0 ? static_cast<char>(std::tolower(next)) : '_';
        last = next;
        // This runs after each letter, so the list is searched only where the name so far ends with "_token".
        if (words.ends_with("_token") &&
            ends_with_mark(words, {"_pad_token", "_padding_token", "_bos_token", "_eos_token", "_unk_token",
                                   "_sep_token", "_cls_token", "_mask_token", "_special_token"})) {
            words.resize(words.rfind('_'));
        }
    }
    return words + "_";
}

// Whether the name may be a secret's. A training has many harmless names with "tokens", "tokenizer" or "keys" in them,
// and the path of a file with a secret is no secret itself.
bool may_name_secret(std::string_view name) {
    const std::string words = delimited_words(name);
    const bool is_marked =
        has_mark(words, {"token_", "secret",    "password",   "passwd",  "passphrase", "credential", "_key_",
                         "apikey", "accesskey", "privatekey", "jwt",     "_psk",       "_pass_",     "_auth_",
                         "_pat_",  "_dsn_",     "_cookie_",   "api_key", "access_key", "private_key"});
    const bool names_place = ends_with_mark(words, {"_file_", "_path_", "_dir_", "_sock_"});
    return (is_marked && !names_place) || (words.ends_with("_pwd_") && words != "_pwd_");
}

// Whether even an ordinary word or a number is a secret under this name.
bool surely_names_secret(std::string_view name) {
    const std::string words = delimited_words(name);
    const bool is_marked = has_mark(words, {"_secret_", "password", "passwd", "passphrase"}) ||
                           ends_with_mark(words, {"token_", "_pwd_", "apikey_", "api_key_", "access_key_"}) ||
                           ends_with_mark(name, {"KEY", "PASS", "PAT"});
    return is_marked && may_name_secret(name);
}

// A hook is a shell command, which can hold a secret in any form. It is given by a flag or by that flag's variable.
bool names_hook(std::string_view name) {
    return ends_with_mark(delimited_words(name), {"_node_check_", "_on_node_excluded_", "_on_job_end_"});
}

// ---- values

// "https://user:password@host"
bool has_login(std::string_view value) {
    const std::size_t scheme = value.find("://");
    const std::size_t at = scheme == std::string_view::npos ? scheme : value.find('@', scheme);
    return at != std::string_view::npos &&
           value.substr(scheme + 3, at - scheme - 3).find('/') == std::string_view::npos;
}

// These are the forms of the keys of Hugging Face, OpenAI, GitHub, GitLab, Slack, AWS and Google, of W&B's newer keys,
// and of a JWT. A model's name such as hf_Llama-3-8B-Instruct is no key.
bool looks_like_key(std::string_view word) {
    const bool has_prefix = (word.starts_with("hf_") && word.find_last_of("_-") == 2) ||
                            starts_with_any(word, {"sk-", "ghp_", "gho_", "ghs_", "github_pat_", "glpat-", "xox",
                                                   "AKIA", "ASIA", "AIza", "wandb_v1_", "eyJ"});
    return has_prefix && word.size() >= 20 && std::ranges::any_of(word, [](char c) { return c >= 'A' && c <= 'Z'; });
}

bool holds_secret(std::string_view value) {
    return has_mark(std::string(value),
                    {"password=", "passwd=", "pwd=", "token=", "key=", "secret=", "signature=", "&sig=", "?sig=",
                     "bearer ", "private key", "authorization", "webhook", "://hooks."}) ||
           has_login(value) || looks_like_key(value.substr(0, value.find_first_not_of(kNameLetters)));
}

// Returns NAME if the text has the form NAME=value, and otherwise "".
std::string_view setting_name(std::string_view text) {
    const std::size_t equals = text.find('=');
    return equals < text.find_first_of("/ ") ? text.substr(0, equals) : "";
}

// Whether a value is to be hidden wherever it is quoted. If the name leaves a doubt, as --label_key does, then a short
// word, a number or the path of a settings file is taken for what it seems to be.
bool is_worth_hiding(std::string_view value, bool is_sure) {
    constexpr std::size_t kLongestWord = 15;
    const bool is_switch = value.size() <= 5 && has_mark(std::string(value), {"true", "false", "none", "null"});
    const bool is_word = value.size() <= kLongestWord && value.find_first_of("0123456789") == std::string_view::npos;
    const bool is_ordinary =
        is_word || (value.size() <= kLongestWord && consists_of(value, "0123456789.e-")) || value.ends_with(".json");
    return value.size() >= kMinSecretBytes && !is_switch && (is_sure || !is_ordinary);
}

// ---- free text

void hide_known_secret(std::string& line, const std::string& secret) {
    const auto is_letter_at = [&line](std::size_t at) {
        return at < line.size() && std::isalnum(static_cast<unsigned char>(line[at])) != 0;
    };
    for (std::size_t at = line.find(secret); at != std::string::npos; at = line.find(secret, at + 1)) {
        if (secret.size() >= kDistinctBytes || !(is_letter_at(at - 1) || is_letter_at(at + secret.size()))) {
            line.replace(at, secret.size(), kHiddenSecret);
        }
    }
    // A long line may have been cut in the middle of the secret.
    const std::size_t start = line.rfind(secret.substr(0, 2 * kDistinctBytes));
    if (secret.size() > 2 * kDistinctBytes && start != std::string::npos && secret.starts_with(&line[start])) {
        line.replace(start, std::string::npos, kHiddenSecret);
    }
}

// Returns the unquoted value with which `text` begins.
std::string_view bare_value(std::string_view text) {
    return text.substr(0, text.find_first_of(" \t\x1b'\"`,;()[]{}<>"));
}

// Returns the secret in `rest` that the preceding `word` announces, or "". Examples are "token=x", "'api_key': 'x'",
// "password 'x'", "--token x" and "Bearer x", but not "KeyError: 'x'" or "unexpected token 'x'". In a line of source
// code, only a quoted value counts.
std::string_view announced_secret(std::string_view word, std::string_view rest, bool is_code) {
    const bool is_quoted_name = starts_with_any(rest, {"':", "\":", "',", "\","});
    rest.remove_prefix(is_quoted_name ? 1 : 0);
    const bool is_flag = word.starts_with("--");
    const std::string_view gap = rest.substr(0, rest.find_first_not_of(is_flag ? " =," : " =:"));
    rest.remove_prefix(gap.size());
    const bool is_quoted = starts_with_any(rest, {"'", "\""});
    const bool is_scheme = word == "Bearer" || word == "bearer";
    if (gap.empty() || gap == "::" || (gap == " " && !is_quoted && !is_flag && !is_scheme)) {
        return "";
    }
    const std::string_view value = is_quoted ? rest.substr(1, rest.find(rest.front(), 1) - 1) : bare_value(rest);
    const std::string name = delimited_words(word);
    if (name.ends_with("_authorization_")) {  // The value may begin with a scheme, as in "Basic x".
        return is_quoted ? value
                         : rest.substr(0, value.size() + 1 + bare_value(trim(rest.substr(value.size()))).size());
    }
    const bool is_assigned = gap.find('=') != std::string_view::npos;
    const bool is_expression =
        !is_quoted && is_assigned && !is_flag && (is_code || starts_with_any(rest.substr(value.size()), {"(", "["}));
    if (is_expression || name == "_key_" || name.ends_with("error_") || starts_with_any(value, {"--", "***"})) {
        return "";
    }
    const bool is_prose = is_scheme || (name == "_token_" && !is_assigned && !is_flag && !is_quoted_name);
    if (surely_names_secret(word) && !is_prose) {
        return is_worth_hiding(value, true) ? value : "";
    }
    const bool is_suspect = is_scheme ? value != "token" : may_name_secret(word) && value.size() >= kDistinctBytes;
    return is_suspect && is_worth_hiding(value, is_scheme) ? value : "";
}

// A long hexadecimal word may be a key of W&B. It is a digest if it is part of a path, or if the text says so.
bool is_hexadecimal_key(std::string_view before, std::string_view word, std::string_view rest) {
    const bool is_hexadecimal = consists_of(word, "0123456789abcdef") && !consists_of(word, "0123456789");
    return word.size() >= 32 && is_hexadecimal && !ends_with_mark(before, {"/", ".", "@"}) && !rest.starts_with('/') &&
           !has_mark(std::string(before),
                     {"commit", "revision", "hash", "sha1", "sha2", "md5", "checksum", "build id"});
}

std::string line_without_secrets(std::string line, const std::vector<std::string>& secrets) {
    for (const std::string& secret : secrets) {
        hide_known_secret(line, secret);
    }
    std::vector<std::string> words;
    for (const std::string_view word : split(line, ' ')) {
        const bool is_url = word.find("://") != word.npos || (word.starts_with('/') && word.find('?') != word.npos);
        words.emplace_back(is_url && holds_secret(word) ? kHiddenSecret : word);
    }
    line = join(words, " ");
    const std::size_t indent = line.find("    ");  // A traceback indents its lines of source code.
    for (std::size_t at = line.find_first_of(kNameLetters); at != std::string::npos;) {
        const std::string_view text = line;
        const std::size_t end = std::min(text.find_first_not_of(kNameLetters, at), text.size());
        const std::string_view before = text.substr(0, at);
        const std::string_view word = text.substr(at, end - at);
        const bool is_key = looks_like_key(word) || is_hexadecimal_key(before, word, text.substr(end));
        const std::string_view secret =
            is_key ? bare_value(text.substr(at)) : announced_secret(word, text.substr(end), at > indent);
        if (secret.size() >= kMinSecretBytes) {
            line.replace(static_cast<std::size_t>(secret.data() - text.data()), secret.size(), kHiddenSecret);
        }
        at = line.find_first_of(kNameLetters, is_key ? at : end);
    }
    return line;
}

}  // namespace

std::string without_secret(std::string_view name, std::string_view value, const SecretReplacer& replace) {
    const auto hidden = [name, &replace](std::string_view secret) {
        return replace ? replace(name, secret) : std::string(kHiddenSecret);
    };
    if (names_hook(name)) {
        const std::string_view program = value.substr(0, value.find_first_of(" \t\n"));
        if (program.find('=') != std::string_view::npos) {
            return hidden(value);
        }
        return program == value ? std::string(value) : concat({program, " ", hidden(value.substr(program.size() + 1))});
    }
    // The value may be a shell command or a JSON text that has a secret in it.
    const bool quotes_secret =
        value.find_first_of(" \"'") != std::string_view::npos && line_without_secrets(std::string(value), {}) != value;
    const bool is_secret =
        may_name_secret(name) || may_name_secret(setting_name(value)) || holds_secret(value) || quotes_secret;
    return is_secret ? hidden(value) : std::string(value);
}

std::vector<std::string> without_secrets(std::vector<std::string> arguments, const SecretReplacer& replace) {
    std::string flag;  // The preceding argument, if it is a flag that may still get a value.
    for (std::string& argument : arguments) {
        const std::string given = argument;
        const std::string_view name = setting_name(given);
        const bool is_value = !flag.empty() && !given.starts_with("--");
        const bool is_secret_value = is_value && may_name_secret(flag);
        if (name.empty() || is_secret_value || (is_value && names_hook(flag))) {
            argument = without_secret(is_value ? flag : "", given, replace);
        } else {
            argument = concat({name, "=", without_secret(name, given.substr(name.size() + 1), replace)});
        }
        flag = given.starts_with('-') && name.empty() && !is_secret_value ? given : "";
    }
    return arguments;
}

bool is_credential(std::string_view name, std::string_view value) {
    constexpr std::size_t kShortestKey = 20;
    const std::string words = delimited_words(name);
    const bool is_named_so =
        has_mark(words, {"_secret_", "password", "passwd", "passphrase", "apikey_", "api_key_", "access_key_"}) ||
        ends_with_mark(words, {"_hf_token_", "_hub_token_", "_api_token_", "_auth_token_", "_access_token_"}) ||
        (words.ends_with("_token_") && consists_of(words.substr(0, words.size() - 6), "_"));
    const bool is_long_word = value.size() >= kShortestKey && consists_of(value, kNameLetters);
    return (surely_names_secret(name) && (is_named_so || is_long_word)) || looks_like_key(value);
}

std::vector<std::string> secrets_among(const std::vector<std::string>& arguments) {
    std::vector<std::string> secrets;
    const auto add = [&secrets](std::string_view secret, bool is_sure) {
        if (is_worth_hiding(secret, is_sure)) {
            secrets.emplace_back(secret);
        }
    };
    const auto collect = [&add](std::string_view name, std::string_view value) {
        for (const std::string_view line : split(value, '\n')) {
            add(trim(line), surely_names_secret(name));
        }
        if (has_login(value)) {  // An error may quote the password alone.
            const std::string_view login = value.substr(0, value.rfind('@'));
            add(login.substr(login.find_last_of(":/") + 1), login.rfind(':') > login.find("://"));
        } else if (const std::size_t scheme = value.find("://"); scheme != std::string_view::npos) {
            // Python's requests quotes the path of a URL without its host.
            add(value.substr(std::min(value.find('/', scheme + 3), value.size())), true);
        }
        return std::string();
    };
    static_cast<void>(without_secrets(arguments, collect));
    std::ranges::sort(secrets, std::greater<>(), &std::string::size);
    return secrets;
}

std::string text_without_secrets(std::string_view text, const std::vector<std::string>& secrets) {
    std::vector<std::string> lines;
    for (const std::string_view line : split(text, '\n')) {
        lines.push_back(line_without_secrets(std::string(line), secrets));
    }
    return join(lines, "\n");
}

}  // namespace ddl
