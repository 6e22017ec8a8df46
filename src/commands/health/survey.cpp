#include "commands/health/survey.hpp"

#include <sys/socket.h>

#include <cerrno>
#include <cstring>

#include "base/text.hpp"
#include "commands/health/choices.hpp"
#include "commands/health/judge.hpp"
#include "commands/health/link_probe.hpp"
#include "commands/health/nccl_survey.hpp"
#include "net/socket.hpp"
#include "os/host.hpp"
#include "os/route.hpp"
#include "plan/flags/grammar.hpp"

namespace ddl::commands::health {
namespace {

std::string key(std::string_view what, std::int64_t node) {
    return concat({what, "/", std::to_string(node)});
}

std::int64_t wall_clock_ms() {
    return std::chrono::floor<std::chrono::milliseconds>(std::chrono::system_clock::now().time_since_epoch()).count();
}

class Survey {
public:
    Survey(ddlaunch::Store& store, const TestPlace& place, const Settings& settings)
        : store_(store), place_(place), settings_(settings) {
    }

    Result<Nodes> run() {
        facts_.name = settings_["node"];
        facts_.role = settings_["ROLE_NAME"];
        gather_machine(settings_, facts_);
        check_hardware_again_ = watch_hardware(settings_, facts_);
        if (place_.nodes > 1 || settings_["nccl"] != "off") {
            gather_nccl(settings_, facts_);
        }
        if (!facts_.nccl_library.empty()) {
            store_.set(kNcclIsTried, "");
        }
        if (place_.nodes == 1) {
            return collect();
        }
        gather_versions(settings_, facts_);
        const std::string source = own_address();
        read_clock();
        if (store_.check({"address"})) {
            const os::Fd listener = net::bound_socket(net::Reach::kEverywhere, 0);
            if (!listener || ::listen(listener.get(), net::kBacklog) != 0) {
                return fail(concat({"cannot listen on any port: ", std::strerror(errno)}));
            }
            facts_.port = net::own_end(listener.get()).port;
            gather_interfaces(settings_, source, facts_);
            meet_partners();
            measure(listener.get());
        }
        return collect();
    }

private:
    // Returns the local address from which this node reaches the other nodes. On the master's machine, the master's
    // name may resolve to loopback, so the route to an address that another node has published is used there.
    std::string own_address() {
        const std::string told = settings_["address"];
        std::string source;
        for (const std::string& one : os::addresses_towards(told.empty() ? place_.address : told)) {
            const bool usable = !one.empty() && !plan::is_loopback_host(one) && !one.starts_with("fe80:");
            // Prefer an IPv4 address, as the agents do.
            if (usable && (source.empty() || source.find(':') != std::string::npos)) {
                source = one;
            }
        }
        if (!source.empty()) {
            store_.set("address", source);
        }
        store_.barrier("addresses", place_.nodes);
        const std::optional<std::string> other = source.empty() ? store_.try_get("address") : std::nullopt;
        return other ? os::address_towards(*other) : source;
    }

    // Reads the wall clock before and after a barrier, so that the nodes' clocks can be compared. Call this right after
    // another barrier, so that the nodes arrive together and the two readings are close.
    void read_clock() {
        facts_.clock_before = wall_clock_ms();
        store_.barrier("clocks", place_.nodes);
        facts_.clock_after = wall_clock_ms();
    }

    void meet_partners() {
        const std::string word = os::random_hex(8);
        const std::string nccl = facts_.nccl_library.empty() ? "" : digest(facts_.role + " " + facts_.nccl_version);
        store_.set(key("contact", place_.node), concat({facts_.address, " ", std::to_string(facts_.port), " ", word,
                                                        " ", facts_.host_name, " ", nccl}));
        std::vector<std::string> names;
        bool elsewhere = false;
        for (const int peer : partners(place_.node, place_.nodes)) {
            const std::string contact = store_.get(key("contact", peer));
            std::vector<std::string_view> fields = split(contact, ' ');
            fields.resize(5);
            Partner& partner = partners_.emplace_back();
            partner.link.peer = peer;
            partner.address = fields[0];
            partner.port = fields[1];
            partner.their_word = fields[2];
            partner.our_word = word;
            // Do not test NCCL with a partner on the same machine. The two launchers may use the same GPUs, and NCCL
            // refuses a communicator that has one GPU twice.
            partner.has_our_nccl = !nccl.empty() && fields[4] == nccl && partner.address != facts_.address;
            names.emplace_back(fields[3]);
            elsewhere = elsewhere || partner.address != facts_.address;
        }
        if (elsewhere) {
            look_up(std::move(names));
        }
    }

    void look_up(std::vector<std::string> names) {
        names.push_back(facts_.host_name);
        names.push_back(place_.address);
        const std::vector<std::string> answers = resolve_all(names);
        for (std::size_t i = 0; i < partners_.size(); ++i) {
            partners_[i].link.resolved = answers[i];
        }
        facts_.own_resolved = answers[partners_.size()];
        facts_.master_resolved = answers.back();
    }

    void measure(int listener) {
        reach(partners_);
        store_.barrier("reached", place_.nodes);
        for (Partner& partner : partners_) {
            const std::int64_t peer = partner.link.peer;
            store_.set(key(key("link", place_.node), peer), partner.out ? "works" : "broken");
            if (store_.get(key(key("link", peer), place_.node)) == "works" && partner.out) {
                partner.link.has_nccl = partner.has_our_nccl;
                accept_partner(listener, partners_, partner);
                (place_.node < peer ? send_blocks : receive_blocks)(partner);
                (place_.node < peer ? receive_blocks : send_blocks)(partner);
            }
            facts_.links.push_back(partner.link);
        }
    }

    Result<Nodes> collect() {
        survey_nccl(store_, place_, settings_, facts_);
        check_hardware_again_(facts_);
        const std::string text = encode(facts_);
        const std::string own = key("facts", place_.node);
        for (std::size_t at = 0; at < text.size(); at += kLongestValue) {
            store_.append(own, std::string_view(text).substr(at, kLongestValue));
            // Wait for a reply after each piece. Otherwise TCP would merge the pieces into large packets.
            static_cast<void>(store_.check({own}));
        }
        store_.barrier("collected", place_.nodes, patience_behind_nccl(store_));
        Nodes nodes;
        for (int node = 0; place_.node == 0 && node < place_.nodes; ++node) {
            std::optional<NodeFacts> facts = decode(store_.get(key("facts", node)));
            if (!facts) {
                return fail(concat({"node ", std::to_string(node), " sent an unreadable report"}));
            }
            nodes.push_back(std::move(*facts));
        }
        normalise(nodes);
        return nodes;
    }

    ddlaunch::Store& store_;
    const TestPlace& place_;
    const Settings& settings_;
    NodeFacts facts_;
    std::vector<Partner> partners_;
    std::function<void(NodeFacts&)> check_hardware_again_;
};

}  // namespace

Result<Nodes> survey(ddlaunch::Store& store, const TestPlace& place, const Settings& settings) {
    return Survey(store, place, settings).run();
}

}  // namespace ddl::commands::health
