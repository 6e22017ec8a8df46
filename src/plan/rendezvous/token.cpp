#include "plan/rendezvous/token.hpp"

#include "base/text.hpp"

namespace ddl::plan {
namespace {

constexpr std::size_t kShortest = 16;  // whoever answers in the coordinator's place could try out shorter ones
constexpr std::size_t kLongest = 4096;

}  // namespace

Result<Token> find_token(const std::optional<std::string>& file, const HostFacts& host) {
    Token token;
    if (file) {
        token.source = "--token-file " + *file;
        const Result<SecretFile> secret = host.read_secret(*file);
        if (!secret) {
            return fail(token.source + ": " + secret.error().message);
        }
        token.text = trim(secret->text);
        token.others_read = secret->others_read;
    } else if (const Lookup variable = lookup(host.environment, kTokenVariable); variable.found) {
        token.source = kTokenVariable;
        token.text = trim(variable.value);
    } else {
        return token;
    }
    if (token.text.size() < kShortest || token.text.size() > kLongest) {
        return fail(token.source + ": " + std::to_string(token.text.size()) + " characters are no token, which has " +
                    std::to_string(kShortest) + " to " + std::to_string(kLongest) + "; try: openssl rand -hex 32");
    }
    return token;
}

std::string note_of_readers(const Token& token) {
    return token.source + ": others than its owner can read it; try: chmod 600";
}

}  // namespace ddl::plan
