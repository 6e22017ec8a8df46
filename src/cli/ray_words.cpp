#include "cli/ray_words.hpp"

#include <algorithm>
#include <array>

#include "base/text.hpp"
#include "plan/flags/flag_table.hpp"
#include "plan/flags/flag_words.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::cli {

namespace {

using plan::Flag;
using plan::quoted;

// Of `ray start` 2.61; older releases know fewer of them.
constexpr std::array<std::string_view, 35> kWithValue = {"autoscaling-config",
                                                         "cgroup-path",
                                                         "dashboard-agent-grpc-port",
                                                         "dashboard-agent-listen-port",
                                                         "dashboard-host",
                                                         "dashboard-port",
                                                         "include-dashboard",
                                                         "include-log-monitor",
                                                         "labels",
                                                         "labels-file",
                                                         "max-worker-port",
                                                         "memory",
                                                         "metrics-export-port",
                                                         "min-worker-port",
                                                         "node-manager-port",
                                                         "node-name",
                                                         "num-cpus",
                                                         "num-gpus",
                                                         "object-manager-port",
                                                         "object-spilling-directory",
                                                         "object-store-memory",
                                                         "plasma-directory",
                                                         "proxy-server-url",
                                                         "ray-client-server-port",
                                                         "redis-password",
                                                         "redis-shard-ports",
                                                         "redis-username",
                                                         "resources",
                                                         "runtime-env-agent-port",
                                                         "system-config",
                                                         "system-reserved-cpu",
                                                         "system-reserved-memory",
                                                         "temp-dir",
                                                         "tracing-startup-hook",
                                                         "worker-port-list"};
constexpr std::array<std::string_view, 6> kSwitches = {"disable-usage-stats",       "enable-object-reconstruction",
                                                       "enable-resource-isolation", "no-monitor",
                                                       "no-redirect-output",        "ray-debugger-external"};
constexpr std::array<std::string_view, 4> kOurs = {"head", "port", "node-ip-address", "block"};

bool contains(const auto& names, std::string_view name) {
    return std::find(names.begin(), names.end(), name) != names.end();
}

// Of symmetric-run.
struct RayPlace {
    std::string address;
    std::string min_nodes;
};

// What is wrong with a flag of a launch is said by whoever reads it.
void pass_on(plan::FlagWords& line, const plan::FlagWord& word, std::vector<std::string>& launch) {
    launch.push_back(word.text);
    std::vector<Flag> flags = plan::flags_for_name(word.is_long() ? word.name.substr(2) : "");
    if (const std::optional<Flag> letter = plan::flag_for_letter(word.text.back()); letter && word.text.size() == 2) {
        flags.push_back(*letter);
    }
    if (flags.size() == 1 && plan::info(flags.front()).takes_value() && !word.attached) {
        if (const Result<std::string> value = line.value_of(word, plan::info(flags.front()).value)) {
            launch.push_back(*value);
        }
    }
}

Result<void> take_ray_flag(plan::FlagWords& line, const plan::FlagWord& word, RayWords& result, RayPlace& place) {
    const std::string name = word.is_long() ? plan::dashed(word.name.substr(2)) : "";
    if (word.text == "-h" || name == "help") {
        result.help = true;
    } else if (contains(kOurs, name)) {
        return fail("--" + name + ": ddlaunch sets this for every node; leave it out");
    } else if (contains(kSwitches, name)) {
        result.node.options.push_back("--" + name);
    } else if (!contains(kWithValue, name) && name != "address" && name != "min-nodes") {
        std::vector<std::string> names(kWithValue.begin(), kWithValue.end());
        names.push_back(plan::nearest_flag(name).value_or("--help").substr(2));
        const std::optional<std::string> nearest = nearest_name(name, names);
        if (nearest && contains(kWithValue, *nearest) && plan::flags_for_name(name).empty()) {
            return plan::no_such_flag(word.name, "--" + *nearest);
        }
        pass_on(line, word, result.launch);
    } else if (const Result<std::string> value = line.value_of(word, "VALUE"); !value) {
        return unexpected(value.error());
    } else if (contains(kWithValue, name)) {
        result.node.options.push_back("--" + name + "=" + *value);
    } else {
        (name == "address" ? place.address : place.min_nodes) = *value;
    }
    return {};
}

// With --address and --min-nodes in a launch's own words.
Result<RayWords> placed(RayWords result, const RayPlace& place) {
    const auto& [address, min_nodes] = place;
    if (!address.empty()) {
        const std::string host = address.substr(0, address.rfind(':'));
        const bool alone = min_nodes == "1" || (min_nodes.empty() && plan::is_loopback_host(host));
        if (!alone && min_nodes.empty()) {
            return fail("--address " + quoted(address) +
                        ": needs --min-nodes N, the number of machines that run this command");
        }
        result.launch.push_back(alone ? "--standalone" : "--rdzv-endpoint=" + address);
    }
    if (!min_nodes.empty()) {
        result.launch.push_back("--nnodes=" + min_nodes);
    }
    return result;
}

}  // namespace

Result<RayWords> read_ray_words(const std::vector<std::string>& words) {
    const bool symmetric = !words.empty() && words.front() == "symmetric-run";
    const std::span<const std::string> all = words;
    plan::FlagWords line(all.subspan(symmetric ? 1 : 0), plan::FlagWords::Syntax::kPlain);
    RayWords result;
    RayPlace place;
    const Result<void> read = line.read(
        [&line, &result, &place](const plan::FlagWord& word) { return take_ray_flag(line, word, result, place); });
    if (!read) {
        return unexpected(read.error());
    }
    result.lost_value = line.lost_value();
    result.node.command = line.rest();
    if (result.node.command.empty() && !result.help) {
        return unexpected(result.lost_value.value_or(Error{"no command to run; try: ddlaunch ray train.py"}));
    }
    return placed(std::move(result), place);
}

void make_ray_launch(const RayWords& words, plan::Requested& requested) {
    const std::string origin = "ddlaunch ray";
    requested.lost_value = words.lost_value;
    // On hosts that are reached from here slots are counted; their first one alone leaves the devices as they are.
    if (!plan::names_hosts(requested)) {
        requested.set(Flag::kNprocPerNode, {"1", origin, true});
    } else if (!requested[Flag::kInclude] && !requested[Flag::kExclude]) {
        requested.set(Flag::kNumGpus, {"1", origin, true});
    }  // else a node has several workers, of which the first has its Ray
    requested.set(Flag::kWorkerStore, {"agent", origin, true});
    requested.set(Flag::kNoPython, {"1", origin, true});
    requested.program = {"/proc/self/exe", std::string(kRayNode)};
    for (const auto& more : {words.node.options, {"--"}, words.node.command}) {
        requested.program.insert(requested.program.end(), more.begin(), more.end());
    }
}

plan::RayNode read_ray_node(const std::vector<std::string>& words) {
    const auto end = std::find(words.begin(), words.end(), "--");
    return {{words.begin(), end}, {end == words.end() ? end : end + 1, words.end()}};
}

}  // namespace ddl::cli
