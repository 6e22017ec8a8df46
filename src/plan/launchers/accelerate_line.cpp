#include "plan/launchers/accelerate_line.hpp"

#include <algorithm>
#include <array>
#include <numeric>
#include <utility>

#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/host_facts.hpp"
#include "plan/hosts/hostfile.hpp"
#include "plan/launchers/accelerate_choices.hpp"
#include "plan/launchers/accelerate_environment.hpp"
#include "plan/launchers/deepspeed_hosts.hpp"
#include "plan/launchers/deepspeed_line.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

constexpr int kAgentsBehind = 3;  // as for deepspeed: behind MASTER_PORT and two that programs may take beside it

class AccelerateLine {
public:
    AccelerateLine(ForeignWords words, const ForeignFacts& facts) : words_(std::move(words)), facts_(facts) {
    }

    Result<Requested> open() {
        requested_.alone_flag = "--num_machines 1";
        for (const auto step : {&AccelerateLine::gather, &AccelerateLine::count, &AccelerateLine::place,
                                &AccelerateLine::choose_program, &AccelerateLine::pass_on}) {
            if (const Result<void> done = (this->*step)(); !done) {
                return unexpected(done.error());
            }
        }
        tell_workers();
        return std::move(requested_);
    }

private:
    void set(Flag flag, std::string text, std::string origin) {
        requested_.set(flag, {std::move(text), std::move(origin), true});
    }

    [[nodiscard]] std::string origin(std::string_view name) const {
        return choices_.origin(name);
    }

    [[nodiscard]] unexpected<Error> refuse(std::string_view name, const std::string& why) const {
        return choices_.refuse(name, why);
    }

    Result<void> gather() {
        Result<AccelerateRequest> gathered = gather_accelerate(words_, facts_);
        if (!gathered) {
            return unexpected(gathered.error());
        }
        choices_ = std::move(gathered->choices);
        way_ = gathered->way;
        words_.values["rdzv_conf"] = gathered->rdzv_conf;
        requested_.notes = std::move(gathered->notes);
        return {};
    }

    [[nodiscard]] Result<std::optional<int>> number(std::string_view name, int least, int most) const {
        if (choices_.find(name) == nullptr || choices_.text(name) == "-1" || is_word(choices_.text(name))) {
            return std::nullopt;
        }
        const Result<int> value = parse_count(choices_.text(name), least, most);
        if (!value) {
            return refuse(name, value.error().message);
        }
        return *value;
    }

    // What torchrun's --nproc_per_node takes instead of a number, too.
    [[nodiscard]] static bool is_word(std::string_view text) {
        return text == "auto" || text == "gpu" || text == "cpu";
    }

    Result<void> count() {
        const auto processes = number("num_processes", 0, kMaxNodes * kMaxWorkersPerNode);
        const auto machines = number("num_machines", 1, kMaxNodes);
        const auto port = number("main_process_port", 0, 65'535);
        const auto rank = number("machine_rank", 0, kMaxNodes - 1);
        for (const auto* value : {&processes, &machines, &port, &rank}) {
            if (!*value) {
                return unexpected(value->error());
            }
        }
        machines_ = machines->value_or(1);
        port_ = *port;
        rank_ = *rank;
        if (words_.has("multi_gpu") && *processes && **processes < 2) {
            return refuse("num_processes", "--multi_gpu needs 2 or more");
        }
        // Where nothing is said of machines, a scheduler may know of several.
        if (*machines || *processes || is_word(choices_.text("num_processes"))) {
            set(Flag::kNnodes, std::to_string(machines_), origin("num_machines"));
        }
        return count_workers(*processes);
    }

    Result<void> count_workers(std::optional<int> processes) {
        if (!way_.simple && (words_.has("multi_gpu") || choices_.text("distributed_type") == "MULTI_GPU")) {
            requested_.gpu_for_each = words_.has("multi_gpu") ? "--multi_gpu" : "distributed_type: MULTI_GPU";
        }
        requested_.worker_variables = way_.simple ? WorkerVariables::kUnlessAlone : WorkerVariables::kTorchrun;
        const std::string text = choices_.text("num_processes");
        // Processors alone are shared out without the tool's MPI; its one process is one here, too, where devices are.
        if (way_.simple && !way_.cpu && machines_ == 1 && choices_.text("distributed_type") == "NO") {
            if (!words_.has("num_processes")) {
                note_one_process(processes);
                set(Flag::kNprocPerNode, "1", origin("distributed_type"));
                return {};
            }
        }
        if (is_word(text)) {
            set(Flag::kNprocPerNode, way_.cpu ? "cpu" : text, origin("num_processes"));
            return {};
        }
        if (processes.value_or(0) == 0) {
            set(Flag::kNprocPerNode, way_.cpu ? "1" : "gpu", "--num_processes");
            requested_.one_without_gpus = true;
            return {};
        }
        if (*processes < machines_) {
            return refuse("num_processes", std::to_string(*processes) + " workers are too few for " +
                                               std::to_string(machines_) +
                                               " machines; give the total number of workers on all machines");
        }
        const int each = *processes / machines_;
        if (each * machines_ != *processes) {
            requested_.notes.push_back(origin("num_processes") + ": " + std::to_string(*processes) + " workers on " +
                                       std::to_string(machines_) + " machines: " + std::to_string(each) +
                                       " on each; the remainder is not started");
        }
        const std::string ids = choices_.text("gpu_ids");
        const bool one_device = !ids.empty() && ids != "all" && ids.find(',') == std::string::npos;
        if (one_device && each > 1 && machines_ == 1 && choices_.text("distributed_type").starts_with("MULTI_G")) {
            return refuse("gpu_ids", "one device for " + std::to_string(each) +
                                         " workers is too few; list more devices, or use all");
        }
        set(Flag::kNprocPerNode, std::to_string(each), origin("num_processes"));
        return {};
    }

    void note_one_process(std::optional<int> processes) {
        if (processes.value_or(1) > 1) {
            requested_.notes.push_back(origin("distributed_type") +
                                       ": NO means one process, so num_processes: " + std::to_string(*processes) +
                                       " has no effect; expected distributed_type: MULTI_GPU, or --num_processes");
        }
    }

    Result<void> place() {
        if (const std::string host = choices_.text("main_process_ip");
            machines_ > 1 && host.find('@') != std::string::npos) {
            return refuse("main_process_ip", quoted(host) + " has a user name; give only the address of machine 0");
        }
        if (machines_ > 1 && way_.deepspeed && choices_.text("deepspeed_multinode_launcher") != "standard") {
            return place_by_deepspeed();
        }
        const bool by_mpirun = machines_ > 1 && way_.simple && !choices_.text("mpirun_hostfile").empty();
        // mpirun would leave the port to rank 0, too. Machines that are started by hand may reach no other port.
        if (way_.simple && way_.cpu && (machines_ == 1 || by_mpirun)) {
            set(Flag::kWorkerStore, "worker", "accelerate");
        }
        if (by_mpirun) {
            return place_by_mpirun();
        }
        if (machines_ > 1) {
            return place_among_machines();
        }
        if (const Lookup nodes = lookup(facts_.environment, variable_name(Flag::kNnodes));
            parse_node_range(nodes.value).value_or(NodeRange{}).max > 1) {
            requested_.notes.push_back("PET_NNODES=" + std::string(nodes.value) +
                                       " is ignored, so this machine runs a job of its own; for one job on all " +
                                       "machines, give --num_machines, --machine_rank and --main_process_ip");
        }
        if (port_.value_or(0) != 0) {
            set(Flag::kMasterPort, std::to_string(*port_), origin("main_process_port"));
        }
        return {};
    }

    // Its own launcher, on each machine (nossh) or here for all: the workers are where its hostfile says, and find its
    // variables.
    Result<void> place_by_deepspeed() {
        const std::string file = choices_.text("deepspeed_hostfile");
        if (const auto text = facts_.read_file(file.empty() ? std::string(kDefaultHostfile) : file); !text) {
            return refuse("deepspeed_hostfile",
                          text.error().message + "; expected the " + std::to_string(machines_) +
                              " machines in lines HOST slots=N; without such a file start this command on each of them "
                              "with --deepspeed_multinode_launcher standard --machine_rank N");
        }
        const bool on_each = choices_.text("deepspeed_multinode_launcher") == "nossh";
        std::vector<std::string> words = {on_each ? "--no_ssh" : "--no_local_rank"};
        const auto add = [&](std::string_view name, const std::string& flag) {
            const std::string text = choices_.text(name);
            if (!text.empty()) {
                words.push_back("--" + flag + "=" + text);
            }
            return !text.empty();
        };
        add("deepspeed_hostfile", "hostfile");
        add(on_each ? "machine_rank" : "deepspeed_multinode_launcher", on_each ? "node_rank" : "launcher");
        add("main_process_ip", "master_addr");
        add("main_process_port", "master_port");
        const bool filtered =
            add("deepspeed_exclusion_filter", "exclude") || add("deepspeed_inclusion_filter", "include");
        if (!filtered && !requested_.one_without_gpus) {
            words.push_back("--num_gpus=" + requested_[Flag::kNprocPerNode]->text);
        }
        for (const char* flag : {"module", "no_python"}) {
            if (words_.has(flag)) {
                words.push_back("--" + std::string(flag));
            }
        }
        words.insert(words.end(), words_.script.begin(), words_.script.end());
        Result<Requested> placed = through_deepspeed(words, facts_);
        if (!placed) {
            return fail("DeepSpeed's launcher: " + placed.error().message);
        }
        placed->notes.insert(placed->notes.end(), requested_.notes.begin(), requested_.notes.end());
        requested_ = std::move(*placed);
        if (!requested_.inherited.empty() || !requested_.deepspeed_env.empty()) {
            requested_.inherited.clear();
            requested_.deepspeed_env.clear();
            requested_.notes.emplace_back(
                ".deepspeed_env is ignored, because accelerate leaves settings of earlier launches in it; workers get "
                "this shell's variables");
        }
        if (!requested_.hosts.empty()) {
            set(Flag::kExport, join(names_for_all_hosts(facts_.environment), ","), "accelerate");
        }
        return {};
    }

    // One command for all machines: their agents are started from here.
    Result<void> place_by_mpirun() {
        if (is_word(choices_.text("num_processes"))) {
            return refuse("num_processes", "must be a number when mpirun_hostfile is used");
        }
        const std::string file = choices_.text("mpirun_hostfile");
        const Result<std::string> text = facts_.read_file(file);
        const Result<std::vector<std::string>> hosts = text ? hosts_of_mpi(*text, file) : unexpected(text.error());
        if (!hosts) {
            return refuse("mpirun_hostfile", hosts.error().message);
        }
        if (hosts->size() < static_cast<std::size_t>(machines_)) {
            return refuse("mpirun_hostfile", file + " names " + std::to_string(hosts->size()) + " of the " +
                                                 std::to_string(machines_) + " machines; expected a line for each");
        }
        std::vector<int> slots(
            static_cast<std::size_t>(parse_integer(requested_[Flag::kNprocPerNode]->text).value_or(1)));
        std::iota(slots.begin(), slots.end(), 0);
        for (int i = 0; i < machines_; ++i) {
            requested_.hosts.push_back({(*hosts)[static_cast<std::size_t>(i)], slots});
        }
        requested_.set(Flag::kNprocPerNode, {std::to_string(slots.size()), origin("num_processes"), false});
        requested_.set(Flag::kLauncher, {"mpirun", origin("mpirun_hostfile"), false});
        set(Flag::kExport, join(names_for_all_hosts(facts_.environment), ","), "accelerate");
        const std::string& first = hosts->front();
        choices_.values.try_emplace(
            "main_process_ip", AccelerateChoices::Value{first.substr(first.find('@') + 1), origin("mpirun_hostfile")});
        return meet_at_main_process();
    }

    Result<void> place_among_machines() {
        const std::string host = choices_.text("main_process_ip");
        if (host.empty()) {
            return refuse("main_process_ip", std::to_string(machines_) +
                                                 " machines need the address of machine 0, the same on all of them");
        }
        if (!rank_) {
            return refuse("machine_rank", "must say which of the " + std::to_string(machines_) +
                                              " machines this is; expected 0 to " + std::to_string(machines_ - 1));
        }
        set(Flag::kNodeRank, std::to_string(*rank_), origin("machine_rank"));
        return meet_at_main_process();
    }

    Result<void> meet_at_main_process() {
        const std::string host = choices_.text("main_process_ip");
        const int port = port_.value_or(kAcceleratePort);
        if (port == 0 || port + kAgentsBehind > 65'535) {
            return refuse("main_process_port", std::to_string(port) +
                                                   " cannot be used with several machines; expected 1 to " +
                                                   std::to_string(65'535 - kAgentsBehind));
        }
        const std::string backend = choices_.text("rdzv_backend");
        const bool is_static = backend.empty() || backend == "static";
        if (is_static) {
            set(Flag::kMasterAddr, host, origin("main_process_ip"));
            set(Flag::kMasterPort, std::to_string(port), origin("main_process_port"));
        } else {
            set(Flag::kRdzvBackend, backend, origin("rdzv_backend"));
        }
        if (!is_static || requested_[Flag::kWorkerStore]) {
            const int agents = port + (is_static ? kAgentsBehind : 0);
            set(Flag::kRdzvEndpoint, host_and_port(host, static_cast<std::uint16_t>(agents)),
                origin("main_process_ip"));
        }
        return {};
    }

    Result<void> choose_program() {
        if (words_.has("module") && words_.has("no_python")) {
            return fail("--module: contradicts --no_python; remove one of them");
        }
        if (words_.script.empty()) {
            return fail("no script to run; try: accelerate launch --num_processes 2 train.py");
        }
        if (requested_.worker_variables == WorkerVariables::kDeepspeed) {
            return {};  // by DeepSpeed's line
        }
        requested_.program = words_.script;
        requested_.macros = way_.simple ? Macros::kNone : Macros::kTorchrun;
        const Flag flag = words_.has("module")      ? Flag::kModule
                          : words_.has("no_python") ? Flag::kNoPython
                                                    : Flag::kRunPath;
        set(flag, "1", flag == Flag::kRunPath ? "accelerate" : spelling(flag));
        return {};
    }

    Result<void> pass_on() {
        constexpr std::array kPassed = {std::pair{"role", Flag::kRole}, std::pair{"rdzv_conf", Flag::kRdzvConf},
                                        std::pair{"max_restarts", Flag::kMaxRestarts}, std::pair{"tee", Flag::kTee},
                                        std::pair{"log_dir", Flag::kLogDir}};
        for (const auto& [name, flag] : kPassed) {
            if (!words_.text(name).empty()) {
                set(flag, words_.text(name), "--" + std::string(name));
            } else if (!lookup(facts_.environment, variable_name(flag)).value.empty()) {
                requested_.notes.push_back(variable_name(flag) + " is ignored, as by Accelerate; try --" + name);
            }
        }
        pass_on_common(accelerate_flags(), words_, requested_);
        return {};
    }

    void tell_workers() {
        const std::vector<Variable> told = accelerate_environment(choices_, way_);
        requested_.environment.insert(requested_.environment.begin(), told.begin(), told.end());
        if (way_.deepspeed) {
            const std::string inherited(lookup(facts_.environment, "PYTHONPATH").value);
            const std::string path = inherited + (inherited.empty() ? "" : ":") + facts_.folder;
            requested_.environment.push_back({"PYTHONPATH", path, "accelerate"});
        }
        const bool inherited = !lookup(facts_.environment, "OMP_NUM_THREADS").value.empty();
        if (words_.has("num_cpu_threads_per_process")) {
            set(Flag::kOmp, choices_.text("num_cpu_threads_per_process"), "--num_cpu_threads_per_process");
        } else if (!inherited && !way_.deepspeed) {
            set(Flag::kOmp, way_.cpu ? "auto" : "1", "accelerate");
        }
    }

    ForeignWords words_;
    const ForeignFacts& facts_;
    Requested requested_;
    AccelerateChoices choices_;
    AccelerateWay way_;
    int machines_ = 1;
    std::optional<int> rank_;
    std::optional<int> port_;
};

}  // namespace

Result<Requested> through_accelerate(const std::vector<std::string>& words, const ForeignFacts& facts) {
    return translate_line(accelerate_flags(), words,
                          [&facts](ForeignWords read) { return AccelerateLine(std::move(read), facts).open(); });
}

}  // namespace ddl::plan
