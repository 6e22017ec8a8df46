// The token that all agents of a job must know: from --token-file, DDLAUNCH_TOKEN or the standard file, never from a
// command line.
//
// Called by the rendezvous' derivation, and by make_remote_plan(), which hands it on to other hosts. Its text stands in
// no message, note or description.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/host_facts.hpp"

namespace ddl::plan {

inline constexpr char kTokenVariable[] = "DDLAUNCH_TOKEN";

// The standard file's text begins with this mark if a launch has made it, and not the user. The mark is no part of the
// secret, so a copy of the file is the same token wherever it is put.
inline constexpr std::string_view kAutomaticMark = "made-by-ddlaunch:";

struct Token {
    std::string text;          // without blanks and newlines around it; empty: there is none
    std::string source;        // "--token-file PATH", "DDLAUNCH_TOKEN" or the standard file's path
    bool is_standard = false;  // nobody has named it
    // These warnings tell the user what is unusual about the token's file.
    std::vector<std::string> notes{};
    bool is_automatic = false;  // The text had kAutomaticMark.
    std::string file{};         // The token's file, or where a standard token would be. It is empty for a variable.
};

// Makes a Token of the text of a file or a variable. `source` names that in an error.
[[nodiscard]] Result<Token> parse_token(std::string_view text, const std::string& source);

// `file`: of --token-file, which goes before the variable. An empty token is an error: whoever gave one wanted a
// secret.
[[nodiscard]] Result<Token> find_token(const std::optional<std::string>& file, const HostFacts& host);

// The same, or else the standard file's. If that file does not exist, the token's text is empty.
[[nodiscard]] Result<Token> find_token_or_standard(const std::optional<std::string>& file, const HostFacts& host);

// ~/.config/ddlaunch/token, or below XDG_CONFIG_HOME; empty: there is no home.
[[nodiscard]] std::string standard_token_path(const HostFacts& host);

// Returns the variable or file by which the site forbids nodes to join without a token, or an empty string.
[[nodiscard]] std::string token_demand(const HostFacts& host);

}  // namespace ddl::plan
