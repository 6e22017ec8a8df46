#include "base/user.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "base/unicode.hpp"

namespace ddl {
namespace {

constexpr std::size_t kMaxUserNameBytes = 64;

std::string name_or_uid(const User& user) {
    return user.name.empty() ? std::to_string(user.uid.value_or(-1))
                             : printable(user.name.substr(0, kMaxUserNameBytes));
}

}  // namespace

bool is_same_user(const User& one, const User& other) {
    return !one.name.empty() && !other.name.empty() ? one.name == other.name : one.uid && one.uid == other.uid;
}

bool is_admitted(const User& user, const Users& users) {
    return std::any_of(users.begin(), users.end(),
                       [&user](const User& one) { return one.name == kAnyUser || is_same_user(one, user); });
}

std::string user_text(const User& user) {
    return (user.name.empty() ? "user " : "") + name_or_uid(user);
}

std::string refusal_of_user(const User& user, const Users& users) {
    return concat({"the job belongs to ", user_text(users.front()), ", not to ", user_text(user),
                   "; to allow this, start the job with --allow-users=", name_or_uid(user)});
}

User identify_user(std::int64_t uid, std::string_view passwd, std::string_view claimed) {
    for (const std::string_view line : split(passwd, '\n')) {
        const std::vector<std::string_view> fields = split(line, ':');
        if (fields.size() > 2 && parse_integer(fields[2]) == uid) {
            claimed = fields[0];
            break;
        }
        if (fields.size() > 2 && fields[0] == claimed) {
            // The claimed name belongs to another uid, so $USER is left over from before a change of user. Ignore it.
            claimed = {};
        }
    }
    return {claimed == kAnyUser ? "" : escape_invalid_bytes(claimed.substr(0, kMaxUserNameBytes)), uid};
}

std::int64_t outer_uid(std::int64_t uid, std::string_view uid_map) {
    for (const std::string_view line : split(uid_map, '\n')) {
        // Each line has three numbers: the first uid inside the namespace, the first uid outside, and the range's
        // length.
        std::vector<std::int64_t> range;
        for (const std::string_view word : split(line, ' ')) {
            if (const auto number = parse_integer(word)) {
                range.push_back(*number);
            }
        }
        if (range.size() == 3 && uid >= range[0] && uid - range[0] < range[2]) {
            return range[1] + uid - range[0];
        }
    }
    return uid;
}

bool is_subordinate_uid(std::int64_t uid, const User& owner, std::string_view subuid) {
    const std::vector<std::string_view> lines = split(subuid, '\n');
    return std::any_of(lines.begin(), lines.end(), [uid, &owner](std::string_view line) {
        const std::vector<std::string_view> fields = split(trim(line), ':');
        if (fields.size() != 3 || fields[0].empty() ||
            (fields[0] != owner.name && fields[0] != std::to_string(owner.uid.value_or(-1)))) {
            return false;
        }
        const std::int64_t first = parse_integer(fields[1]).value_or(-1);
        return first >= 0 && uid >= first && uid - first < parse_integer(fields[2]).value_or(0);
    });
}

}  // namespace ddl
