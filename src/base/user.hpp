// Identifies the user who runs an agent or a command, and decides whether two users are the same person.
//
// A user's name serves messages, and the comparison with the accounts that may use the workers' store. The functions do
// no I/O.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ddl {

struct User {
    std::string name{};  // The login name, or empty if it is not known.
    std::optional<std::int64_t> uid{};

    friend bool operator==(const User&, const User&) = default;
};

using Users = std::vector<User>;

// A User with this name stands for all users. It results from --allow-users=any.
inline constexpr std::string_view kAnyUser = "*";

// Compares two users by name if both have one, since hosts may number their users differently. Otherwise it compares
// their uids.
[[nodiscard]] bool is_same_user(const User& one, const User& other);
// Whether `user` is one of the allowed `users`.
[[nodiscard]] bool is_admitted(const User& user, const Users& users);

// Returns the user's name for messages, such as "ann", or "user 1000" if only the uid is known.
[[nodiscard]] std::string user_text(const User& user);
// Returns a message such as "the job belongs to ann, not to bob; to allow this, start the job with --allow-users=bob".
// The first element of `users` must be the job's owner.
[[nodiscard]] std::string refusal_of_user(const User& user, const Users& users);

// Finds the name for `uid` in `passwd`, which is the text of /etc/passwd. If the uid is not listed there, as with LDAP
// accounts, the name is `claimed` (the value of $USER), unless `passwd` gives that name to another uid.
[[nodiscard]] User identify_user(std::int64_t uid, std::string_view passwd, std::string_view claimed = {});

// Returns the uid that `uid` maps to outside its user namespace, given the text of /proc/self/uid_map. File names in
// shared folders use this outer uid, because in containers that remap root, every user has uid 0 inside.
[[nodiscard]] std::int64_t outer_uid(std::int64_t uid, std::string_view uid_map);

// Whether `subuid`, the text of /etc/subuid, lists `uid` among the subordinate uids of `owner`. Rootless containers run
// their processes under such uids.
[[nodiscard]] bool is_subordinate_uid(std::int64_t uid, const User& owner, std::string_view subuid);

}  // namespace ddl
