#include "plan/hosts/remote_plan.hpp"

#include <algorithm>
#include <array>
#include <numeric>

#include "base/secrets.hpp"
#include "base/text.hpp"
#include "plan/config/shell_value.hpp"
#include "plan/dry_run.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/flags/log_level.hpp"
#include "plan/flags/typed_variables.hpp"
#include "plan/hosts/remote_environment.hpp"
#include "plan/hosts/remote_hosts.hpp"
#include "plan/hosts/remote_launcher.hpp"
#include "plan/make_plan.hpp"
#include "plan/program/program_check.hpp"
#include "plan/program/program_choice.hpp"
#include "plan/program/python_call.hpp"
#include "plan/rendezvous/token.hpp"
#include "plan/shell_words.hpp"
#include "plan/supervision_derivation.hpp"

namespace ddl::plan {

namespace {

constexpr std::array kStarterFlags = {Flag::kHostfile,   Flag::kInclude,  Flag::kExclude, Flag::kNumNodes,
                                      Flag::kNumGpus,    Flag::kLauncher, Flag::kSshPort, Flag::kLauncherArgs,
                                      Flag::kRemotePath, Flag::kEnvFile,  Flag::kExport,  Flag::kSharedDir,
                                      Flag::kVenvScript, Flag::kDryRun};
// What would say twice where a node is.
constexpr std::array kContradicted = {Flag::kStandalone, Flag::kNodeRank, Flag::kLocalAddr};

// Judged on each host, by its own devices and cpus: this one may have others, or none.
constexpr std::array kOfTheMachine = {Flag::kDevices, Flag::kGpusPerWorker, Flag::kBind, Flag::kNumaBinding,
                                      Flag::kVirtualLocalRank};

// Of a scheduler's step or another launcher's job around this command: the agents are in none.
constexpr std::array<std::string_view, 6> kForeign = {"SLURM_", "OMPI_", "PMI", "PET_", "DDL_", "TORCHELASTIC_"};

bool starts_with_any(const std::string& text, auto& prefixes) {
    return std::any_of(prefixes.begin(), prefixes.end(),
                       [&text](std::string_view prefix) { return text.starts_with(prefix); });
}

void replace(Requested& requested, Flag flag, std::string text) {
    Setting setting = *requested[flag];
    setting.text = std::move(text);
    requested.set(flag, std::move(setting));
}

// As the flags say, else `first`; empty where it is a server (etcd) or no single host.
std::string meeting_host(const Requested& requested, const std::string& first) {
    if (requested.text(Flag::kRdzvBackend).starts_with("etcd")) {
        return "";
    }
    if (requested[Flag::kRdzvEndpoint]) {
        const Result<Endpoint> endpoint = parse_endpoint(requested.text(Flag::kRdzvEndpoint), 0);
        return endpoint ? endpoint->host : "";
    }
    const std::string master = requested.text(Flag::kMasterAddr);
    return master.empty() ? first : master;
}

// False for a name that means another machine to everybody (localhost), or nothing here: ssh alone knows it then.
bool may_be_known_to_all(const std::string& name, const RemoteFacts& facts) {
    if (is_loopback_host(name) || is_numeric_address(name) || !facts.addresses_of) {
        return !is_loopback_host(name);
    }
    const std::vector<std::string> addresses = facts.addresses_of(name);
    return !std::all_of(addresses.begin(), addresses.end(), is_loopback_host);
}

// In the flags that say where to meet, whoever has set them.
void rename_meeting_host(Requested& agent, const std::string& before, const std::string& after) {
    if (agent[Flag::kMasterAddr] && agent[Flag::kMasterAddr]->text == before) {
        replace(agent, Flag::kMasterAddr, after);
    }
    const Result<Endpoint> endpoint = parse_endpoint(agent.text(Flag::kRdzvEndpoint), 0);
    if (agent[Flag::kRdzvEndpoint] && endpoint && endpoint->host == before) {
        replace(agent, Flag::kRdzvEndpoint, endpoint->port == 0 ? after : host_and_port(after, endpoint->port));
    }
}

bool contains(const auto& flags, Flag flag) {
    return std::find(flags.begin(), flags.end(), flag) != flags.end();
}

constexpr std::string_view kUnknownYet = "FIRST-HOST";  // in the place of an address that has to be asked for

class Maker {
public:
    Maker(const Requested& requested, const HostFacts& host, const RemoteFacts& facts)
        : requested_(requested), host_(host), facts_(facts) {
    }

    Result<RemotePlan> make() {
        using Step = Result<void> (Maker::*)();
        for (const Step step :
             {&Maker::choose_hosts, &Maker::refuse, &Maker::choose_launcher, &Maker::name_first_host,
              &Maker::gather_variables, &Maker::share_token, &Maker::instruct_agents, &Maker::check_job}) {
            if (const Result<void> done = (this->*step)(); !done) {
                return unexpected(done.error());
            }
        }
        plan_.directory = facts_.directory;
        plan_.program = requested_.program;
        if (!plan_.program.empty()) {
            plan_.program.front() = by_same_path(plan_.program.front());
        }
        plan_.program.insert(plan_.program.begin(), "--");
        plan_.environment = std::move(environment_);
        plan_.log_level = choose_log_level(requested_).value_or(LogLevel::kInfo);  // a bad one is named by check_job()
        plan_.events_file = requested_.text(Flag::kEvents);
        return std::move(plan_);
    }

private:
    Result<void> choose_hosts() {
        Result<RemoteHosts> chosen = choose_remote_hosts(requested_, host_, facts_);
        if (!chosen) {
            return unexpected(chosen.error());
        }
        hosts_ = std::move(chosen->hosts);
        from_ = std::move(chosen->from);
        counted_ = chosen->counted;
        plan_.notes = requested_.notes;
        plan_.notes.insert(plan_.notes.end(), chosen->notes.begin(), chosen->notes.end());
        const std::string& first = hosts_.front().host;
        local_ = hosts_.size() == 1 && (first == "localhost" || first == "127.0.0.1" || first == host_.host_name);
        return {};
    }

    // A file's flags give way to typed hosts, not to those that it names itself.
    [[nodiscard]] bool is_said(Flag flag) const {
        return requested_.is_typed(flag) || (requested_.is_in_file(flag) && requested_.is_in_file(Flag::kHostfile));
    }

    Result<void> refuse() {
        for (const Flag flag : kContradicted) {
            if (is_said(flag)) {
                return fail(requested_[flag]->origin + ": contradicts " + from_ +
                            ", which already sets the hosts and their order");
            }
        }
        if (counted_ && is_said(Flag::kNprocPerNode)) {
            return fail(requested_[Flag::kNprocPerNode]->origin + ": contradicts " + from_ +
                        ", which already sets each host's number of workers");
        }
        if (is_said(Flag::kStdin) && requested_.text(Flag::kStdin) != "none") {
            return fail(
                requested_[Flag::kStdin]->origin +
                ": standard input cannot be sent to workers on other hosts; use none, and let them read a file");
        }
        return count_nodes();
    }

    // Hosts beyond the most that are wanted are spares. Others could join where the user says that the nodes meet.
    Result<void> count_nodes() {
        places_ = hosts_.size();
        const Result<NodeRange> wanted = parse_node_range(requested_.text(Flag::kNnodes));
        if (!is_said(Flag::kNnodes) || !wanted) {
            return {};  // a bad one is named by the job's own check
        }
        const bool meets_elsewhere = requested_[Flag::kRdzvEndpoint] || requested_[Flag::kMasterAddr];
        if (static_cast<std::size_t>(wanted->min) > hosts_.size() && (hosts_.size() == 1 || !meets_elsewhere)) {
            return fail(requested_[Flag::kNnodes]->origin + ": " + std::to_string(wanted->min) +
                        " nodes are needed, but " + from_ + " has " + std::to_string(hosts_.size()) +
                        " for this job; ask for fewer nodes, or add hosts");
        }
        places_ = std::min(places_, static_cast<std::size_t>(wanted->max));
        return {};
    }

    Result<void> choose_launcher() {
        if (local_) {
            return {};
        }
        Result<RemoteLauncher> chosen = choose_remote_launcher(requested_, host_, facts_);
        if (!chosen) {
            return unexpected(chosen.error());
        }
        launcher_ = std::move(*chosen);
        plan_.launcher_environment = launcher_.environment;
        if (!launcher_.note.empty()) {
            plan_.notes.push_back(launcher_.note);
        }
        const auto unnamed = std::find_if(hosts_.begin(), hosts_.end(),
                                          [this](const HostSlots& one) { return !launcher_.can_name(one.host); });
        return unnamed == hosts_.end() ? Result<void>()
                                       : fail(from_ + ": " + launcher_.before.front() + " cannot address " +
                                              unnamed->host + "; use a host name, or --launcher ssh");
    }

    // The others must know the first host by the name that they are told.
    Result<void> name_first_host() {
        const std::string first = without_user(hosts_.front().host);
        meeting_host_ = meeting_host(requested_, first);
        const bool one_machine = std::all_of(hosts_.begin(), hosts_.end(), [](const HostSlots& host) {
            return is_loopback_host(without_user(host.host));
        });
        const bool is_first = meeting_host_ == first || is_loopback_host(meeting_host_);
        if (hosts_.size() == 1 || one_machine || !is_first) {
            return {};
        }
        if (!facts_.first_host.empty()) {
            new_name_ = facts_.first_host;
        } else if (!may_be_known_to_all(meeting_host_, facts_)) {
            new_name_ = kUnknownYet;
            plan_.first_host = question();
        } else if (!is_numeric_address(first)) {
            plan_.first_name = first;
        }
        return {};
    }

    [[nodiscard]] FirstHost question() const {
        constexpr std::size_t kEnough = 3;
        FirstHost asked{hosts_.front().host, {}, {}};
        for (std::size_t rank = 1; rank < std::min(hosts_.size(), 1 + kEnough); ++rank) {
            asked.others.push_back(without_user(hosts_[rank].host));
        }
        const std::string first = without_user(asked.name);
        if (!is_loopback_host(first) && first != host_.host_name) {
            asked.command = command_for(launcher_, asked.name, agent_words("--address-for=" + join(asked.others, ",")));
        }
        return asked;
    }

    Result<void> gather_variables() {
        Result<std::vector<std::string>> variables = variables_for_hosts(requested_, host_, facts_);
        if (!variables) {
            return unexpected(variables.error());
        }
        environment_ = std::move(*variables);
        if (requested_.macros == Macros::kNone) {
            environment_.push_back(std::string(kNoMacrosVariable) + "=1");
        }
        return {};
    }

    // All hosts get this host's token, so that its commands reach the job.
    Result<void> share_token() {
        const std::optional<Setting>& file = requested_[Flag::kTokenFile];
        const Result<Token> given = find_token_or_standard(file ? std::optional(file->text) : std::nullopt, host_);
        if (!given) {
            return unexpected(given.error());
        }
        plan_.notes.insert(plan_.notes.end(), given->notes.begin(), given->notes.end());
        if (hosts_.size() == 1) {
            return {};  // nobody to prove it to
        }
        const Result<std::string> token = given->text.empty() ? facts_.make_token(given->file) : given->text;
        if (!token) {
            return unexpected(token.error());
        }
        const std::string start = std::string(kTokenVariable) + "=";
        std::erase_if(environment_, [&start](const std::string& one) { return one.starts_with(start); });
        environment_.push_back(start + *token);
        return {};
    }

    // One of the grid of ports outside the range of outgoing connections.
    [[nodiscard]] std::string endpoint() const {
        const unsigned long drawn = std::stoul(digest(host_.fresh_id).substr(0, 8), nullptr, 16);
        return host_and_port(new_name_.empty() ? without_user(hosts_.front().host) : new_name_,
                             static_cast<std::uint16_t>(20'000 + 4 * (drawn % 2'500)));
    }

    [[nodiscard]] Requested agent_flags(std::size_t rank, bool for_check = false) const {
        Requested agent;
        if (for_check) {
            agent.program = requested_.program;
        }
        for (const FlagInfo& entry : flag_table()) {
            const bool ours = contains(kStarterFlags, entry.flag) || contains(kContradicted, entry.flag) ||
                              entry.flag == Flag::kTokenFile ||  // its text goes with the variables
                              (counted_ && entry.flag == Flag::kNprocPerNode);
            const bool judged_there = for_check && contains(kOfTheMachine, entry.flag);
            if (!ours && !judged_there && requested_[entry.flag]) {
                agent.set(entry.flag, *requested_[entry.flag]);
            }
        }
        if (const std::optional<Setting> python = agent[Flag::kPython]) {
            agent.set(Flag::kPython, {by_same_path(python->text), python->origin, true});
        }
        if (!new_name_.empty()) {
            rename_meeting_host(agent, meeting_host_, new_name_);
        }
        const auto set = [this, &agent](Flag flag, std::string text) {
            agent.set(flag, {std::move(text), from_, true});
        };
        if (counted_) {
            set(Flag::kNprocPerNode, std::to_string(hosts_[rank].slots.size()));
        } else if (!agent[Flag::kNprocPerNode]) {
            set(Flag::kNprocPerNode, "auto");
        }
        if (requested_.worker_variables == WorkerVariables::kDeepspeed) {
            set(Flag::kWorkerVariables, "deepspeed");
        }
        if (!agent[Flag::kRdzvId]) {
            set(Flag::kRdzvId, host_.fresh_id);
        }
        if (rank > 0) {
            set(Flag::kQuiet, "1");  // notes are the first one's
        }
        if (rank > 0 && agent[Flag::kDebugLog]) {  // the hosts may share a folder
            set(Flag::kDebugLog, agent.text(Flag::kDebugLog) + "." + std::to_string(rank));
        }
        if (hosts_.size() == 1) {
            set(Flag::kStandalone, "1");
            set(Flag::kNnodes, "1");
            return agent;
        }
        if (rank < places_) {
            set(Flag::kNodeRank, std::to_string(rank));
        }
        if (requested_[Flag::kConfig]) {
            set(Flag::kConfig, "");  // all of it is here already
        }
        if (!is_said(Flag::kNnodes)) {
            set(Flag::kNnodes, std::to_string(hosts_.size()));
        }
        if (!agent[Flag::kRdzvEndpoint] && !agent[Flag::kMasterAddr]) {
            // Known here, whatever the first host's name means on it, and if several hosts are one machine.
            const std::string typed = agent.text(Flag::kRdzvConf);
            set(Flag::kRdzvEndpoint, endpoint());
            set(Flag::kRdzvConf, (rank == 0 ? "is_host=1" : "is_host=0") + (typed.empty() ? "" : "," + typed));
        }
        if (agent[Flag::kRdzvEndpoint] && !agent[Flag::kRdzvBackend]) {  // with a node rank it would mean static
            set(Flag::kRdzvBackend, "c10d");
        }
        return agent;
    }

    [[nodiscard]] static std::vector<std::string> words(const Requested& agent) {
        std::vector<std::string> arguments;
        for (const FlagInfo& entry : flag_table()) {
            const std::optional<Setting>& setting = agent[entry.flag];
            if (setting && entry.takes_value()) {
                arguments.push_back(spelling(entry.flag) + "=" + setting->text);
            } else if (setting && setting->text == "1") {
                arguments.push_back(spelling(entry.flag));
            }
        }
        return arguments;
    }

    // Not where slots are the first ones: then local ranks say the same, and the host's own setting holds. DeepSpeed's
    // workers always find them.
    [[nodiscard]] std::optional<std::string> chosen_devices(const std::vector<int>& slots) const {
        std::vector<std::string> texts;
        bool first_ones = requested_.worker_variables != WorkerVariables::kDeepspeed;
        for (const int slot : slots) {
            first_ones = first_ones && slot == static_cast<int>(texts.size());
            texts.push_back(std::to_string(slot));
        }
        return first_ones ? std::nullopt : std::optional(std::string(kSlotsVariable) + "=" + join(texts, ","));
    }

    // "python" is looked up here: the shell that ssh starts has another PATH.
    [[nodiscard]] std::string by_same_path(const std::string& name) const {
        const bool theirs =
            requested_[Flag::kVenvScript] || lookup(environment_, "PATH").found || lookup(environment_, "$PATH").found;
        const bool bare = is_python_name(name) && name.find('/') == std::string::npos;
        const std::string here =
            bare && !theirs ? find_in_path(host_, lookup(host_.environment, "PATH").value, name) : "";
        return here.empty() ? name : absolute(here);
    }

    [[nodiscard]] std::string absolute(const std::string& path) const {
        return path.starts_with('/') ? path : facts_.directory + "/" + path;
    }

    // What runs there, told by `order`; behind a script that has the say about PATH and the like.
    [[nodiscard]] std::vector<std::string> agent_words(const std::string& order) const {
        const std::string typed = requested_.text(Flag::kRemotePath);
        std::vector<std::string> words = {typed.empty() ? facts_.own_path : typed, order};
        if (const std::string script = requested_.text(Flag::kVenvScript); !script.empty()) {
            words.insert(words.begin(), {"bash", "-c", R"(source "$0" && exec "$@")", absolute(script)});
        }
        return words;
    }

    void say_how_to_start(RemoteHost& host, std::size_t rank) const {
        if (local_) {
            host.command = agent_words("--from-starter");
        } else if (launcher_.forwards_input()) {
            host.command = command_for(launcher_, host.name, agent_words("--from-starter"));
            host.ends_with_input = launcher_.ends_with_input();
        } else {
            const std::string typed = requested_.text(Flag::kSharedDir);
            host.job_file =
                absolute(typed.empty() ? "" : typed + "/") + ".ddlaunch-" + host_.fresh_id + "." + std::to_string(rank);
            host.command = command_for(launcher_, host.name, agent_words("--from-starter=" + host.job_file));
            host.messenger = command_for(launcher_, host.name, agent_words("--tell-agent=" + host.job_file + ":"));
        }
    }

    Result<void> instruct_agents() {
        for (std::size_t rank = 0; rank < hosts_.size(); ++rank) {
            RemoteHost host;
            host.name = hosts_[rank].host;
            host.workers = counted_
                               ? static_cast<int>(hosts_[rank].slots.size())
                               : parse_count(requested_.text(Flag::kNprocPerNode), 1, kMaxWorkersPerNode).value_or(0);
            host.arguments = words(agent_flags(rank));
            if (std::optional<std::string> devices = chosen_devices(hosts_[rank].slots)) {
                host.environment.push_back(std::move(*devices));
            }
            say_how_to_start(host, rank);
            plan_.hosts.push_back(std::move(host));
        }
        return {};
    }

    // The first host's plan, as if it were made there.
    Result<void> check_job() {
        HostFacts there = host_;
        there.is_another = true;
        there.host_name = without_user(hosts_.front().host);
        std::erase_if(there.environment, [](const std::string& one) { return starts_with_any(one, kForeign); });
        Requested agent = agent_flags(0, true);
        std::vector<Variable> variables;
        std::vector<std::string> shell = there.environment;
        shell.push_back("HOSTNAME=" + there.host_name);
        for (const Variable& line : requested_.deepspeed_env) {
            const Result<Variable> variable = expand_variable(line, shell);
            if (!variable) {
                return unexpected(variable.error());
            }
            // A PATH for the workers alone finds their program, but does not choose Python.
            (line.name == "PATH" ? agent.inherited : variables).push_back(*variable);
        }
        variables.insert(variables.end(), requested_.inherited.begin(), requested_.inherited.end());
        std::vector<std::string> first;  // where a look-up finds them, the last of a name before the others
        std::transform(variables.rbegin(), variables.rend(), std::back_inserter(first),
                       [](const Variable& variable) { return variable.name + "=" + variable.value; });
        there.environment.insert(there.environment.begin(), std::make_move_iterator(first.begin()),
                                 std::make_move_iterator(first.end()));
        const Result<LaunchPlan> plan = make_plan(agent, there);
        if (!plan) {
            return unexpected(plan.error());
        }
        const Result<std::vector<std::string>> notes = check_typed_variables(variables, *plan);
        if (!notes) {
            return unexpected(notes.error());
        }
        plan_.notes.insert(plan_.notes.end(), notes->begin(), notes->end());
        plan_.shutdown_timeout = std::max(plan->supervision.shutdown_timeout, plan->supervision.restart_grace);
        plan_.ends_at = plan->supervision.uses_early_warning ? time_limit_of(host_) : std::nullopt;
        plan_.job_settings = describe_job_settings(*plan);
        plan_.stop = plan->platform.stop;
        plan_.lease_timeout = plan->job.lease;
        plan_.waits_out_interruptions = plan->job.interruption > Duration::zero();
        plan_.rejoin_timeout = plan->job.rejoin_timeout;
        if (const std::string python = python_for_hosts(requested_, host_, environment_, plan->program);
            !python.empty()) {
            environment_.push_back("PYTHON_EXEC=" + absolute(python));
        }
        const bool fixed_places = plan->rendezvous.kind == Rendezvous::kStatic || !plan->master_addr.empty();
        if (places_ < hosts_.size() && fixed_places) {
            return fail(requested_[Flag::kNnodes]->origin + ": " + std::to_string(places_) + " of " +
                        std::to_string(hosts_.size()) + " hosts leaves spares, but " + spelling(Flag::kMasterAddr) +
                        " does not allow spares; try --num-nodes " + std::to_string(places_));
        }
        return {};
    }

    const Requested& requested_;
    const HostFacts& host_;
    const RemoteFacts& facts_;
    std::vector<HostSlots> hosts_;
    std::string from_;          // who says them
    bool counted_ = true;       // and their slots
    std::size_t places_ = 0;    // of nodes that take part; the hosts beyond are spares
    bool local_ = false;        // the only host is this one
    std::string meeting_host_;  // as it is known here
    std::string new_name_;      // what the others call it; empty: the same
    RemoteLauncher launcher_;
    std::vector<std::string> environment_;
    RemotePlan plan_;
};

std::string names_of(const std::vector<std::string>& variables) {
    std::vector<std::string> names;
    for (const std::string& variable : variables) {
        names.push_back(variable.substr(0, variable.find('=')));
    }
    return names.empty() ? "none" : join(names, " ");
}

}  // namespace

bool names_hosts(const Requested& requested) {
    // What a file says beside that is for launches of which the hosts are typed.
    const std::string launcher = requested.is_in_file(Flag::kLauncher) ? requested.text(Flag::kLauncher) : "";
    const bool by_file = requested.is_in_file(Flag::kHostfile) || launcher == "srun" || launcher == "qrsh";
    return by_file || !requested.hosts.empty() ||
           std::any_of(kStarterFlags.begin(), kStarterFlags.end(),
                       [&requested](Flag flag) { return flag != Flag::kDryRun && requested.is_typed(flag); });
}

Result<RemotePlan> make_remote_plan(const Requested& requested, const HostFacts& host, const RemoteFacts& facts) {
    return Maker(with_program_as_run(requested, host), host, facts).make();
}

std::string describe(const RemotePlan& plan) {
    std::string text = "on every host\n";
    text += "  folder:      " + plan.directory + "\n";
    text += "  program:     " + command_line(without_secrets({plan.program.begin() + 1, plan.program.end()})) + "\n";
    text += "  variables:   " + names_of(plan.environment) + "\n";
    if (plan.first_host) {
        text += "  " + std::string(kUnknownYet) + ":  the address of " + plan.first_host->name +
                ", which that host reports before the start\n";
    }
    text += plan.job_settings;
    for (const RemoteHost& host : plan.hosts) {
        text += "\nhost " + host.name + ": " +
                (host.workers == 0 ? std::string("one worker per GPU, or else per CPU")
                                   : std::to_string(host.workers) + " workers") +
                "\n";
        text += "  started by:  " + printable(command_line(host.command)) + "\n";
        text += "  runs there:  ddlaunch " + printable(command_line(without_secrets(host.arguments))) + " -- ...\n";
        if (!host.environment.empty()) {
            text += "  variables:   " + names_of(host.environment) + "\n";
        }
    }
    return text;
}

}  // namespace ddl::plan
