#include "plan/rendezvous/access_derivation.hpp"

#include <algorithm>

#include "base/store_tls.hpp"
#include "base/text.hpp"
#include "base/unicode.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/token.hpp"

namespace ddl::plan {
namespace {

constexpr std::size_t kMaxAllowedUsers = 32;
constexpr const char* kHowToGetAToken = "make one with ddlaunch token, or set DDLAUNCH_TOKEN";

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
        return fail("more than " + std::to_string(kMaxAllowedUsers) + " users; give them a token instead");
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
    plan.rendezvous.token = token->text;
    plan.rendezvous.token_is_standard = token->is_standard;
    if (!token->text.empty()) {
        plan.sources["token"] = token->source;
    } else if (const std::string demand = token_demand(host); !demand.empty()) {
        asked.refuse(demand + ": this site requires a token for every job that opens a rendezvous port; " +
                     kHowToGetAToken);
    }
}

bool is_set_to_nothing(std::string_view name, const HostFacts& host, const LaunchPlan& plan) {
    const auto& typed = plan.inherited_environment;
    const auto last = std::find_if(typed.rbegin(), typed.rend(), [name](const Variable& v) { return v.name == name; });
    const Lookup value = last == typed.rend() ? lookup(host.environment, name) : Lookup{true, last->value};
    return value.found && value.value.empty();
}

}  // namespace

void derive_access(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    plan.user = host.user ? host.user() : User();
    plan.allowed_users = asked.value(Flag::kAllowUsers, Users(), parse_users);
    plan_token(asked, host, plan);
    const bool has_token = !plan.rendezvous.token.empty();
    plan.encrypts_checkpoints = has_token && !is_set_to_nothing(kCheckpointKey, host, plan);
    plan.store_tls = asked.on(Flag::kStoreTls);
    if (plan.store_tls && !has_token && plan.rendezvous.kind != Rendezvous::kLocal) {
        asked.refuse(Flag::kStoreTls, std::string("needs a token to derive its key from; ") + kHowToGetAToken);
    }
}

}  // namespace ddl::plan
