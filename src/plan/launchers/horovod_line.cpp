#include "plan/launchers/horovod_line.hpp"

#include <algorithm>
#include <array>
#include <numeric>

#include "base/text.hpp"
#include "plan/config/config_tree.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/launchers/horovod_environment.hpp"
#include "plan/launchers/horovod_settings.hpp"
#include "plan/quoted.hpp"
#include "plan/shell_words.hpp"

namespace ddl::plan {

namespace {

using enum Support;

constexpr std::string_view kElastic =
    "try ddlaunch --env HOROVOD_CONTROLLER=gloo --nnodes MIN:MAX --rdzv-endpoint HOST:PORT --max-restarts N train.py";
constexpr std::string_view kNoMpi = "ddlaunch runs Horovod with Gloo only; for MPI, start the program with mpirun";
constexpr std::string_view kOwn = "reports on Horovod itself; use the real horovodrun";

constexpr std::array kFlags = {
    ForeignFlag{"num_proc", "np", '\0', "N", kSame, "total number of workers; also -np N"},
    ForeignFlag{"hosts", "", 'H', "HOST:N,...", kSame, "hosts, and the number of workers on each [this machine]"},
    ForeignFlag{"hostfile", "hostfile", '\0', "FILE", kSame, "file of hosts, with lines HOST slots=N"},
    ForeignFlag{"ssh_port", "", 'p', "PORT", kSame, "SSH port of the hosts"},
    ForeignFlag{"ssh_identity_file", "", 'i', "FILE", kSame, "private key for ssh"},
    ForeignFlag{"start_timeout", "", '\0', "SECONDS", kBetter, "how long to wait for all hosts to join [600]"},
    ForeignFlag{"network_interfaces", "network_interface", '\0', "NAME,...", kSame,
                "interfaces for NCCL; Gloo uses the first [the one that leads to the first host]"},
    ForeignFlag{"output_filename", "", '\0', "DIR", kBetter, "also write each rank's output to files in DIR"},
    ForeignFlag{"config_file", "", '\0', "FILE", kSame, "YAML file of the settings below; flags override it"},
    ForeignFlag{"gloo", "", '\0', "", kSame, "use Gloo, which ddlaunch always does"},
    ForeignFlag{"fusion_threshold_mb", "", '\0', "N", kSame, "sets HOROVOD_FUSION_THRESHOLD, converted to bytes"},
    ForeignFlag{"cycle_time_ms", "", '\0', "X", kSame, "sets HOROVOD_CYCLE_TIME"},
    ForeignFlag{"cache_capacity", "", '\0', "N", kSame, "sets HOROVOD_CACHE_CAPACITY"},
    ForeignFlag{"hierarchical_allreduce", "", '\0', "", kSame, "sets HOROVOD_HIERARCHICAL_ALLREDUCE=1"},
    ForeignFlag{"no_hierarchical_allreduce", "", '\0', "", kSame, "sets HOROVOD_HIERARCHICAL_ALLREDUCE=0"},
    ForeignFlag{"hierarchical_allgather", "", '\0', "", kSame, "sets HOROVOD_HIERARCHICAL_ALLGATHER=1"},
    ForeignFlag{"no_hierarchical_allgather", "", '\0', "", kSame, "sets HOROVOD_HIERARCHICAL_ALLGATHER=0"},
    ForeignFlag{"torus_allreduce", "", '\0', "", kSame, "sets HOROVOD_TORUS_ALLREDUCE=1"},
    ForeignFlag{"no_torus_allreduce", "", '\0', "", kSame, "sets HOROVOD_TORUS_ALLREDUCE=0"},
    ForeignFlag{"autotune", "", '\0', "", kSame, "sets HOROVOD_AUTOTUNE=1"},
    ForeignFlag{"no_autotune", "", '\0', "", kSame, "turn autotuning off, even if the config file turns it on"},
    ForeignFlag{"autotune_log_file", "", '\0', "FILE", kSame, "sets HOROVOD_AUTOTUNE_LOG"},
    ForeignFlag{"autotune_warmup_samples", "", '\0', "N", kSame, "sets HOROVOD_AUTOTUNE_WARMUP_SAMPLES"},
    ForeignFlag{"autotune_steps_per_sample", "", '\0', "N", kSame, "sets HOROVOD_AUTOTUNE_STEPS_PER_SAMPLE"},
    ForeignFlag{"autotune_bayes_opt_max_samples", "", '\0', "N", kSame, "sets HOROVOD_AUTOTUNE_BAYES_OPT_MAX_SAMPLES"},
    ForeignFlag{"autotune_gaussian_process_noise", "", '\0', "X", kSame,
                "sets HOROVOD_AUTOTUNE_GAUSSIAN_PROCESS_NOISE"},
    ForeignFlag{"timeline_filename", "", '\0', "FILE", kSame, "sets HOROVOD_TIMELINE"},
    ForeignFlag{"timeline_mark_cycles", "", '\0', "", kSame, "sets HOROVOD_TIMELINE_MARK_CYCLES=1"},
    ForeignFlag{"no_timeline_mark_cycles", "", '\0', "", kSame, "sets HOROVOD_TIMELINE_MARK_CYCLES=0"},
    ForeignFlag{"no_stall_check", "", '\0', "", kSame, "sets HOROVOD_STALL_CHECK_DISABLE=1"},
    ForeignFlag{"stall_check", "", '\0', "", kSame, "sets HOROVOD_STALL_CHECK_DISABLE=0"},
    ForeignFlag{"stall_check_warning_time_seconds", "", '\0', "N", kSame, "sets HOROVOD_STALL_CHECK_TIME_SECONDS"},
    ForeignFlag{"stall_check_shutdown_time_seconds", "", '\0', "N", kSame, "sets HOROVOD_STALL_SHUTDOWN_TIME_SECONDS"},
    ForeignFlag{"mpi_threads_disable", "", '\0', "", kSame, "sets HOROVOD_MPI_THREADS_DISABLE=1"},
    ForeignFlag{"no_mpi_threads_disable", "", '\0', "", kSame, "sets HOROVOD_MPI_THREADS_DISABLE=0"},
    ForeignFlag{"tcp", "", '\0', "", kSame, "sets NCCL_IB_DISABLE=1"},
    ForeignFlag{"num_nccl_streams", "", '\0', "N", kSame, "sets HOROVOD_NUM_NCCL_STREAMS"},
    ForeignFlag{"thread_affinity", "", '\0', "N", kSame, "sets HOROVOD_THREAD_AFFINITY"},
    ForeignFlag{"gloo_timeout_seconds", "", '\0', "N", kSame, "sets HOROVOD_GLOO_TIMEOUT_SECONDS"},
    ForeignFlag{"log_level", "", '\0', "LEVEL", kSame, "sets HOROVOD_LOG_LEVEL"},
    ForeignFlag{"log_with_timestamp", "no_log_hide_timestamp", '\0', "", kSame, "sets HOROVOD_LOG_HIDE_TIME=0"},
    ForeignFlag{"log_without_timestamp", "log_hide_timestamp", '\0', "", kSame, "sets HOROVOD_LOG_HIDE_TIME=1"},
    ForeignFlag{"verbose", "", '\0', "", kNoEffect, "see --dry_run"},
    ForeignFlag{"disable_cache", "", '\0', "", kNoEffect, "ddlaunch caches no checks"},
    ForeignFlag{"prefix_output_with_timestamp", "prefix_timestamp", '\0', "", kNoEffect,
                "the prefix shows only the rank"},
    ForeignFlag{"mpi_args", "", '\0', "TEXT", kNoEffect, "ddlaunch does not use mpirun"},
    ForeignFlag{"binding_args", "", '\0', "TEXT", kNoEffect, "try DDL_BIND=cores"},
    ForeignFlag{"mpi", "", '\0', "", kRefused, kNoMpi},
    ForeignFlag{"jsrun", "", '\0', "", kRefused, kNoMpi},
    ForeignFlag{"min_num_proc", "min_np", '\0', "N", kRefused, kElastic},
    ForeignFlag{"max_num_proc", "max_np", '\0', "N", kRefused, kElastic},
    ForeignFlag{"slots_per_host", "", '\0', "N", kRefused, kElastic},
    ForeignFlag{"elastic_timeout", "", '\0', "N", kRefused, kElastic},
    ForeignFlag{"reset_limit", "", '\0', "N", kRefused, kElastic},
    ForeignFlag{"blacklist_cooldown_range", "", '\0', "N N", kRefused, kElastic},
    ForeignFlag{"host_discovery_script", "", '\0', "FILE", kRefused, kElastic},
    ForeignFlag{"check_build", "cb", '\0', "", kRefused, kOwn},
    ForeignFlag{"version", "", 'v', "", kRefused, kOwn},
    ForeignFlag{"dry_run", "", '\0', "", kBetter, "print the launch plan without starting workers (ddlaunch only)"},
    ForeignFlag{"help", "", 'h', "", kSame, "print this help"},
};

Result<std::vector<HostSlots>> parse_hosts(std::string_view text) {
    std::vector<HostSlots> hosts;
    for (const std::string_view entry : split(text, ',')) {
        const std::string_view host = trim(entry);
        const std::size_t colon = host.rfind(':');
        const Result<void> named = check_host_name(host.substr(0, colon));
        const Result<int> count =
            colon == std::string_view::npos ? fail("") : parse_count(host.substr(colon + 1), 0, kMaxWorkersPerNode);
        if (!named || !count) {
            return fail(quoted(host) + " is not a host; expected HOST:N,HOST:N,...");
        }
        std::vector<int> slots(static_cast<std::size_t>(*count));
        std::iota(slots.begin(), slots.end(), 0);
        hosts.push_back({std::string(host.substr(0, colon)), std::move(slots)});
    }
    return hosts;
}

class HorovodLine {
public:
    HorovodLine(ForeignWords words, const ForeignFacts& facts) : words_(std::move(words)), facts_(facts) {
    }

    Result<Requested> open() {
        requested_.alone_flag = "-H localhost:N";
        for (const auto step :
             {&HorovodLine::read_file, &HorovodLine::choose_hosts, &HorovodLine::place, &HorovodLine::reach,
              &HorovodLine::add_variables, &HorovodLine::choose_program, &HorovodLine::pass_on}) {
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

    Result<void> read_file() {
        file_name_ = words_.text("config_file");
        if (file_name_.empty()) {
            return {};
        }
        const Result<std::string> text = facts_.read_file(file_name_);
        const Result<const DdlYamlModule*> yaml = facts_.yaml ? facts_.yaml() : fail("YAML support is not available");
        if (!text || !yaml) {
            return fail("--config_file: " + (text ? yaml.error() : text.error()).message);
        }
        Result<ConfigNode> root = read_yaml(**yaml, *text, file_name_);
        if (!root) {
            return unexpected(root.error());
        }
        file_ = std::move(*root);
        for (const ConfigNode& entry : file_->items) {
            if (entry.key == "controller" && entry.written != "gloo") {
                return fail(file_line(file_name_, entry.line) + ": controller: " + std::string(kNoMpi));
            }
        }
        return {};
    }

    Result<void> choose_hosts() {
        if (words_.has("hosts") && words_.has("hostfile")) {
            return fail("--hosts: contradicts --hostfile; remove one of them");
        }
        if (words_.has("hosts")) {
            Result<std::vector<HostSlots>> hosts = parse_hosts(words_.text("hosts"));
            if (!hosts) {
                return fail("--hosts: " + hosts.error().message);
            }
            hosts_ = std::move(*hosts);
        } else if (words_.has("hostfile")) {
            const Result<std::string> text = facts_.read_file(words_.text("hostfile"));
            Result<Hostfile> file =
                text ? parse_hostfile(*text, words_.text("hostfile")) : fail("--hostfile: " + text.error().message);
            if (!file) {
                return unexpected(file.error());
            }
            hosts_ = std::move(file->hosts);
            requested_.notes = std::move(file->warnings);
        }
        return {};
    }

    // The first hosts are filled first.
    Result<void> place() {
        if (!words_.has("num_proc")) {
            return fail("the number of workers is missing; try: horovodrun -np 4 python train.py");
        }
        const Result<int> wanted = parse_count(words_.text("num_proc"), 1, kMaxNodes * kMaxWorkersPerNode);
        if (!wanted) {
            return fail("-np: " + wanted.error().message);
        }
        if (hosts_.empty()) {
            return stay_here(*wanted);
        }
        auto left = static_cast<std::size_t>(*wanted);
        for (HostSlots& host : hosts_) {
            host.slots.resize(std::min(host.slots.size(), left));
            left -= host.slots.size();
        }
        if (left > 0) {
            return fail("-np: " + std::to_string(*wanted) + " workers, but the hosts have slots for only " +
                        std::to_string(static_cast<std::size_t>(*wanted) - left));
        }
        std::erase_if(hosts_, [](const HostSlots& host) { return host.slots.empty(); });
        if (hosts_.size() == 1 && is_loopback_host(hosts_.front().host)) {
            return stay_here(*wanted);
        }
        requested_.hosts = hosts_;
        return {};
    }

    Result<void> stay_here(int workers) {
        set(Flag::kNnodes, "1", "horovodrun");
        set(Flag::kNprocPerNode, std::to_string(workers), "-np");
        return {};
    }

    // Only for hosts that are reached from here: a flag of that kind would make others of this launch.
    Result<void> reach() {
        const std::string identity = words_.text("ssh_identity_file");
        if (!requested_.hosts.empty() && words_.has("ssh_port")) {
            set(Flag::kSshPort, words_.text("ssh_port"), "--ssh_port");
        }
        if (!requested_.hosts.empty() && !identity.empty()) {
            set(Flag::kLauncherArgs, command_line({"-i", identity}), "--ssh_identity_file");
        }
        if (words_.has("start_timeout")) {
            set(Flag::kJoinTimeout, words_.text("start_timeout"), "--start_timeout");
        }
        return {};
    }

    Result<void> add_variables() {
        Result<std::vector<Variable>> variables = horovod_settings(words_, file_ ? &*file_ : nullptr, file_name_);
        if (!variables) {
            return unexpected(variables.error());
        }
        requested_.environment = std::move(*variables);
        requested_.environment.push_back({std::string(kHorovodController), "gloo", "horovodrun"});
        requested_.environment.push_back({"PYTHONUNBUFFERED", "1", "horovodrun"});
        if (!requested_.hosts.empty()) {
            std::vector<std::string> counts;
            std::transform(hosts_.begin(), hosts_.end(), std::back_inserter(counts),
                           [](const HostSlots& host) { return std::to_string(host.slots.size()); });
            requested_.environment.push_back({std::string(kNodeWorkers), join(counts, ","), "-H"});
        }
        if (words_.has("tcp")) {
            requested_.environment.push_back({"NCCL_IB_DISABLE", "1", "--tcp"});
        }
        if (const std::string names = words_.text("network_interfaces"); !names.empty()) {
            requested_.environment.push_back(
                {"HOROVOD_GLOO_IFACE", names.substr(0, names.find(',')), "--network_interfaces"});
            requested_.environment.push_back({"NCCL_SOCKET_IFNAME", names, "--network_interfaces"});
        }
        return {};
    }

    Result<void> choose_program() {
        if (words_.program.empty()) {
            return fail("no program to run; try: horovodrun -np 4 python train.py");
        }
        requested_.program = words_.program;
        set(Flag::kNoPython, "1", "horovodrun");
        return {};
    }

    Result<void> pass_on() {
        if (const std::string directory = words_.text("output_filename"); !directory.empty()) {
            set(Flag::kLogDir, directory, "--output_filename");
            set(Flag::kTee, "3", "--output_filename");
        }
        pass_on_common(kFlags, words_, requested_);
        return {};
    }

    ForeignWords words_;
    const ForeignFacts& facts_;
    Requested requested_;
    std::string file_name_;
    std::optional<ConfigNode> file_;
    std::vector<HostSlots> hosts_;  // empty: this one
};

}  // namespace

std::span<const ForeignFlag> horovod_flags() {
    return kFlags;
}

Result<Requested> through_horovodrun(const std::vector<std::string>& words, const ForeignFacts& facts) {
    return translate_line(kFlags, words,
                          [&facts](ForeignWords read) { return HorovodLine(std::move(read), facts).open(); });
}

}  // namespace ddl::plan
