#include "run/access/worker_keys.hpp"

#include <cstdlib>
#include <vector>

#include "base/store_tls.hpp"
#include "net/keys.hpp"
#include "net/tls.hpp"

namespace ddl::run {

Result<void> set_worker_keys(plan::LaunchPlan& plan, const std::string& job_key) {
    if (job_key.empty() && !plan.store_tls) {
        return {};
    }
    if (const Result<void> loaded = net::load_encryption(); !loaded) {
        return fail("--store-tls: " + loaded.error().message);
    }
    const auto set = [&plan](std::string_view name, const std::string& value, const char* source) {
        std::erase_if(plan.fixed_environment, [name](const plan::Variable& one) { return one.name == name; });
        plan.fixed_environment.push_back({std::string(name), value, source});
    };
    // Without a key the job has a single node, so no other node needs the secret and a random one will do.
    plan.store_key = net::derive_key(job_key.empty() ? net::fresh_nonce() : job_key, "the workers");
    if (plan.store_tls) {
        set(kStoreTlsKey, plan.store_key, "--store-tls");
        set(kStoreTlsRequired, "1", "--store-tls");
    }
    if (!job_key.empty()) {
        set(kCheckpointKey, plan.store_key, "the job's key");
    }
    if (const std::string bundled = net::bundled_openssl(); !bundled.empty()) {
        set(kBundledOpenSsl, bundled, "package");
    }
    return {};
}

bool set_own_store_key(const plan::HostFacts& host) {
    const std::string_view key = plan::lookup(host.environment, kCheckpointKey).value;
    const auto value_of = [&host](std::string_view name) {
        return plan::lookup(host.environment, name).value;
    };
    return !key.empty() && store_tls_variable(value_of).empty() && net::load_encryption() &&
           ::setenv(std::string(kStoreTlsKey).c_str(), std::string(key).c_str(), 1) == 0;
}

}  // namespace ddl::run
