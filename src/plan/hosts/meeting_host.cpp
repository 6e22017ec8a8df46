#include "plan/hosts/meeting_host.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "plan/flags/grammar.hpp"

namespace ddl::plan {

namespace {

std::string text_of(const Requested& requested, Flag flag) {
    return requested[flag] ? requested[flag]->text : std::string();
}

void replace(Requested& requested, Flag flag, std::string text) {
    Setting setting = *requested[flag];
    setting.text = std::move(text);
    requested.set(flag, std::move(setting));
}

}  // namespace

std::string meeting_host(const Requested& requested, const std::string& first) {
    if (text_of(requested, Flag::kRdzvBackend).starts_with("etcd")) {
        return "";
    }
    if (requested[Flag::kRdzvEndpoint]) {
        const Result<Endpoint> endpoint = parse_endpoint(text_of(requested, Flag::kRdzvEndpoint), 0);
        return endpoint ? endpoint->host : "";
    }
    const std::string master = text_of(requested, Flag::kMasterAddr);
    return master.empty() ? first : master;
}

bool may_be_known_to_all(const std::string& name, const RemoteFacts& facts) {
    if (is_loopback_host(name) || is_numeric_address(name) || !facts.addresses_of) {
        return !is_loopback_host(name);
    }
    const std::vector<std::string> addresses = facts.addresses_of(name);
    return !std::all_of(addresses.begin(), addresses.end(), is_loopback_host);
}

void rename_meeting_host(Requested& agent, const std::string& before, const std::string& after) {
    if (agent[Flag::kMasterAddr] && agent[Flag::kMasterAddr]->text == before) {
        replace(agent, Flag::kMasterAddr, after);
    }
    const Result<Endpoint> endpoint = parse_endpoint(text_of(agent, Flag::kRdzvEndpoint), 0);
    if (agent[Flag::kRdzvEndpoint] && endpoint && endpoint->host == before) {
        replace(agent, Flag::kRdzvEndpoint, endpoint->port == 0 ? after : host_and_port(after, endpoint->port));
    }
}

}  // namespace ddl::plan
