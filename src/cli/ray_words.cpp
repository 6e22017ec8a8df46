#include "cli/ray_words.hpp"

#include <algorithm>
#include <array>

#include "base/text.hpp"
#include "plan/flags/flag_table.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "plan/quoted.hpp"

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

std::string dashed(std::string_view name) {
    std::string text(name);
    std::replace(text.begin(), text.end(), '_', '-');
    return text;
}

class Reader {
public:
    explicit Reader(const std::vector<std::string>& words) : words_(words) {
    }

    Result<RayWords> read() {
        next_ = !words_.empty() && words_.front() == "symmetric-run" ? 1 : 0;
        while (next_ < words_.size() && words_[next_].starts_with('-')) {
            const std::string& word = words_[next_++];
            if (word == "--") {
                break;
            }
            if (const Result<void> taken = take(word); !taken) {
                return tl::unexpected(taken.error());
            }
        }
        result_.node.command.assign(words_.begin() + static_cast<std::ptrdiff_t>(next_), words_.end());
        if (result_.node.command.empty() && !result_.help) {
            return fail("no command to run; try: ddlaunch ray train.py");
        }
        return place();
    }

private:
    Result<void> take(const std::string& word) {
        const std::size_t equals = word.find('=');
        const std::string name = word.starts_with("--") ? dashed(word.substr(2, equals - 2)) : "";
        if (word == "-h" || name == "help") {
            result_.help = true;
            return {};
        }
        if (contains(kOurs, name)) {
            return fail("--" + name + ": is chosen here for every node; leave it out");
        }
        if (name == "address" || name == "min-nodes") {
            const Result<std::string> value = value_of(word, equals);
            (name == "address" ? address_ : min_nodes_) = value.value_or("");
            return value ? Result<void>() : tl::unexpected(value.error());
        }
        if (contains(kSwitches, name)) {
            result_.node.options.push_back("--" + name);
            return {};
        }
        if (contains(kWithValue, name)) {
            const Result<std::string> value = value_of(word, equals);
            if (!value) {
                return tl::unexpected(value.error());
            }
            result_.node.options.push_back("--" + name + "=" + *value);
            return {};
        }
        take_ours(word, name, equals);
        return {};
    }

    // What is wrong with it is said by whoever reads it.
    void take_ours(const std::string& word, const std::string& name, std::size_t equals) {
        result_.launch.push_back(word);
        const std::vector<Flag> flags = plan::flags_for_name(name);
        const std::optional<Flag> letter =
            name.empty() && word.size() == 2 ? plan::flag_for_letter(word[1]) : std::nullopt;
        const bool wants_more = (flags.size() == 1 && !name.empty() && plan::info(flags.front()).takes_value()) ||
                                (letter && plan::info(*letter).takes_value());
        if (equals == std::string::npos && wants_more && next_ < words_.size()) {
            result_.launch.push_back(words_[next_++]);
        }
    }

    Result<std::string> value_of(const std::string& word, std::size_t equals) {
        if (equals != std::string::npos) {
            return word.substr(equals + 1);
        }
        return next_ < words_.size() ? Result<std::string>(words_[next_++]) : fail(word + ": needs a value");
    }

    // --address and --min-nodes of symmetric-run, in a launch's own words.
    Result<RayWords> place() {
        if (!address_.empty()) {
            const std::string host = address_.substr(0, address_.rfind(':'));
            const bool alone = min_nodes_ == "1" || (min_nodes_.empty() && plan::is_loopback_host(host));
            if (!alone && min_nodes_.empty()) {
                return fail("--address " + quoted(address_) +
                            ": needs --min-nodes N, the number of machines that run this command");
            }
            result_.launch.push_back(alone ? "--standalone" : "--rdzv-endpoint=" + address_);
        }
        if (!min_nodes_.empty()) {
            result_.launch.push_back("--nnodes=" + min_nodes_);
        }
        return std::move(result_);
    }

    const std::vector<std::string>& words_;
    std::size_t next_ = 0;
    std::string address_;
    std::string min_nodes_;
    RayWords result_;
};

}  // namespace

Result<RayWords> read_ray_words(const std::vector<std::string>& words) {
    return Reader(words).read();
}

void make_ray_launch(const RayWords& words, plan::Requested& requested) {
    const std::string origin = "ddlaunch ray";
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

std::string ray_help() {
    return "ddlaunch ray [flags] [--] COMMAND [its arguments]\n\n"
           "Starts a Ray cluster on the nodes of the job, runs COMMAND on the first one with RAY_ADDRESS set, and ends "
           "the cluster.\n\n"
           "  ddlaunch ray train.py                                        this machine\n"
           "  ddlaunch ray --nnodes=2 --rdzv-endpoint=h0:29400 train.py    the same line on each machine\n"
           "  ddlaunch ray --hostfile hosts train.py                       one line for all of them\n"
           "  srun --ntasks-per-node=1 ddlaunch ray train.py               the nodes of a Slurm step\n"
           "  ddlaunch ray symmetric-run --address h0:6379 --min-nodes 2 -- python train.py\n\n"
           "Flags are those of a launch (ddlaunch --help) and of `ray start`: --num-cpus, --num-gpus, --resources, "
           "--object-store-memory, ...\n";
}

}  // namespace ddl::cli
