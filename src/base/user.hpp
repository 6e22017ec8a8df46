// Who runs an agent or a command, and whether two of them are the same person.
//
// A user says this of themselves, so it stops mistakes and no liars. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ddl {

struct User {
    std::string name{};  // empty: not known
    std::optional<std::int64_t> uid{};

    [[nodiscard]] bool is_known() const {
        return !name.empty() || uid.has_value();
    }
    friend bool operator==(const User&, const User&) = default;
};

using Users = std::vector<User>;

inline constexpr std::string_view kAnyUser = "*";  // as a name: --allow-users=any

// By name where both have one, since two hosts may number their users differently; else by uid.
[[nodiscard]] bool is_same_user(const User& one, const User& other);
// A user who is not known comes from a release that does not say it, and is admitted.
[[nodiscard]] bool is_admitted(const User& user, const Users& users);

[[nodiscard]] std::string user_text(const User& user);  // "ann", "user 1000"
// "the job belongs to ann, not to bob; to allow this, start the job with --allow-users=bob". `users`: the owner first.
[[nodiscard]] std::string refusal_of_user(const User& user, const Users& users);

// `passwd`: the text of /etc/passwd. `claimed`: $USER, which counts for a uid that only a directory service knows.
[[nodiscard]] User identify_user(std::int64_t uid, std::string_view passwd, std::string_view claimed = {});

// What `uid` is outside its user namespace, by the text of /proc/self/uid_map. With root remapped everybody is 0
// inside, so this one goes into the names of files in shared folders.
[[nodiscard]] std::int64_t outer_uid(std::int64_t uid, std::string_view uid_map);

// Whether the text of /etc/subuid gives `uid` to `owner`, for rootless containers.
[[nodiscard]] bool is_subordinate_uid(std::int64_t uid, const User& owner, std::string_view subuid);

}  // namespace ddl
