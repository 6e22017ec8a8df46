#include "state/training/arguments.hpp"

#include <algorithm>
#include <array>
#include <cctype>

#include "base/concat.hpp"
#include "base/secrets.hpp"
#include "base/text.hpp"
#include "state/format/checksum.hpp"

namespace ddl::state {
namespace {

// These flags only say where a process runs, so they are ignored when two commands are compared. `--rank` is not
// listed, because it is also a setting of LoRA. Where it does mean the process's rank, it is always 0, since only the
// arguments of rank 0 are compared.
constexpr std::array<std::string_view, 5> kPlacementFlags{"local-rank", "node-rank", "master-addr", "master-port",
                                                          "dist-url"};
// These flags usually give the size of the job, but they may also be settings of a model. So such a flag is ignored in
// a comparison only if its value equals the job's number of ranks or nodes.
constexpr std::array<std::string_view, 3> kSizeFlags{"world-size", "nnodes", "num-nodes"};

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

// Returns the text that is recorded in place of a secret: "***" and one or two short digests. They are too little to
// reveal the secret, but enough to notice that a value such as that of --label_key has changed. The second digest tells
// apart the many long settings of a sweep.
std::string hidden_value(std::string_view /*name*/, std::string_view value) {
    constexpr std::size_t kLongValue = 20;
    const std::string_view digits = digits_of_hidden(value);
    if (!digits.empty() && value.size() == kHiddenSecret.size() + digits.size()) {
        return std::string(value);
    }
    return concat({kHiddenSecret, short_digest(value), value.size() > kLongValue ? short_digest(digest(value)) : ""});
}

// A credential is recorded without a digest, so that it may change between the launches of a training.
std::string hidden_argument(std::string_view name, std::string_view value) {
    return value == kHiddenSecret || is_credential(name, value) ? std::string(kHiddenSecret)
                                                                : hidden_value(name, value);
}

std::string without_hosts(std::string argument, const Description& launch) {
    for (const std::string& host : launch.quoted_hosts) {
        argument = without_word(std::move(argument), host);
    }
    return argument;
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

// Earlier releases have put other digests behind the first one, and up to 0.6.0 a digest behind a credential too.
bool is_same_text(const TrainingRecord& earlier, const std::string& recorded, const std::string& now) {
    const std::string_view digits = digits_of_hidden(recorded);
    if (digits.empty() || !is_before_0_8(earlier.profile)) {
        return recorded == now;
    }
    const std::string_view hidden = std::string_view(recorded).substr(0, recorded.size() - digits.size());
    return now == hidden || now.starts_with(concat({hidden, digits.substr(0, kDigestDigits)}));
}

bool are_same_arguments(const TrainingRecord& earlier, const Description& now, bool ignores_job) {
    const auto lasting = [ignores_job](const std::string& argument, const Description& launch) {
        return without_word(without_hosts(argument, launch), ignores_job ? launch.job : "");
    };
    return std::ranges::equal(earlier.description.arguments, now.arguments, [&](auto& recorded, auto& present) {
        // Releases up to 0.7.0 have noted only the host of rank 0, so any value may have been a host.
        const std::string rest = lasting(present, now);
        const bool is_host = without_hosts(present, now) != present && (rest == "?" || rest.ends_with("=?"));
        return is_same_text(earlier, recorded, present) || lasting(recorded, earlier.description) == rest ||
               (is_before_0_8(earlier.profile) && is_host);
    });
}

std::uint64_t digest_of_command(const Description& launch) {
    std::vector<std::string> words{launch.declared_name, launch.array_task};
    for (const std::string& argument : launch.arguments) {
        words.push_back(without_hosts(argument, launch));
    }
    return checksum_of(command_text(words)) | 1U;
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

std::string without_word(std::string text, const std::string& word) {
    const auto is_digit_at = [&text](std::size_t at) {
        return at < text.size() && text[at] >= '0' && text[at] <= '9';
    };
    for (std::size_t at = text.find(word); !word.empty() && at != std::string::npos; at = text.find(word, at + 1)) {
        if ((at == 0 || !is_digit_at(at - 1)) && !is_digit_at(at + word.size())) {
            text.replace(at, word.size(), "?");
        }
    }
    return text;
}

}  // namespace ddl::state
