// The token that all agents of a job must know: from --token-file, DDLAUNCH_TOKEN or the standard file, never from a
// command line.
//
// Called by the rendezvous' derivation, and by make_remote_plan(), which hands it on to other hosts. Its text stands in
// no message, note or description.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "plan/host_facts.hpp"

namespace ddl::plan {

inline constexpr char kTokenVariable[] = "DDLAUNCH_TOKEN";

struct Token {
    std::string text;          // without blanks and newlines around it; empty: there is none
    std::string source;        // "--token-file PATH", "DDLAUNCH_TOKEN" or the standard file's path
    bool is_standard = false;  // nobody has named it
    // These warnings tell the user what is unusual about the token's file.
    std::vector<std::string> notes{};
};

// `file`: of --token-file, which goes before the variable. An empty token is an error: whoever gave one wanted a
// secret.
[[nodiscard]] Result<Token> find_token(const std::optional<std::string>& file, const HostFacts& host);

// The same, or else the standard file's if there is one.
[[nodiscard]] Result<Token> find_token_or_standard(const std::optional<std::string>& file, const HostFacts& host);

// ~/.config/ddlaunch/token, or below XDG_CONFIG_HOME; empty: there is no home.
[[nodiscard]] std::string standard_token_path(const HostFacts& host);

// What demands a token of every job that has a port for other nodes: a variable or a file. Empty: nothing does.
[[nodiscard]] std::string token_demand(const HostFacts& host);

}  // namespace ddl::plan
