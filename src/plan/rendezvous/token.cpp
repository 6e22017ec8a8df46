#include "plan/rendezvous/token.hpp"

#include "base/small_file.hpp"
#include "base/text.hpp"
#include "plan/flags/grammar.hpp"

namespace ddl::plan {
namespace {

constexpr std::size_t kShortest = 16;  // whoever answers in the coordinator's place could try out shorter ones
constexpr std::size_t kLongest = 4096;

constexpr char kDemandVariable[] = "DDLAUNCH_REQUIRE_TOKEN";
constexpr char kDemandFile[] = "/etc/ddlaunch/require-token";

std::shared_ptr<void> name_a_long_wait(const std::string& path, const HostFacts& host) {
    const std::string line = "waiting for the token file " + printable(path) + ", whose file system does not answer";
    return host.say_if_slow ? host.say_if_slow(line) : nullptr;
}

Result<Token> read_token(const std::string& path, const std::string& source, bool is_standard, const HostFacts& host) {
    const Result<SecretFile> secret = host.read_secret(path);
    if (!secret) {
        return fail((is_standard ? "token file: " : "--token-file: ") + secret.error().message);
    }
    Result<Token> parsed = parse_token(secret->text, source);
    if (!parsed) {
        return parsed;
    }
    Token& token = *parsed;
    token.is_standard = is_standard;
    token.file = path;
    if (secret->others_read) {
        token.notes.push_back(source + ": other users can read this file; try: chmod 600");
    }
    if (secret->has_mark) {
        token.notes.push_back(source + ": the file has a byte order mark, so the token is its text in UTF-8, not its " +
                              "bytes; save it as UTF-8 without a mark");
    }
    return parsed;
}

}  // namespace

Result<Token> parse_token(std::string_view text, const std::string& source) {
    text = trim(text);
    const bool is_automatic = text.starts_with(kAutomaticMark);
    text.remove_prefix(is_automatic ? kAutomaticMark.size() : 0);
    if (text.size() < kShortest || text.size() > kLongest) {
        return fail(source + ": " + std::to_string(text.size()) + " characters is not a valid length; a token needs " +
                    std::to_string(kShortest) + " to " + std::to_string(kLongest) + "; try: openssl rand -hex 32");
    }
    return Token{.text = std::string(text), .source = source, .is_automatic = is_automatic};
}

Result<Token> find_token(const std::optional<std::string>& file, const HostFacts& host) {
    if (file) {
        const std::shared_ptr<void> wait = name_a_long_wait(*file, host);
        return read_token(*file, "--token-file " + *file, false, host);
    }
    const Lookup variable = lookup(host.environment, kTokenVariable);
    // A variable that was filled from a token file must give the same token as that file.
    return variable.found ? parse_token(without_utf8_mark(variable.value), kTokenVariable) : Token();
}

Result<Token> find_token_or_standard(const std::optional<std::string>& file, const HostFacts& host) {
    Result<Token> named = find_token(file, host);
    if (!named || !named->text.empty()) {
        return named;
    }
    const std::string path = standard_token_path(host);
    const std::shared_ptr<void> wait = name_a_long_wait(path, host);
    if (path.empty() || !host.probe(path).exists) {
        return Token{.text = "", .source = path, .is_standard = true, .is_automatic = true, .file = path};
    }
    return read_token(path, path, true, host);
}

// The XDG Base Directory Specification: a relative path in its variable is ignored.
std::string standard_token_path(const HostFacts& host) {
    const std::string config(lookup(host.environment, "XDG_CONFIG_HOME").value);
    if (config.starts_with('/')) {
        return config + "/ddlaunch/token";
    }
    std::string home(lookup(host.environment, "HOME").value);
    if (home.empty() && host.home_of_account) {
        home = host.home_of_account();
    }
    return home.empty() ? "" : home + "/.config/ddlaunch/token";
}

// A value that is neither yes nor no demands one: a typing mistake must not turn protection off.
std::string token_demand(const HostFacts& host) {
    const std::string_view value = lookup(host.environment, kDemandVariable).value;
    if (!value.empty() && parse_boolean(value).value_or(true)) {
        return kDemandVariable;
    }
    return host.probe(kDemandFile).exists ? kDemandFile : "";
}

}  // namespace ddl::plan
