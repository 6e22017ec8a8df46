#include "run/worker_keys.hpp"

#include <cstdlib>

#include "base/store_tls.hpp"
#include "net/tls.hpp"
#include "net/token_credentials.hpp"

namespace ddl::run {

Result<void> add_worker_keys(plan::LaunchPlan& plan) {
    const plan::RendezvousPlan& job = plan.rendezvous;
    if (job.token.empty() && !plan.store_tls) {
        return {};
    }
    if (const Result<void> usable = net::can_use_tokens(); !usable) {
        return fail("--store-tls: " + usable.error().message);
    }
    // Without a token the job has a single node, so no other node needs the secret and a random one will do.
    const std::string secret = job.token.empty() ? net::fresh_nonce() : job.token;
    const std::string checkpoint_key = net::derive_key(secret, net::kCheckpointIdentity);
    plan.store_key = net::derive_key(checkpoint_key, net::kStoreIdentity);
    if (plan.store_tls) {
        plan.fixed_environment.push_back({std::string(kStoreTlsKey), plan.store_key, "--store-tls"});
        plan.fixed_environment.push_back({std::string(kStoreTlsRequired), "1", "--store-tls"});
    }
    if (plan.encrypts_checkpoints) {
        plan.fixed_environment.push_back({std::string(kCheckpointKey), checkpoint_key, "token"});
    }
    if (const std::string bundled = net::bundled_openssl(); !bundled.empty()) {
        plan.fixed_environment.push_back({std::string(kBundledOpenSsl), bundled, "package"});
    }
    return {};
}

bool set_own_store_key(const plan::HostFacts& host) {
    const std::string_view key = plan::lookup(host.environment, kCheckpointKey).value;
    const auto value_of = [&host](std::string_view name) {
        return plan::lookup(host.environment, name).value;
    };
    return !key.empty() && store_tls_variable(value_of).empty() && net::can_use_tokens() &&
           ::setenv(std::string(kStoreTlsKey).c_str(), net::derive_key(key, net::kStoreIdentity).c_str(), 1) == 0;
}

}  // namespace ddl::run
