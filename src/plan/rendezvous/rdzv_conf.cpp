#include "plan/rendezvous/rdzv_conf.hpp"

#include <algorithm>
#include <array>

#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

constexpr double kYear = 365.0 * 86'400;
constexpr double kShortestLimit = 0.001;  // a limit of nothing could never be met

constexpr std::array<RdzvConfKey, 26> kKeys = {{
    {"join_timeout", true, "How long to wait for enough nodes to form a round [600, or 900 with the static backend]"},
    {"last_call_timeout", true, "How long to wait for more nodes once MIN have joined [30]"},
    {"rejoin_timeout", true,
     "How long to wait for lost nodes to return when fewer than MIN remain [60 under srun, mpirun and --hostfile; "
     "otherwise join_timeout, but at least 60, or 900 in pods]"},
    {"lease_timeout", true,
     "How long a node may be silent before it can be replaced, from 1 s (2 s with etcd) to 600 s "
     "[5 s, or 1 s per 500 nodes from 3,000 nodes on]"},
    {"interruption_timeout", true,
     "Extra wait for a silent node after lease_timeout; a worker's failure ends it early [30; 0 if lease_timeout is "
     "given]"},
    {"is_host", true, "Whether this node hosts the rendezvous [yes if the endpoint points to it]"},
    {"takeover", true,
     "Whether the nodes elect a replacement for a lost coordinator: majority or off [majority with c10d]"},
    {"protocol", true, "Protocol for etcd: http or https [https if a certificate is given]"},
    {"user", true, "User name for etcd"},
    {"password", true, "Password for etcd; prefer DDL_ETCD_PASSWORD, which other users cannot see"},
    {"cacert", true, "File of CA certificates to trust for etcd"},
    {"ca_cert", true, "File of CA certificates for etcd; same as cacert", true},
    {"cert", true, "File with this node's client certificate for etcd"},
    {"ssl_cert", true, "File with the client certificate for etcd; same as cert", true},
    {"key", true, "File with the client's private key for etcd"},
    {"ssl_cert_key", true, "File with the client's private key for etcd; same as key", true},
    {"close_timeout", false, "ddlaunch has no separate step that closes a rendezvous"},
    {"heartbeat_timeout", false, "use lease_timeout"},
    {"heartbeat", false, "use lease_timeout"},
    {"keep_alive_interval", false, "use lease_timeout"},
    {"keep_alive_max_attempt", false, "use lease_timeout"},
    {"cas_backoff_max_seconds", false, "only the coordinator writes the job's state, so updates never conflict"},
    {"store_type", false, "nodes always meet over TCP; file is accepted for one node"},
    {"read_timeout", true, "With c10d, wait at least this long for the nodes to join, as torchrun does", true},
    {"timeout", true, "Same as join_timeout with the backends static and etcd, as in torchrun; otherwise ignored",
     true},
    {"etcd_prefix", false, "keys of different jobs are told apart by --rdzv-id"},
}};

Result<void> set_duration(std::optional<Duration>& target, const std::string& key, std::string_view text, double least,
                          double most) {
    const Result<Duration> value = parse_duration(text, least, most);
    if (!value) {
        return fail(key + "=" + value.error().message);
    }
    target = *value;
    return {};
}

Result<std::optional<bool>> choose(const std::string& key, std::string_view text, std::string_view yes,
                                   std::string_view no) {
    if (text != yes && text != no) {
        return fail(key + "=" + quoted(text) + " is neither " + std::string(yes) + " nor " + std::string(no));
    }
    return std::optional<bool>(text == yes);
}

Result<void> set_choice(std::optional<bool>& target, Result<std::optional<bool>> chosen) {
    if (!chosen) {
        return unexpected(chosen.error());
    }
    target = *chosen;
    return {};
}

std::string* text_of_etcd(EtcdConf& etcd, const std::string& key) {
    if (key == "user") {
        return &etcd.user;
    }
    if (key == "password") {
        return &etcd.password;
    }
    if (key == "cacert" || key == "ca_cert") {
        return &etcd.ca_file;
    }
    if (key == "cert" || key == "ssl_cert") {
        return &etcd.certificate_file;
    }
    return key == "key" || key == "ssl_cert_key" ? &etcd.key_file : nullptr;
}

Result<void> apply(RdzvConf& conf, const std::string& key, std::string_view text) {
    if (key == "join_timeout") {
        return set_duration(conf.join_timeout, key, text, kShortestLimit, kYear);
    }
    if (key == "last_call_timeout") {
        return set_duration(conf.last_call_timeout, key, text, 0, kYear);
    }
    if (key == "rejoin_timeout") {
        return set_duration(conf.rejoin_timeout, key, text, 0, kYear);
    }
    if (key == "lease_timeout") {
        return set_duration(conf.lease_timeout, key, text, 1, 600);
    }
    if (key == "interruption_timeout") {
        return set_duration(conf.interruption_timeout, key, text, 0, kYear);
    }
    if (key == "takeover") {
        return set_choice(conf.takeover, choose(key, text, "majority", "off"));
    }
    if (key == "is_host") {
        const Result<bool> value = parse_boolean(text);
        if (!value) {
            return fail(key + "=" + value.error().message);
        }
        conf.is_host = *value;
        return {};
    }
    std::string* const etcd = text_of_etcd(conf.etcd, key);
    if (etcd != nullptr || key == "protocol") {
        conf.of_etcd.push_back(key);
        if (etcd == nullptr) {
            return set_choice(conf.etcd.tls, choose(key, text, "https", "http"));
        }
        *etcd = text;
        return {};
    }
    if (key == "store_type") {
        conf.store_type = lower_case(text);
    }
    if (const Result<Duration> limit = parse_duration(text, kShortestLimit, kYear);
        limit && (key == "timeout" || key == "read_timeout")) {
        (key == "timeout" ? conf.timeout : conf.read_timeout) = *limit;
        return {};
    }
    conf.no_effect.push_back(key);
    return {};
}

// 'a=1','b=2' or "a=1,b=2" as a list of arguments has it, with no shell to remove the quotes. A quote opens only
// before a key, so one in a password stays.
std::string without_quotes(std::string_view text) {
    std::string bare;
    char open = '\0';
    for (std::size_t at = 0; at < text.size(); ++at) {
        const char c = text[at];
        if (open == '\0' && (c == '\'' || c == '"') && (at == 0 || text[at - 1] == ',')) {
            open = c;
        } else if (c == open && (at + 1 == text.size() || text[at + 1] == ',')) {
            open = '\0';
        } else {
            bare += c;
        }
    }
    return open == '\0' ? bare : std::string(text);
}

}  // namespace

std::span<const RdzvConfKey> rdzv_conf_keys() {
    return kKeys;
}

Result<RdzvConf> parse_rdzv_conf(std::string_view text) {
    const Result<KeyValues> pairs = parse_key_values(without_quotes(trim(text)));
    if (!pairs) {
        return unexpected(pairs.error());
    }
    std::vector<std::string> names;
    for (const RdzvConfKey& key : kKeys) {
        names.emplace_back(key.name);
    }
    RdzvConf conf;
    for (const auto& [key, value] : *pairs) {
        if (std::find(names.begin(), names.end(), key) == names.end()) {
            const std::optional<std::string> nearest = nearest_name(key, names);
            return fail(
                quoted(key) + " is not a known key; " +
                (nearest ? "did you mean " + *nearest + "?" : "try join_timeout, last_call_timeout or is_host"));
        }
        if (Result<void> applied = apply(conf, key, value); !applied) {
            return unexpected(applied.error());
        }
    }
    return conf;
}

}  // namespace ddl::plan
