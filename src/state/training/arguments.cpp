#include "state/training/arguments.hpp"

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdlib>
#include <span>

#include "base/concat.hpp"
#include "base/secrets.hpp"
#include "base/text.hpp"

namespace ddl::state {
namespace {

// These flags only say where a process runs, so they are ignored when two commands are compared. `--rank` is not
// listed, because it is also a setting of LoRA. Where it does mean the process's rank, it is always 0, since only the
// arguments of rank 0 are compared.
constexpr std::array<std::string_view, 5> kPlacementFlags{"local-rank", "node-rank", "master-addr", "master-port",
                                                          "dist-url"};
constexpr std::array<std::string_view, 7> kHostWords{"host", "hosts", "hostname", "nodelist", "addr", "address", "ip"};
// The words "node" and "endpoint" name a host only after one of these, since --drop_node is a setting.
constexpr std::array<std::string_view, 4> kRoleWords{"head", "master", "main", "rdzv"};
// These flags usually give the size of the job, but they may also be settings of a model. So such a flag is ignored in
// a comparison only if its value equals the job's number of ranks or nodes.
constexpr std::array<std::string_view, 3> kSizeFlags{"world-size", "nnodes", "num-nodes"};
constexpr std::array<std::string_view, 14> kLabelWords{"name",   "id",  "tag",     "time",       "timestamp",
                                                       "stamp",  "run", "exp",     "experiment", "out",
                                                       "output", "log", "logging", "logdir"};
// A flag that only names a run (a label) has a word of kLabelWords, and may also have these words. Any other word makes
// the flag a setting of the training, as in --subject_id and --out_dim.
constexpr std::array<std::string_view, 9> kWordsBesideLabels{"dir",   "path",  "folder",  "file",  "job",
                                                             "wandb", "hydra", "trainer", "logger"};

// The patterns by which a timestamp is recognised, with the longer ones first. "#" stands for a digit, "~" for an
// optional separator, and "%" for 7, 8 or 9. The patterns that begin with "1%" match Unix times from 2023 to 2033, but
// not sizes and seeds such as 1073741824 and 1234567890.
constexpr std::array<std::string_view, 9> kTimestampForms{"20##~##~##~##~##~##~#########",
                                                          "20##~##~##~##~##~##~######",
                                                          "20##~##~##~##~##~##",
                                                          "20##~##~##~##~##",
                                                          "1%########~#########",
                                                          "1%########~######",
                                                          "1%###########",
                                                          "1%########",
                                                          "##:##:##"};
constexpr std::string_view kDateRangeForm = "20##-##-##~20##-##-##";
constexpr std::array<std::string_view, 4> kTimeFormsInLabels{"##~##~##~##~##~##", "##~##~##~##~##", "##~##~##~##",
                                                             "##~##~##"};

// Returns the normalised name of a flag: "--Master_Port=1" gives "master-port". Returns "" if the argument is neither a
// flag nor an assignment.
std::string flag_name_of(std::string_view argument) {
    if (!argument.starts_with('-') && argument.find('=') == std::string_view::npos) {
        return "";
    }
    argument = argument.substr(0, argument.find('='));
    std::string name(argument.substr(std::min(argument.find_first_not_of('-'), argument.size())));
    std::ranges::transform(name, name.begin(),
                           [](unsigned char c) { return c == '_' ? '-' : static_cast<char>(std::tolower(c)); });
    return name;
}

constexpr std::size_t kDigestDigits = 5;

std::string short_digest(std::string_view value) {
    const std::string whole = digest(value);
    return whole.substr(whole.size() - kDigestDigits);
}

// Returns the digits if the text ends with a result of hidden_value(), and otherwise "".
std::string_view digits_of_hidden(std::string_view text) {
    const std::string_view digits = text.substr(text.find_last_not_of("0123456789abcdef") + 1);
    const bool is_hidden = text.substr(0, text.size() - digits.size()).ends_with(kHiddenSecret);
    return is_hidden && digits.size() % kDigestDigits == 0 ? digits : "";
}

// Returns the text that is recorded in place of a secret: "***" and one to three short digests. They are too little to
// reveal the secret, but enough to notice that a value such as that of --label_key has changed.
std::string hidden_value(std::string_view /*name*/, std::string_view value) {
    constexpr std::size_t kLongValue = 20;
    const std::string_view digits = digits_of_hidden(value);
    if (!digits.empty() && value.size() == kHiddenSecret.size() + digits.size()) {
        return std::string(value);
    }
    std::string hidden = concat({kHiddenSecret, short_digest(value)});
    if (!digits.empty()) {
        return hidden;
    }
    // Releases up to 0.6.0 hid only what follows the "=" in a value such as "https://host/?token=x". Their record gets
    // this digest when it is read.
    if (const std::size_t end = value.find('=') + 1; end > 0) {
        hidden += short_digest(concat({value.substr(0, end), kHiddenSecret, short_digest(value.substr(end))}));
    }
    // The last digest ignores timestamps. It also tells apart the many long settings of a sweep.
    if (const std::string lasting = without_timestamps(std::string(value));
        lasting != value || value.size() > kLongValue) {
        hidden += short_digest(digest(lasting));
    }
    return hidden;
}

// A credential is recorded without a digest, so that it may change between the launches of a training.
std::string hidden_argument(std::string_view name, std::string_view value) {
    return value == kHiddenSecret || is_credential(name, value) ? std::string(kHiddenSecret)
                                                                : hidden_value(name, value);
}

// Releases up to 0.6.0 recorded a single digest, also for credentials and for some values that are no secrets.
bool is_same_argument(std::string_view recorded, std::string_view now) {
    const std::string_view digits = digits_of_hidden(recorded);
    if (recorded == now || digits.size() != kDigestDigits) {
        return recorded == now;
    }
    const std::string_view name = recorded.substr(0, recorded.size() - digits.size() - kHiddenSecret.size());
    const std::string_view value = now.substr(std::min(name.size(), now.size()));
    return now.starts_with(name) &&
           (value == kHiddenSecret || hidden_value("", value).find(digits) != std::string::npos);
}

bool is_digit_at(std::string_view text, std::size_t at) {
    return at < text.size() && text[at] >= '0' && text[at] <= '9';
}

bool fits_form(char found, char wanted) {
    return wanted == '#' || wanted == '%' ? found >= (wanted == '#' ? '0' : '7') && found <= '9' : found == wanted;
}

// Returns how many characters at the start of `text` match the timestamp pattern `form`. Returns 0 if the pattern does
// not match, if another digit follows the match, or if the match is a plain number that ends in five zeros.
std::size_t length_of_form(std::string_view text, std::string_view form) {
    constexpr std::string_view kSeparators = "-_:./T ";
    std::size_t at = 0;
    for (const char wanted : form) {
        if (wanted == '~') {
            at += text.find_first_of(kSeparators, at) == at ? 1U : 0U;
        } else if (at < text.size() && fits_form(text[at], wanted)) {
            ++at;
        } else {
            return 0;
        }
    }
    const bool is_round_number = text.find_first_not_of("0123456789") >= at && text.substr(0, at).ends_with("00000");
    return is_digit_at(text, at) || is_round_number ? 0 : at;
}

std::string without_forms(std::string text, std::span<const std::string_view> forms) {
    for (std::size_t start = 0; start < text.size(); ++start) {
        if (!is_digit_at(text, start) || (start > 0 && is_digit_at(text, start - 1))) {
            continue;
        }
        const std::string_view rest = std::string_view(text).substr(start);
        // Skip decimal fractions and date ranges, whose digits could be mistaken for a timestamp.
        if (rest.starts_with("0.") || length_of_form(rest, kDateRangeForm) > 0) {
            start += rest.starts_with("0.") ? 2 : kDateRangeForm.size() - 1;
            continue;
        }
        for (const std::string_view form : forms) {
            const std::size_t end = start + length_of_form(rest.substr(0, form.size() + 1), form);
            for (std::size_t at = start; at < end; ++at) {
                text[at] = is_digit_at(text, at) ? '?' : text[at];
            }
        }
    }
    return text;
}

std::string without_job(std::string text, const std::string& job) {
    for (std::size_t at = text.find(job); !job.empty() && at != std::string::npos; at = text.find(job, at + 1)) {
        if ((at == 0 || !is_digit_at(text, at - 1)) && !is_digit_at(text, at + job.size())) {
            text.replace(at, job.size(), "?");
        }
    }
    return text;
}

// Returns the words of the flag whose value is the argument `at`, such as "run" and "name" for `--run_name x`.
std::vector<std::string> words_of_flag(const std::vector<std::string>& arguments, std::size_t at) {
    const bool has_own_flag = arguments[at].find('=') != std::string::npos;
    if (at == 0 || (!has_own_flag && arguments[at].starts_with('-'))) {
        return {""};
    }
    std::string flag = flag_name_of(arguments[has_own_flag ? at : at - 1]);
    std::ranges::replace(flag, '.', '-');
    const std::vector<std::string_view> words = split(flag, '-');
    return {words.begin(), words.end()};
}

// The flag's name alone does not show that its value is a host, since --hosts may as well count something.
bool differs_only_in_host(const Description& one, const Description& other, std::size_t at) {
    const std::vector<std::string> words = words_of_flag(one.arguments, at);
    const bool has_role = words.size() > 1 && std::ranges::count(kRoleWords, words[words.size() - 2]) > 0 &&
                          (words.back() == "node" || words.back() == "endpoint");
    const std::string value = one.arguments[at].substr(one.arguments[at].find('=') + 1);
    char* after_number = nullptr;
    static_cast<void>(std::strtod(value.c_str(), &after_number));
    const bool names_host = (has_role || (!words.empty() && std::ranges::count(kHostWords, words.back()) > 0)) &&
                            words == words_of_flag(other.arguments, at) && *after_number != '\0';
    return names_host || without_host(one.arguments[at], one.host) == without_host(other.arguments[at], other.host);
}

bool is_label(const std::vector<std::string>& arguments, std::size_t at) {
    const std::vector<std::string> words = words_of_flag(arguments, at);
    const auto is_known = [](std::string_view word) {
        return std::ranges::count(kLabelWords, word) > 0 || std::ranges::count(kWordsBesideLabels, word) > 0;
    };
    return std::ranges::find_first_of(words, kLabelWords) != words.end() && std::ranges::all_of(words, is_known);
}

// Returns the indexes of the arguments in which two commands differ, ignoring timestamps and the scheduler's job id.
// Both commands must have the same number of arguments.
std::vector<std::size_t> lasting_differences(const Description& one, const Description& other) {
    const auto lasting_text = [](const Description& launch, std::size_t at) {
        const std::string& argument = launch.arguments[at];
        if (const std::string_view digits = digits_of_hidden(argument); !digits.empty()) {
            return concat(
                {argument.substr(0, argument.size() - digits.size()), digits.substr(digits.size() - kDigestDigits)});
        }
        const std::string text = without_job(without_timestamps(without_host(argument, launch.host)), launch.job);
        return is_label(launch.arguments, at) ? without_forms(text, kTimeFormsInLabels) : text;
    };
    std::vector<std::size_t> places;
    for (std::size_t at = 0; at < one.arguments.size(); ++at) {
        if (!is_same_argument(one.arguments[at], other.arguments[at]) && !differs_only_in_host(one, other, at) &&
            lasting_text(one, at) != lasting_text(other, at)) {
            places.push_back(at);
        }
    }
    return places;
}

}  // namespace

std::vector<std::string> comparable_arguments(const std::vector<std::string>& arguments,
                                              const std::set<std::string>& job_sizes) {
    std::vector<std::string> kept;
    for (std::size_t at = 0; at < arguments.size(); ++at) {
        const std::string& argument = arguments[at];
        const std::string name = flag_name_of(argument);
        const std::size_t equals = argument.find('=');
        const bool is_value_next =
            equals == std::string::npos && at + 1 < arguments.size() && !arguments[at + 1].starts_with("--");
        const std::string value = is_value_next ? arguments[at + 1] : argument.substr(equals + 1);
        const bool is_placement = std::ranges::count(kPlacementFlags, name) > 0 ||
                                  (std::ranges::count(kSizeFlags, name) > 0 && job_sizes.contains(value)) ||
                                  (name == "init-method" && value.find("://") != std::string::npos);
        if (is_placement) {
            at += is_value_next ? 1 : 0;
        } else {
            kept.push_back(argument);
        }
    }
    return without_secrets(std::move(kept), hidden_argument);
}

// An identity is free text, so it is hidden as a whole if any word in it suggests a secret.
std::string recorded_identity(const std::string& identity) {
    const bool quotes_secret = text_without_secrets(identity, {}) != identity;
    return quotes_secret ? hidden_value("", identity) : without_secret(identity, identity, hidden_value);
}

Description recorded_description(Description description) {
    description.identity = recorded_identity(description.identity);
    description.checkpoint = without_secret("", description.checkpoint, hidden_value);
    description.arguments = without_secrets(std::move(description.arguments), hidden_argument);
    return description;
}

bool are_same_arguments(std::span<const std::string> recorded, std::span<const std::string> now) {
    return std::ranges::equal(recorded, now, is_same_argument);
}

bool are_same_arguments(const Description& earlier, const Description& now) {
    bool are_same = earlier.arguments.size() == now.arguments.size();
    for (std::size_t at = 0; are_same && at < now.arguments.size(); ++at) {
        are_same = is_same_argument(earlier.arguments[at], now.arguments[at]) || differs_only_in_host(earlier, now, at);
    }
    return are_same;
}

// If the earlier command is long, "..." replaces the equal arguments before the flag of the first difference.
std::string argument_difference(std::vector<std::string> earlier, std::vector<std::string> now) {
    constexpr std::size_t kMaxShownCommand = 300;
    const auto equal = std::ranges::mismatch(earlier, now).in1 - earlier.begin();
    const bool is_shortened = command_text(earlier).size() > kMaxShownCommand && equal > 2;
    const auto shown = [equal, is_shortened](std::vector<std::string>& arguments) {
        if (is_shortened) {
            arguments.erase(arguments.begin() + 1, arguments.begin() + equal - 1);
            arguments.insert(arguments.begin() + 1, "...");
        }
        const std::string text = command_text(arguments);
        return concat({"`", text.substr(0, kMaxShownCommand), text.size() > kMaxShownCommand ? "..." : "", "`"});
    };
    return concat({"the command was ", shown(earlier), ", and is now ", shown(now)});
}

bool speaks_of_checkpoint(std::string_view text) {
    constexpr std::array<std::string_view, 7> kSigns{"resume", "restore", "load",        "checkpoint",
                                                     "ckpt",   ".pt",     ".safetensors"};
    return std::ranges::any_of(kSigns, [text](std::string_view sign) { return text.find(sign) != text.npos; });
}

std::string without_host(std::string text, const std::string& host) {
    const bool has_digit = host.find_first_of("0123456789") != std::string::npos;
    return has_digit ? without_job(without_job(std::move(text), host), host.substr(0, host.find('.'))) : text;
}

std::vector<std::string> without_resume_switch(std::vector<std::string> arguments) {
    constexpr std::array<std::string_view, 6> kNewest{"", "auto", "last", "latest", "true", "True"};
    const auto flag = std::ranges::find_if(arguments, [](std::string_view argument) {
        const std::string_view name = argument.substr(0, argument.find('='));
        return name == "--resume" || name == "--resume-from-checkpoint" || name == "--resume_from_checkpoint";
    });
    if (flag == arguments.end()) {
        return arguments;
    }
    auto end = flag + 1;
    std::string value;
    if (const std::size_t equals = flag->find('='); equals != std::string::npos) {
        value = flag->substr(equals + 1);
    } else if (end != arguments.end() && !end->starts_with('-')) {
        value = *end++;
    }
    if (std::ranges::count(kNewest, value) > 0) {
        arguments.erase(flag, end);
    }
    return arguments;
}

bool is_child_command_of(const std::vector<std::string>& recorded, const std::vector<std::string>& now) {
    if (now.empty() || recorded.size() < 2 || recorded[0] != "-c" ||
        recorded[1].find("from multiprocessing.") == std::string::npos) {
        return false;
    }
    const std::size_t skipped = recorded.size() > 2 && recorded[2] == "--multiprocessing-fork" ? 3 : 2;
    return are_same_arguments(std::span(recorded).subspan(skipped), std::span(now).subspan(1));
}

std::string without_timestamps(std::string text) {
    return without_forms(std::move(text), kTimestampForms);
}

bool differ_only_in_time_or_job(const Description& one, const Description& other) {
    return one.arguments.size() == other.arguments.size() && lasting_differences(one, other).empty();
}

bool differ_only_in_labels(const Description& one, const Description& other) {
    return one.arguments.size() == other.arguments.size() &&
           std::ranges::all_of(lasting_differences(one, other),
                               [&one](std::size_t at) { return is_label(one.arguments, at); });
}

}  // namespace ddl::state
