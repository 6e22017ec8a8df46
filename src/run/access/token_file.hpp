// Makes the user's token file, and reads token files.
//
// `ddlaunch token` makes the file on request. The first launch of several nodes makes it by itself, and marks it as
// automatic. All calls block on the file system.
#pragma once

#include <string>
#include <string_view>

#include "base/result.hpp"
#include "plan/host_facts.hpp"

namespace ddl::run {

[[nodiscard]] Result<plan::SecretFile> read_secret(const std::string& path);

// Returns the text of a new token.
[[nodiscard]] std::string draw_token();

// Writes `text` as a line into a file that only this user can read. The file appears whole or not at all, so nodes that
// share a home directory and call this at the same time all end up with the same token. Returns false if the file
// exists and `replace` is false.
[[nodiscard]] Result<bool> write_token(const std::string& path, std::string_view text, bool replace);

// Returns the secret of the standard token file `path`, which did not exist when the launch was planned. It makes the
// file if it can. Otherwise it returns a secret that only this process knows, and clears `path`. It fails if a folder
// of this user cannot be read, since a token may lie in it.
[[nodiscard]] Result<std::string> make_automatic_token(std::string& path);

// Whether the file lies on a file system that other machines can mount too, or on one that does not tell.
[[nodiscard]] bool is_on_network(const std::string& path);

}  // namespace ddl::run
