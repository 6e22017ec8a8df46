#include "plan/hosts/remote_hosts.hpp"

#include <algorithm>
#include <array>
#include <numeric>
#include <optional>

#include "base/node_list.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

Result<int> number_of(const Requested& requested, Flag flag, int most) {
    const Result<int> number = parse_count(requested.text(flag), 1, most);
    return number ? number : fail(spelling(flag) + ": " + number.error().message);
}

Result<std::vector<HostSlots>> filtered(const Requested& requested, const std::vector<HostSlots>& pool) {
    const std::string include = requested.text(Flag::kInclude);
    const std::string exclude = requested.text(Flag::kExclude);
    if (!include.empty() && !exclude.empty()) {
        return fail("--include: contradicts --exclude; remove one of them");
    }
    if (include.empty() && exclude.empty()) {
        return pool;
    }
    if (requested[Flag::kNumNodes] || requested[Flag::kNumGpus]) {
        return fail("--num-nodes and --num-gpus cannot be combined with --include or --exclude");
    }
    const Flag flag = include.empty() ? Flag::kExclude : Flag::kInclude;
    auto hosts = include.empty() ? exclude_hosts(pool, exclude) : include_hosts(pool, include);
    return hosts ? hosts : fail(spelling(flag) + ": " + hosts.error().message);
}

Result<void> cut(const Requested& requested, std::vector<HostSlots>& hosts) {
    if (requested[Flag::kNumNodes]) {
        const Result<int> nodes = number_of(requested, Flag::kNumNodes, kMaxNodes);
        if (!nodes) {
            return unexpected(nodes.error());
        }
        const auto wanted = static_cast<std::size_t>(*nodes);
        if (wanted > hosts.size()) {
            return fail("--num-nodes: " + std::to_string(*nodes) + " requested, but there are only " +
                        std::to_string(hosts.size()) + " hosts; lower it, or add hosts to --hostfile");
        }
        hosts.resize(wanted);
    }
    if (requested[Flag::kNumGpus]) {
        const Result<int> slots = number_of(requested, Flag::kNumGpus, kMaxWorkersPerNode);
        if (!slots) {
            return unexpected(slots.error());
        }
        for (HostSlots& host : hosts) {
            host.slots.resize(static_cast<std::size_t>(*slots));
            std::iota(host.slots.begin(), host.slots.end(), 0);
        }
    }
    return {};
}

// A batch system's slots are often cores, or one for each node. So --nproc-per-node wins over them.
void count_workers_of_node_file(const Requested& requested, const std::string& name, RemoteHosts& chosen) {
    if (requested[Flag::kNprocPerNode]) {
        chosen.counted = false;
        for (HostSlots& host : chosen.hosts) {
            host.slots.clear();
        }
    } else if (std::ranges::all_of(chosen.hosts, [](const HostSlots& host) { return host.slots.size() == 1; })) {
        chosen.notes.push_back(name + " gives each host one slot, so each runs one worker; try --nproc-per-node");
    }
}

Result<RemoteHosts> of_hostfile(const Requested& requested, const std::string& name, const RemoteFacts& facts) {
    const Result<std::string> text = facts.read_file(name);
    if (!text) {
        return fail("--hostfile: " + text.error().message + "; expected a file with lines HOST slots=N");
    }
    const std::optional<std::vector<HostSlots>> nodes = parse_node_file(*text);
    Result<Hostfile> file = nodes ? Result<Hostfile>(Hostfile{*nodes, {}}) : parse_hostfile(*text, name);
    if (!file) {
        return unexpected(file.error());
    }
    Result<std::vector<HostSlots>> hosts = filtered(requested, file->hosts);
    if (!hosts) {
        return unexpected(hosts.error());
    }
    if (const Result<void> done = cut(requested, *hosts); !done) {
        return unexpected(done.error());
    }
    std::erase_if(*hosts, [](const HostSlots& host) { return host.slots.empty(); });
    if (hosts->empty()) {
        return fail("--hostfile: no host with a slot remains in " + name);
    }
    RemoteHosts chosen{std::move(*hosts), std::move(file->warnings)};
    if (nodes && !requested[Flag::kNumGpus]) {
        count_workers_of_node_file(requested, name, chosen);
    }
    return chosen;
}

// Those of the batch script or `salloc` shell that we are in.
Result<RemoteHosts> of_allocation(const Requested& requested, const HostFacts& host) {
    const std::string_view list = lookup(host.environment, "SLURM_JOB_NODELIST").value;
    if (list.empty()) {
        return fail(
            "--launcher srun: needs a Slurm allocation or --hostfile; put salloc -N 2 before the command, or use srun "
            "--ntasks-per-node=1 ddlaunch instead");
    }
    if (lookup(host.environment, "SLURM_HET_SIZE").found) {
        return fail(
            "--launcher srun: a heterogeneous job needs one step for all its parts; try srun --het-group=0-1 "
            "--ntasks-per-node=1 ddlaunch");
    }
    const Result<std::vector<std::string>> names = expand_node_list(list, kMaxNodes);
    if (!names) {
        return fail("SLURM_JOB_NODELIST: " + names.error().message);
    }
    RemoteHosts chosen{{}, {}, "--launcher srun", requested[Flag::kNumGpus].has_value()};
    for (const std::string& name : *names) {
        if (const Result<void> sound = check_host_name(name); !sound) {
            return fail("SLURM_JOB_NODELIST: " + sound.error().message);
        }
        chosen.hosts.push_back({name, {}});
    }
    const Result<void> done = cut(requested, chosen.hosts);
    return done ? Result<RemoteHosts>(std::move(chosen)) : unexpected(done.error());
}

// Without a place to take hosts from.
Result<void> check_needs(const Requested& requested, bool by_srun) {
    constexpr std::array kNeedFile = {Flag::kInclude, Flag::kExclude};
    constexpr std::array kNeedHosts = {Flag::kNumNodes,  Flag::kNumGpus,    Flag::kLauncher, Flag::kLauncherArgs,
                                       Flag::kSshPort,   Flag::kRemotePath, Flag::kEnvFile,  Flag::kExport,
                                       Flag::kSharedDir, Flag::kVenvScript};
    const auto given = [&requested](Flag flag) {
        return requested.is_typed(flag);
    };
    const auto* flag = std::find_if(kNeedFile.begin(), kNeedFile.end(), given);
    if (flag != kNeedFile.end()) {
        return fail(spelling(*flag) + ": needs --hostfile FILE with lines HOST slots=N");
    }
    const auto* other = std::find_if(kNeedHosts.begin(), kNeedHosts.end(), given);
    if (!by_srun && other != kNeedHosts.end()) {
        const Flag here = *other == Flag::kNumGpus ? Flag::kNprocPerNode : Flag::kNnodes;
        const bool counts = *other == Flag::kNumGpus || *other == Flag::kNumNodes;
        return fail(spelling(*other) + ": needs --hostfile FILE with lines HOST slots=N" +
                    (counts ? "; without one try " + spelling(here) : ""));
    }
    return {};
}

}  // namespace

Result<RemoteHosts> choose_remote_hosts(const Requested& requested, const HostFacts& host, const RemoteFacts& facts) {
    if (!requested.hosts.empty()) {
        return RemoteHosts{requested.hosts, {}};
    }
    if (requested[Flag::kHostfile]) {
        return of_hostfile(requested, requested.text(Flag::kHostfile), facts);
    }
    if (requested.text(Flag::kLauncher) == "qrsh") {
        const std::string name(lookup(host.environment, "PE_HOSTFILE").value);
        return name.empty() ? Result<RemoteHosts>(fail("--launcher qrsh: PE_HOSTFILE is not set; try qsub -pe"))
                            : of_hostfile(requested, name, facts);
    }
    const bool by_srun = requested.text(Flag::kLauncher) == "srun";
    const Result<void> sound = check_needs(requested, by_srun);
    return sound ? of_allocation(requested, host) : unexpected(sound.error());
}

}  // namespace ddl::plan
