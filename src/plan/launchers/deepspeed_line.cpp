#include "plan/launchers/deepspeed_line.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <utility>

#include "base/small_file.hpp"
#include "base/text.hpp"
#include "plan/config/env_file.hpp"
#include "plan/config/shell_value.hpp"
#include "plan/devices/devices.hpp"
#include "plan/flags/flag_words.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/host_facts.hpp"
#include "plan/launchers/deepspeed_hosts.hpp"
#include "plan/launchers/python_numbers.hpp"
#include "plan/quoted.hpp"
#include "plan/shell_words.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

using enum Support;

constexpr std::string_view kEnvFile = ".deepspeed_env";
constexpr int kPort = 29'500;
constexpr int kAgentsBehind = 3;  // the agents' port: behind MASTER_PORT and two that programs may take beside it

// A value of --launcher, and what becomes of the script's arguments on DeepSpeed's way from its runner to a worker.
struct Transport {
    std::string_view name;
    std::string_view ours;     // what starts an agent on each host
    bool by_shell = false;     // a remote shell reads them
    bool parses_again = true;  // launch.py or launcher_helper.py reads them with argparse
    bool tells_rank = true;    // launch.py adds --local_rank
};

constexpr std::array kLaunchers = {Transport{"pdsh", "pdsh", true},
                                   Transport{"ssh", "ssh"},
                                   Transport{"slurm", "srun", false, false, false},
                                   Transport{"openmpi", "mpirun", false, false, false},
                                   Transport{"mpich", "mpirun", false, true, false},
                                   Transport{"impi", "mpirun", false, false, false},
                                   Transport{"mvapich", "mpirun", false, false, false}};

// DeepSpeed quotes only arguments with a blank. The shell removes the quotes of the others, and drops empty ones.
std::vector<std::string> through_remote_shell(const std::vector<std::string>& script) {
    std::string text = shell_word(script.front());
    for (const std::string& argument : std::span(script).subspan(1)) {
        std::string escaped;
        for (const char c : argument) {
            escaped += c == '"' ? std::string("\\\"") : std::string(1, c);
        }
        text += " " + (argument.find(' ') == std::string::npos ? argument : '"' + escaped + '"');
    }
    return shell_split(text).value_or(script);  // DeepSpeed fails at an open quote
}

constexpr std::array kFlags = {
    ForeignFlag{"hostfile", "", 'H', "FILE", kSame, "file of hosts, with lines HOST slots=N [/job/hostfile]"},
    ForeignFlag{"include", "", 'i', "FILTER", kSame, "use only these hosts and slots: HOST[:N,N...]@HOST..."},
    ForeignFlag{"exclude", "", 'e', "FILTER", kSame, "skip these hosts and slots"},
    ForeignFlag{"num_nodes", "", '\0', "N", kSame, "use only the first N hosts"},
    ForeignFlag{"num_gpus", "num_accelerators", '\0', "N", kBetter,
                "start N workers on each host, on its first N visible devices"},
    ForeignFlag{"master_port", "", '\0', "PORT", kBetter, "MASTER_PORT [one node: a free one, so jobs do not collide]"},
    ForeignFlag{"master_addr", "", '\0', "HOST", kBetter, "MASTER_ADDR [127.0.0.1; several nodes: the first host]"},
    ForeignFlag{"node_rank", "", '\0', "N", kSame, "rank of this node, with --no_ssh"},
    ForeignFlag{"no_ssh", "", '\0', "", kSame,
                "do not use ssh; run this command on every node, each with its own --node_rank"},
    ForeignFlag{"module", "", '\0', "", kSame, "run a Python module, like python -m"},
    ForeignFlag{"no_python", "", '\0', "", kSame, "run the program directly, without Python"},
    ForeignFlag{"no_local_rank", "", '\0', "", kSame, "do not put --local_rank=N in front of the script's arguments"},
    ForeignFlag{"enable_each_rank_log", "", '\0', "DIR", kBetter,
                "write each rank's output to files in DIR, by rank and round"},
    ForeignFlag{"quiet", "", 'q', "", kSame, "hide ddlaunch's notes"},
    ForeignFlag{
        "launcher", "", '\0', "NAME", kBetter,
        "how to reach the hosts: pdsh, ssh, slurm (srun), openmpi, mpich, impi, mvapich (mpirun) [pdsh, else ssh]"},
    ForeignFlag{"launcher_args", "", '\0', "TEXT", kSame,
                "extra arguments for the --launcher program, quoted as in a shell"},
    ForeignFlag{"no_ssh_check", "", '\0', "", kNoEffect, "ddlaunch does not test ssh before the start"},
    ForeignFlag{"ssh_port", "", '\0', "PORT", kSame, "SSH port of the hosts"},
    ForeignFlag{"venv_script", "", '\0', "FILE", kBetter,
                "shell script to source on each host first, with any launcher"},
    ForeignFlag{"force_multi", "", '\0', "", kSame, "start remotely even if the hostfile has only one host"},
    ForeignFlag{"save_pid", "", '\0', "", kNoEffect, "a stop signal to the launcher ends all workers"},
    ForeignFlag{"log_level", "", '\0', "LEVEL", kSame,
                "debug, info, warning, error or critical; the last two are the same as --quiet"},
    ForeignFlag{
        "autotuning", "", '\0', "MODE", kRefused,
        "autotuning is not supported; run DeepSpeed's own `deepspeed --autotuning`, then launch with its result"},
    ForeignFlag{"bind_cores_to_rank", "", '\0', "", kBetter,
                "bind each worker to an equal share of the cores; needs no numactl"},
    ForeignFlag{"bind_core_list", "", '\0', "LIST", kSame,
                "CPUs that --bind_cores_to_rank divides among the workers, such as 0-15,32"},
    ForeignFlag{"elastic_training", "", '\0', "", kRefused, "try ddlaunch --nnodes MIN:MAX --rdzv-endpoint HOST:PORT"},
    ForeignFlag{"min_elastic_nodes", "", '\0', "N", kRefused,
                "try ddlaunch --nnodes MIN:MAX --rdzv-endpoint HOST:PORT"},
    ForeignFlag{"max_elastic_nodes", "", '\0', "N", kRefused,
                "try ddlaunch --nnodes MIN:MAX --rdzv-endpoint HOST:PORT"},
    ForeignFlag{"dry_run", "", '\0', "", kBetter, "print the launch plan without starting workers (ddlaunch only)"},
    ForeignFlag{"help", "", 'h', "", kSame, "print this help"},
};

class DeepspeedLine {
public:
    DeepspeedLine(ForeignWords words, const ForeignFacts& facts) : words_(std::move(words)), facts_(facts) {
    }

    Result<Requested> open() {
        requested_.worker_variables = WorkerVariables::kDeepspeed;
        requested_.alone_flag = "--num_nodes 1";
        set(Flag::kWorkerStore, "worker", "deepspeed");
        for (const auto step : {&DeepspeedLine::read_numbers, &DeepspeedLine::choose, &DeepspeedLine::place,
                                &DeepspeedLine::bind, &DeepspeedLine::choose_program, &DeepspeedLine::pass_on}) {
            if (const Result<void> done = (this->*step)(); !done) {
                return unexpected(done.error());
            }
        }
        return std::move(requested_);
    }

private:
    void set(Flag flag, std::string text, std::string origin) {
        requested_.set(flag, {std::move(text), std::move(origin), true});
    }

    [[nodiscard]] Result<std::optional<int>> number(std::string_view name, int least, int most) {
        const std::optional<std::int64_t> typed = python_int(words_.text(name));
        if (!words_.has(name) || typed == -1) {
            return std::nullopt;
        }
        if (least == 1 && typed == 0) {  // what a script has counted
            requested_.notes.push_back("--" + std::string(name) + " 0 means no limit, as in DeepSpeed");
            return std::nullopt;
        }
        const Result<int> value = parse_count(typed ? std::to_string(*typed) : words_.text(name), least, most);
        return value ? Result<std::optional<int>>(*value)
                     : fail("--" + std::string(name) + ": " + value.error().message);
    }

    Result<void> read_numbers() {
        const auto nodes = number("num_nodes", 1, kMaxNodes);
        const auto gpus = number("num_gpus", 1, kMaxWorkersPerNode);
        const auto rank = number("node_rank", 0, kMaxNodes - 1);
        const auto port = number("master_port", 0, 65'535);
        for (const auto* value : {&nodes, &gpus, &rank, &port}) {
            if (!*value) {
                return unexpected(value->error());
            }
        }
        numbers_ = {*nodes, *gpus};
        node_rank_ = *rank;
        master_port_ = *port;
        return {};
    }

    Result<void> choose() {
        Result<DeepspeedHosts> chosen = choose_hosts(words_, numbers_, facts_);
        if (!chosen) {
            return unexpected(chosen.error());
        }
        hosts_ = std::move(chosen->hosts);
        from_hostfile_ = chosen->from_hostfile;
        by_variable_ = chosen->by_variable;
        requested_.notes.insert(requested_.notes.end(), chosen->notes.begin(), chosen->notes.end());
        return {};
    }

    Result<void> place() {
        const bool several = hosts_.size() > 1 || (from_hostfile_ && words_.has("force_multi"));
        if (several && !words_.has("no_ssh")) {
            return reach_hosts();
        }
        if (hosts_.size() > 1) {
            return place_among_hosts();
        }
        if (master_port_ && *master_port_ != 0) {
            set(Flag::kMasterPort, std::to_string(*master_port_), "--master_port");
        }
        if (!words_.text("master_addr").empty() && from_hostfile_) {
            set(Flag::kMasterAddr, words_.text("master_addr"), "--master_addr");
        } else if (words_.has("master_addr")) {
            requested_.notes.emplace_back(
                "ignored (no effect): --master_addr (without a hostfile, the job runs only on this machine)");
        }
        if (numbers_.nodes || from_hostfile_) {  // otherwise a scheduler may know of more
            set(Flag::kNnodes, "1", numbers_.nodes ? "--num_nodes" : "hostfile");
        }
        if (!hosts_.empty()) {
            say_where_a_lone_host_runs();
            return take_slots(hosts_.front());
        }
        const Lookup visible = lookup(facts_.environment, kVisibleDevices);
        const bool named = !trim(visible.value).empty() && !words_.has("include");
        set(Flag::kNprocPerNode, named ? std::to_string(split(visible.value, ',').size()) : "gpu",
            named ? std::string(kVisibleDevices) : "--num_gpus");
        return {};
    }

    // DeepSpeed starts its workers here, whatever the host's name.
    void say_where_a_lone_host_runs() {
        const std::string& name = hosts_.front().host;
        const std::string host = name.substr(name.find('@') + 1);  // npos + 1 is 0
        const Result<std::string> here = facts_.read_file("/proc/sys/kernel/hostname");
        if (from_hostfile_ && here && !is_loopback_host(host) && first_label(host) != first_label(trim(*here))) {
            requested_.notes.push_back("the only host is " + name +
                                       ", but as with DeepSpeed its workers run here, on " + printable(trim(*here)) +
                                       "; --force_multi starts them on " + name);
        }
    }

    Result<void> take_slots(const HostSlots& host) {
        std::vector<std::string> slots;
        std::transform(host.slots.begin(), host.slots.end(), std::back_inserter(slots),
                       [](int slot) { return std::to_string(slot); });
        const std::string origin = numbers_.gpus ? "--num_gpus" : "slots of " + host.host;
        const std::string places = join(slots, ",");
        const Lookup visible = lookup(facts_.environment, kVisibleDevices);
        const bool narrowed = visible.found && !by_variable_;
        const Result<std::string> devices =
            devices_of_slots(places, narrowed ? std::optional(std::string(visible.value)) : std::nullopt);
        if (!devices) {
            return fail(origin + ": " + devices.error().message);
        }
        if (narrowed && *devices != places && *devices != visible.value) {
            requested_.notes.push_back(origin + ": " + places + ", counted within " + std::string(kVisibleDevices) +
                                       "=" + std::string(visible.value) + ", means GPU " + *devices);
        }
        set(Flag::kNprocPerNode, std::to_string(slots.size()), origin);
        requested_.environment.push_back({std::string(kVisibleDevices), *devices, origin});
        return {};
    }

    // MASTER_PORT is rank 0's own, so the agents meet elsewhere.
    Result<void> meet_at_first_host() {
        const std::string typed = words_.text("master_addr");
        const std::string& first = hosts_.front().host;
        const std::string master = typed.empty() ? first.substr(first.find('@') + 1) : typed;  // npos + 1 is 0
        const int port = master_port_.value_or(kPort);
        if (port == 0 || port + kAgentsBehind > 65'535) {
            return fail("--master_port: " + std::to_string(port) +
                        " cannot be used with several nodes; expected 1 to " + std::to_string(65'535 - kAgentsBehind) +
                        ", because ddlaunch also needs the port " + std::to_string(kAgentsBehind) + " above it");
        }
        if (hosts_.size() > 1 || !typed.empty()) {  // a lone host may not know itself by that name
            set(Flag::kMasterAddr, master, typed.empty() ? "first host" : "--master_addr");
        }
        set(Flag::kMasterPort, std::to_string(port), "--master_port");
        if (hosts_.size() > 1) {
            const bool bare_ipv6 = master.find(':') != std::string::npos && master.front() != '[';
            set(Flag::kNnodes, std::to_string(hosts_.size()), "hostfile");
            set(Flag::kRdzvEndpoint,
                (bare_ipv6 ? "[" + master + "]" : master) + ":" + std::to_string(port + kAgentsBehind),
                "--master_addr");
        }
        return read_env_files();
    }

    // With --no_ssh: this node's part alone.
    Result<void> place_among_hosts() {
        const std::string count = std::to_string(hosts_.size());
        if (!node_rank_) {
            return fail("--no_ssh: needs --node_rank N, from 0 to " + std::to_string(hosts_.size() - 1) +
                        "; start this command on each of the " + count + " hosts, or leave --no_ssh out");
        }
        if (static_cast<std::size_t>(*node_rank_) >= hosts_.size()) {
            return fail("--node_rank: " + std::to_string(*node_rank_) +
                        " is too high: ranks start at 0, and the number of hosts is " + count);
        }
        const auto is_this_one = [](const HostSlots& host) {
            return is_loopback_host(host.host.substr(host.host.find('@') + 1));
        };
        if (*node_rank_ > 0 && words_.text("master_addr").empty() && is_this_one(hosts_.front()) &&
            !std::all_of(hosts_.begin(), hosts_.end(), is_this_one)) {
            return fail("--no_ssh: the first host is " + hosts_.front().host +
                        ", a loopback name on this machine; use --master_addr HOST to give an address that the others "
                        "can reach");
        }
        set(Flag::kNodeRank, std::to_string(*node_rank_), "--node_rank");
        const Result<void> taken = take_slots(hosts_[static_cast<std::size_t>(*node_rank_)]);
        return taken ? meet_at_first_host() : taken;
    }

    // Their agents are started from here.
    Result<void> reach_hosts() {
        if (node_rank_) {
            requested_.notes.emplace_back("ignored (no effect): --node_rank (without --no_ssh)");
        }
        const std::string name = words_.has("launcher") ? lower_case(words_.text("launcher")) : "pdsh";
        const auto* known = std::find_if(kLaunchers.begin(), kLaunchers.end(),
                                         [&name](const auto& launcher) { return launcher.name == name; });
        if (known == kLaunchers.end()) {
            return fail("--launcher: " + quoted(name) +
                        " is not one of pdsh, ssh, slurm, openmpi, mpich, impi, mvapich");
        }
        transport_ = *known;
        requested_.set(Flag::kLauncher, {std::string(known->ours), "--launcher", words_.has("launcher")});
        for (const auto& [flag, ours] :
             {std::pair{"launcher_args", Flag::kLauncherArgs}, std::pair{"ssh_port", Flag::kSshPort},
              std::pair{"venv_script", Flag::kVenvScript}}) {
            if (!words_.text(flag).empty()) {
                set(ours, words_.text(flag), "--" + std::string(flag));
            }
        }
        if (known->ours != "ssh" && known->ours != "pdsh") {  // DeepSpeed needs the port for its test of ssh
            requested_.unset(Flag::kSshPort);
        }
        requested_.hosts = hosts_;
        return meet_at_first_host();
    }

    // The user's and the folder's, as DeepSpeed with several hosts. Either may be missing; both only where nobody has
    // named the file.
    Result<void> read_env_files() {
        const Lookup named = lookup(facts_.environment, "DS_ENV_FILE");
        const std::string file = named.value.empty() ? std::string(kEnvFile) : std::string(named.value);
        const std::string home(lookup(facts_.environment, "HOME").value);
        std::vector<std::string> paths = {file};
        if (!file.starts_with('/') && !home.empty()) {
            paths.insert(paths.begin(), home + "/" + file);
        }
        bool found = false;
        for (const std::string& path : paths) {
            const Result<std::string> text = facts_.read_file(path);
            if (!text && text.error().is_missing) {
                continue;
            }
            const Result<std::vector<Variable>> variables =
                text ? parse_env_file(*text, path) : unexpected(text.error());
            if (!variables) {
                return unexpected(variables.error());
            }
            found = true;
            add_env_lines(*variables);
        }
        if (requested_.hosts.empty()) {
            expand_env_here();
        }
        return found || named.value.empty()
                   ? Result<void>()
                   : fail("DS_ENV_FILE: there is no file " + join(paths, " or ") + "; expected lines NAME=VALUE");
    }

    // As in DeepSpeed, a name's last line takes the place of its first.
    void add_env_lines(const std::vector<Variable>& lines) {
        for (const Variable& line : lines) {
            const std::size_t place = env_places_.try_emplace(line.name, env_places_.size()).first->second;
            requested_.deepspeed_env.resize(env_places_.size());
            requested_.deepspeed_env[place] = line;
        }
    }

    // With --no_ssh DeepSpeed does not read the file, so a line that needs a shell is no reason to refuse the job.
    void expand_env_here() {
        std::vector<std::string> environment = facts_.environment;
        for (const Variable& line : std::exchange(requested_.deepspeed_env, {})) {
            if (const Result<Variable> variable = expand_variable(line, environment)) {
                requested_.inherited.push_back(*variable);
            } else {
                requested_.notes.push_back("ignored: " + variable.error().message);
            }
        }
    }

    Result<void> bind() {
        const std::string list = words_.text("bind_core_list");
        if (!words_.has("bind_cores_to_rank")) {
            if (!list.empty()) {
                requested_.notes.emplace_back("ignored (no effect): --bind_core_list (without --bind_cores_to_rank)");
            }
            return {};
        }
        if (lookup(facts_.environment, "KMP_AFFINITY").found) {
            return fail("--bind_cores_to_rank: KMP_AFFINITY is set, and would override the binding; unset it");
        }
        set(Flag::kBind, list.empty() ? "list" : "list:" + list,
            list.empty() ? "--bind_cores_to_rank" : "--bind_core_list");
        set(Flag::kOmp, "auto", "--bind_cores_to_rank");
        return {};
    }

    Result<void> choose_program() {
        if (words_.has("module") && words_.has("no_python")) {
            return fail("--module: contradicts --no_python; remove one of them");
        }
        if (words_.script.empty()) {
            return fail("no script to run; try: deepspeed --num_gpus 2 train.py");
        }
        const std::vector<std::string> sent = transport_.by_shell ? through_remote_shell(words_.script) : words_.script;
        if (sent != words_.script) {
            requested_.notes.emplace_back(
                "the script's arguments lose quotes, backslashes or empty words, as with DeepSpeed's pdsh launcher; "
                "--launcher ssh passes them as typed");
        }
        requested_.program = transport_.parses_again ? FlagWords(sent).rest_without_separator() : sent;
        requested_.macros = Macros::kNone;
        if (transport_.tells_rank && !words_.has("no_local_rank")) {
            requested_.program.insert(requested_.program.begin() + 1, kDeepspeedRankArgument);
        }
        if (words_.has("module")) {
            set(Flag::kModule, "1", "--module");
        } else {
            const bool direct = words_.has("no_python");
            set(direct ? Flag::kNoPython : Flag::kRunPath, "1", direct ? "--no_python" : "deepspeed");
        }
        return {};
    }

    Result<void> pass_on() {
        const std::string directory = words_.text("enable_each_rank_log");
        if (!directory.empty() && directory != "None") {
            if (facts_.read_file(directory)) {
                return fail("--enable_each_rank_log: " + directory + " is a file; expected a directory");
            }
            set(Flag::kLogDir, directory, "--enable_each_rank_log");
            set(Flag::kRedirects, "3", "--enable_each_rank_log");
        }
        pass_on_common(kFlags, words_, requested_);
        return pass_on_log_level();
    }

    Result<void> pass_on_log_level() {
        constexpr std::array<std::string_view, 5> kLevels = {"debug", "info", "warning", "error", "critical"};
        const std::string level = words_.has("log_level") ? words_.text("log_level") : "info";
        const auto* const known = std::find(kLevels.begin(), kLevels.end(), level);
        if (known == kLevels.end()) {
            return fail("--log_level: " + quoted(level) + " is not one of debug, info, warning, error, critical");
        }
        if (known - kLevels.begin() >= 3) {
            set(Flag::kQuiet, "1", "--log_level");
        }
        return {};
    }

    ForeignWords words_;
    const ForeignFacts& facts_;
    Requested requested_;
    std::vector<HostSlots> hosts_;                   // empty: this machine, with all its devices
    Transport transport_{};                          // without one, the runner starts launch.py itself
    std::map<std::string, std::size_t> env_places_;  // in deepspeed_env, by name
    bool from_hostfile_ = false;
    bool by_variable_ = false;
    DeepspeedNumbers numbers_;
    std::optional<int> node_rank_;
    std::optional<int> master_port_;
};

}  // namespace

std::span<const ForeignFlag> deepspeed_flags() {
    return kFlags;
}

Result<Requested> through_deepspeed(const std::vector<std::string>& words, const ForeignFacts& facts) {
    return translate_line(kFlags, words,
                          [&facts](ForeignWords read) { return DeepspeedLine(std::move(read), facts).open(); });
}

}  // namespace ddl::plan
