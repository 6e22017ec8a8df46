#include "plan/rendezvous/access_derivation.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "base/unicode.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/token.hpp"

namespace ddl::plan {
namespace {

constexpr std::size_t kMaxAllowedUsers = 32;

Result<Users> parse_users(std::string_view text) {
    Users users;
    for (const std::string_view part : split(text, ',')) {
        const std::string_view name = trim(part);
        const std::optional<std::int64_t> uid = parse_integer(name);
        if (name.empty() || uid.value_or(0) < 0 || name.find_first_of(" *") != std::string_view::npos) {
            return fail(quoted(name) + " is not a known user; give comma-separated names or uids, or any");
        }
        users.push_back(uid ? User{"", uid} : User{escape_invalid_bytes(name == "any" ? kAnyUser : name)});
    }
    if (users.size() > kMaxAllowedUsers) {
        return fail("more than " + std::to_string(kMaxAllowedUsers) + " users; try any");
    }
    return users;
}

void plan_token(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    const bool is_alone = plan.rendezvous.kind == Rendezvous::kLocal;
    const auto file = asked.given(Flag::kTokenFile) ? std::optional(asked.text(Flag::kTokenFile)) : std::nullopt;
    const Result<Token> token = is_alone ? find_token(file, host) : find_token_or_standard(file, host);
    if (!token) {
        return asked.refuse(token.error().message);
    }
    plan.notes.insert(plan.notes.end(), token->notes.begin(), token->notes.end());
    // A single-node job needs no token. The token was still validated above, so that the user learns of a problem
    // before running a job on more nodes.
    if (is_alone) {
        return asked.note_no_effect(Flag::kTokenFile);
    }
    RendezvousPlan& job = plan.rendezvous;
    job.token = token->text;
    job.token_file = token->file;
    job.token_is_standard = token->is_standard;
    plan.sources["token"] = token->source;
    const std::string demand = token_demand(host);
    job.allows_meetings = token->is_standard && token->is_automatic && demand.empty() && job.max_nodes > 1;
    if (std::ranges::count(plan.allowed_users, kAnyUser, &User::name) == 0) {
        return;
    }
    job.is_open_to_all = demand.empty() && token->is_standard;
    if (!job.is_open_to_all) {
        plan.notes.push_back("--allow-users=any opens only the workers' store: " +
                             (demand.empty() ? token->source + " gives" : demand + " requires") +
                             " a token, which nodes and commands must have");
    }
}

}  // namespace

void derive_access(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    plan.user = host.user ? host.user() : User();
    plan.allowed_users = asked.value(Flag::kAllowUsers, Users(), parse_users);
    plan_token(asked, host, plan);
    plan.store_tls = asked.on(Flag::kStoreTls);
}

}  // namespace ddl::plan
