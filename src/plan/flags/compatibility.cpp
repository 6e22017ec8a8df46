#include "plan/flags/compatibility.hpp"

#include <array>
#include <string_view>

#include "plan/flags/flag_table.hpp"
#include "plan/launchers/accelerate_settings.hpp"
#include "plan/launchers/deepspeed_line.hpp"
#include "plan/launchers/ft_launcher_flags.hpp"
#include "plan/launchers/horovod_line.hpp"
#include "plan/rendezvous/rdzv_conf.hpp"

namespace ddl::plan {

namespace {

constexpr std::array<VariableNote, 38> kGiven = {{
    {"RANK, WORLD_SIZE", "the worker's rank and the number of workers in the job"},
    {"LOCAL_RANK, LOCAL_WORLD_SIZE",
     "the worker's rank within its node (0 with --virtual-local-rank), and that node's number of workers"},
    {"GROUP_RANK, GROUP_WORLD_SIZE", "the node's rank and the number of nodes"},
    {"ROLE_NAME, ROLE_RANK, ROLE_WORLD_SIZE", "the worker's role, its rank in that role, and the role's size"},
    {"MASTER_ADDR", "rank 0's host: the name that you gave, or else its IP address (torchrun uses the full host name)"},
    {"MASTER_PORT", "the worker store's port; new for each round unless a flag fixes it"},
    {"TORCHELASTIC_RESTART_COUNT", "restarts of the whole job so far, equal on all ranks (torchrun counts per node)"},
    {"TORCHELASTIC_MAX_RESTARTS", "set to the value of --max-restarts"},
    {"TORCHELASTIC_RUN_ID",
     "the value of --rdzv-id, or else a generated id (torchrun sets 'none' in a multi-node job)"},
    {"TORCHELASTIC_USE_AGENT_STORE",
     "True if ddlaunch serves the store; False if rank 0 does (--worker-store=worker or TORCH_TCPSTORE_TLS_*)"},
    {"TORCHELASTIC_ERROR_FILE", "the file in which a worker can report its error"},
    {"TORCHELASTIC_SIGNALS_TO_HANDLE", "set to the value of --signals-to-handle", true},
    {"TORCH_NCCL_ASYNC_ERROR_HANDLING", "set to 1, unless you have set it"},
    {"OMP_NUM_THREADS", "set by --omp; without it, 1 if there are several workers and you have not set it"},
    {"CUDA_VISIBLE_DEVICES, HIP_VISIBLE_DEVICES",
     "unchanged, unless --devices, --gpus-per-worker or --virtual-local-rank selects some of the GPUs"},
    {"CUDA_DEVICE_ORDER", "with --bind, defaults to PCI_BUS_ID on a node with mixed GPU models, if all GPUs are used",
     true},
    {"DDLAUNCH_GPUS_PER_WORKER", "the value of --gpus-per-worker, for the library", true},
    {"DDLAUNCH_GENERATION", "an id of the round, which increases with each new round"},
    {"DDLAUNCH_TOKEN", "removed from the workers' environment", true},
    {"DDLAUNCH_CHECKPOINT_KEY",
     "in a job of several nodes, the key that encrypts snapshots and checkpoints between nodes", true},
    {"DDLAUNCH_OPENSSL", "the path of the libssl bundled with ddlaunch, used for encryption if the machine has none",
     true},
    {"TORCH_TCPSTORE_TLS_PSK, TORCH_TCPSTORE_TLS_REQUIRE", "set by --store-tls, so that PyTorch encrypts store traffic",
     true},
    {"DDLAUNCH_STATE_SOURCE", "with run_elastic, the lowest rank among the processes that have survived longest", true},
    {"DDLAUNCH_HOOK", "with --snapshots, the folder of the import hook", true},
    {"DDLAUNCH_LAUNCHED_TEXT", "set in a restart after an edit, so that Python runs the launched text", true},
    {"DDLAUNCH_LONE_WORKER", "with --snapshots, 1 for the only process of Accelerate's line, which gets no RANK", true},
    {"PYTHONHASHSEED", "set to 0, unless you have set it"},
    {"PYTHONPATH, LD_PRELOAD", "extended by --snapshots, so that each Python loads the import hook", true},
    {"DDLAUNCH_RESUME", "the value of --resume, for the library, unless it is auto", true},
    {"DDLAUNCH_NAME", "the value of --name, for the library", true},
    {"DDLAUNCH_ALLOW_INEXACT", "1 with --allow-inexact, for the library", true},
    {"DDLAUNCH_STRICT", "1 with --strict, for the library", true},
    {"DDLAUNCH_LOCAL_ADDR", "the value of --local-addr, so that the library copies states over that network", true},
    {"DDLAUNCH_AGENT_SOCKET", "the socket through which ddlaunch's C++ and Python library reaches the launcher", true},
    {"DDLAUNCH_RUN_ID", "takes the place of TORCHELASTIC_RUN_ID where Lightning is to follow Slurm", true},
    {"DDLAUNCH_SERVED_PORT", "under Slurm, the store's port for the library, in case a wrapper sets MASTER_PORT", true},
    {"DDLAUNCH_SNAPSHOT_NODE, DDLAUNCH_SNAPSHOT_SOCKET", "the Slurm tasks that keep their snapshots together", true},
    {"DDLAUNCH_SPAWN_ID", "marks the worker's descendants for cleanup; do not remove it", true},
}};

constexpr std::array<VariableNote, 8> kGivenAsOthers = {{
    {"LOCAL_SIZE, CROSS_RANK, CROSS_SIZE", "deepspeed: LOCAL_WORLD_SIZE, GROUP_RANK and GROUP_WORLD_SIZE by its names"},
    {"ACCELERATE_USE_FSDP, ACCELERATE_USE_MEGATRON_LM, ACCELERATE_USE_DEEPSPEED, ACCELERATE_USE_PARALLELISM_CONFIG",
     "accelerate: true where that is in use"},
    {"ACCELERATE_CONFIG_DS_FIELDS", "accelerate with DeepSpeed: the keys of deepspeed_config in the file"},
    {"ACCELERATE_FP8_OVERRIDE_FPROP, ACCELERATE_FP8_OVERRIDE_DGRAD, ACCELERATE_FP8_OVERRIDE_WGRAD",
     "accelerate: the three values of --fp8_override_linear_precision"},
    {"ACCELERATE_USE_CPU, KMP_AFFINITY, KMP_BLOCKTIME", "accelerate: set as it does, for one process or CPU-only jobs"},
    {"ZE_AFFINITY_MASK, MLU_VISIBLE_DEVICES, SDAA_VISIBLE_DEVICES, MUSA_VISIBLE_DEVICES, ASCEND_RT_VISIBLE_DEVICES, "
     "HABANA_VISIBLE_MODULES, NEURON_RT_VISIBLE_CORES",
     "accelerate: --gpu_ids, for these vendors' devices"},
    {"DDLAUNCH_FT_TIMEOUTS", "ft_launcher: its timeouts as JSON, for the import hook, which each such line loads"},
    {"DDLAUNCH_FT_CLIENT", "ft_launcher without --snapshots: `only`, so that the hook serves only RankMonitorClient"},
}};

constexpr std::array<VariableNote, 27> kRead = {{
    {"PET_*", "defaults of torchrun's flags; switches take 1/0, true/false, yes/no, on/off"},
    {"DDL_*", "defaults of the flags that torchrun lacks, such as DDL_HANG_TIMEOUT"},
    {"DDLAUNCH_TOKEN", "the job's shared secret, the same on all nodes; --token-file overrides it"},
    {"DDLAUNCH_REQUIRE_TOKEN", "if 1, only nodes that have the job's token may join it"},
    {"DDL_ETCD_PASSWORD", "the password for `user` in --rdzv-conf; workers do not inherit it", true},
    {"PYTHON_EXEC", "the Python for scripts and modules, unless --python names one"},
    {"PATH", "searched for Python, and for a program that is not in the working directory", true},
    {"VIRTUAL_ENV", "only used to warn if the first Python in PATH is not this virtual environment's", true},
    {"OMP_NUM_THREADS", "passed to the workers unchanged, unless --omp is given", true},
    {"CUDA_VISIBLE_DEVICES, HIP_VISIBLE_DEVICES, ROCR_VISIBLE_DEVICES",
     "limit the GPUs that --nproc-per-node=gpu or auto finds"},
    {"TORCH_DISABLE_SHARE_RDZV_TCP_STORE", "1 means --worker-store=worker", true},
    {"TORCH_TCPSTORE_TLS_CERT, _KEY, _CA, _PSK, _PSK_FILE, _REQUIRE",
     "setting any of these makes rank 0 serve the store with PyTorch 2.16's TLS, as with --worker-store=worker", true},
    {"TORCH_ELASTIC_SHUTDOWN_TIMEOUT", "default of --shutdown-timeout", true},
    {"TORCHELASTIC_LOG_LINE_PREFIX_TEMPLATE", "default of --log-line-prefix-template", true},
    {"TORCHELASTIC_ERROR_FILE",
     "the file to which ddlaunch on each node writes the error of a failed job, as torchrun does", true},
    {"TMPDIR", "the directory for the job's temporary files, and for log files if --log-dir is not given", true},
    {"XDG_CONFIG_HOME", "replaces ~/.config in the token's path"},
    {"XDG_STATE_HOME", "replaces ~/.local/state for the records of jobs; /dev/null turns them off"},
    {"XDG_RUNTIME_DIR", "the directory in which jobs on one machine reserve their ports", true},
    {"NO_COLOR, TERM", "NO_COLOR=1 turns colours off, and TERM=dumb gives plain lines"},
    {"DDLAUNCH_REPLACE_TORCHRUN", "if 0, PyTorch's own torchrun runs despite `replace-torchrun`"},
    {"DDLAUNCH_NODE_WORKERS", "for Horovod, each node's number of workers if these differ, as in 4,2"},
    {"AISC_JOB_NAME", "if set, NCCL_IB_HCA and UCX_NET_DEVICES are not copied to the hosts of --hostfile", true},
    {"PDSH_SSH_ARGS_APPEND", "passed to pdsh, with --ssh-port appended; PDSH_RCMD_TYPE defaults to ssh", true},
    {"DDLAUNCH_DEBUG_SNAPSHOT", "a step or a snapshot's file: the library starts from it, and takes no snapshots",
     true},
    {"DDLAUNCH_MODULE_DIR", "the directory of ddlaunch's modules for etcd, CPU binding, YAML and native stacks", true},
    {"DDLAUNCH_PMIX_LIBRARY", "the path of libpmix, for Open MPI programs", true},
}};

constexpr std::array<VariableNote, 3> kReadAsOthers = {{
    {"DS_ENV_FILE", "deepspeed: name of the file of variables for several hosts, instead of .deepspeed_env"},
    {"KMP_AFFINITY", "deepspeed: rejected together with --bind_cores_to_rank, as in DeepSpeed"},
    {"HF_HOME, XDG_CACHE_HOME", "accelerate: where its configuration file is"},
}};

// What the tools read or set and ddlaunch does not.
struct LeftOut {
    std::string_view tool;
    std::string_view names;
    std::string_view instead;
};

constexpr std::array<LeftOut, 16> kLeftOut = {{
    {"torchrun", "TORCH_ELASTIC_EXIT_BARRIER_TIMEOUT", "a finished node waits for the others without a time limit"},
    {"torchrun", "LOGLEVEL", "use --log-level"},
    {"torchrun", "TORCH_ELASTIC_WORKER_IDENTICAL", "ddlaunch assigns ranks without this optimisation"},
    {"torchrun", "TORCHELASTIC_ENABLE_FILE_TIMER, TORCHELASTIC_TIMER_FILE",
     "a note appears; use --hang-timeout or the worker library's sections"},
    {"torchrun", "TORCHELASTIC_UNINTERRUPTIBLE_STATE_TIMEOUT",
     "use --teardown-timeout; a worker that outlasts it is reported, and its node exits with 68"},
    {"torchrun", "TORCHELASTIC_HEALTH_CHECK_PORT", "there is no health check server, as in PyTorch's public releases"},
    {"torchrun", "TORCHELASTIC_ETCD_BINARY_PATH", "ddlaunch does not start etcd"},
    {"torchrun", "USE_LIBUV", "ddlaunch has only one store server"},
    {"torchrun", "TORCH_WORKER_SERVER_SOCKET", "read by the workers"},
    {"deepspeed", "DS_ACCELERATOR", "read by the workers; cpu allows more workers than GPUs"},
    {"deepspeed", "UCX_TLS, MV2_*", "not set, because mpirun starts only the agents"},
    {"accelerate", "NCCL_P2P_DISABLE, NCCL_IB_DISABLE", "set them yourself for RTX 40 GPUs with old drivers"},
    {"accelerate", "XLA_USE_BF16, XLA_DOWNCAST_BF16", "TPUs are refused"},
    {"accelerate", "ACCELERATE_USE_SAGEMAKER, ACCELERATE_SAGEMAKER_DISTRIBUTED_TYPE, AWS_*", "SageMaker is refused"},
    {"accelerate", "ACCELERATE_DEBUG_RDV_FILE, NPROC, NODE_RANK, FORK_LAUNCHED", "used only by its notebook launchers"},
    {"ft_launcher", "NVRX_*", "not read or set; in place of NVRX_GPUS_PER_NUMA, use --bind"},
}};

struct Release {
    std::string_view tool;
    std::string_view version;
    std::string_view what;
};

constexpr std::array<Release, 6> kReleases = {{
    {"PyTorch", "2.16.0", "torchrun, torch.distributed.launch, TCPStore; its clients since 1.13"},
    {"accelerate", "1.16.0", "accelerate launch"},
    {"DeepSpeed", "0.20.4", "deepspeed"},
    {"nvidia-resiliency-ext", "0.6.0", "ft_launcher"},
    {"Open MPI", "5", "mpirun, and the variables of its jobs"},
    {"NCCL", "2.32", "the worker library's communicators"},
}};

std::string cell(std::string_view text) {
    std::string out;
    for (const char c : text) {
        out += c == '|' ? std::string("\\|") : std::string(1, c);
    }
    return out;
}

std::string names(const FlagInfo& entry) {
    std::string text = entry.letter == '\0' ? "`" : std::string("`-") + entry.letter + "`, `";
    text += spelling(entry.flag);
    return text + (entry.takes_value() ? " " + std::string(entry.value) : "") + "`";
}

std::string_view class_name(const FlagInfo& entry) {
    switch (entry.flag_class) {
        case FlagClass::kHarmless:
            return "ignored";
        case FlagClass::kRefused:
            return "refused";
        case FlagClass::kUsed:
            break;
    }
    return "used";
}

std::string flag_rows(bool from_torchrun) {
    std::string text = "| Flag | Variable | Status | Meaning |\n|---|---|---|---|\n";
    for (const FlagInfo& entry : flag_table()) {
        if (entry.from_torchrun() != from_torchrun || entry.flag == Flag::kPrintCompatibility) {
            continue;
        }
        const std::string variable = variable_name(entry.flag);
        text += "| " + cell(names(entry)) + " | " + (variable.empty() ? "" : "`" + variable + "`") + " | ";
        text += std::string(class_name(entry)) + " | " + cell(entry.meaning) + " |\n";
    }
    return text;
}

std::string_view class_name(Support support) {
    switch (support) {
        case Support::kBetter:
            return "better";
        case Support::kNoEffect:
            return "ignored";
        case Support::kRefused:
            return "refused";
        case Support::kSame:
            break;
    }
    return "same";
}

std::string foreign_rows(std::span<const ForeignFlag> flags) {
    std::string text = "| Flag | Status | Meaning |\n|---|---|---|\n";
    for (const ForeignFlag& flag : flags) {
        text += flag.letter == '\0' ? "| `" : std::string("| `-") + flag.letter + "`, `";
        text += "--" + std::string(flag.name) +
                (flag.other.empty() || flag.other == flag.name ? "" : "`, `--" + std::string(flag.other));
        text += (flag.value.empty() ? "" : " " + std::string(flag.value)) + "` | ";
        text += std::string(class_name(flag.support)) + " | " + cell(flag.meaning) + " |\n";
    }
    return text;
}

// The section of the configuration file that a key is in.
std::string_view section(const AccelerateSetting& setting) {
    for (const AcceleratePartInfo& part : accelerate_parts()) {
        if (part.part == setting.part) {
            return part.section;
        }
    }
    return {};
}

std::string accelerate_rows() {
    std::string text = "| Flag | Key in the file | Variable | Status | Meaning |\n|---|---|---|---|---|\n";
    for (const AccelerateSetting& setting : accelerate_settings()) {
        const std::string name(setting.name);
        const bool flag = setting.use != AccelerateUse::kKey;
        const bool key = setting.use != AccelerateUse::kFlag;
        const std::string folder(section(setting));
        const std::string value(setting.value.empty() ? "" : " " + std::string(setting.value));
        const std::string letter = setting.letter == '\0' ? "" : std::string("`-") + setting.letter + "`, ";
        text += "| " + (flag ? letter + "`--" + name + cell(value) + "`" : "") + " | ";
        text +=
            (key ? "`" + folder + (folder.empty() ? "" : ": ") + name + (flag ? "" : cell(value)) + "`" : "") + " | ";
        text += (setting.variable.empty() ? "" : "`" + std::string(setting.variable) + "`") + " | ";
        text += std::string(class_name(setting.support)) + " | " + cell(setting.meaning) + " |\n";
    }
    return text;
}

std::string release_rows() {
    std::string text = "| Project | Release | Covers |\n|---|---|---|\n";
    for (const Release& row : kReleases) {
        text +=
            "| " + std::string(row.tool) + " | " + std::string(row.version) + " | " + std::string(row.what) + " |\n";
    }
    return text;
}

std::string variable_rows(std::span<const VariableNote> own, std::span<const VariableNote> as_others) {
    std::string text = "| Variable | Meaning |\n|---|---|\n";
    for (const std::span<const VariableNote> notes : {own, as_others}) {
        for (const VariableNote& note : notes) {
            text += "| " + std::string(note.name) + " | " + cell(note.meaning) + " |\n";
        }
    }
    return text;
}

std::string left_out_rows() {
    std::string text = "| Tool | Variable | Note |\n|---|---|---|\n";
    for (const LeftOut& row : kLeftOut) {
        text += "| " + std::string(row.tool) + " | " + std::string(row.names) + " | " + cell(row.instead) + " |\n";
    }
    return text;
}

std::string conf_rows() {
    std::string text = "| Key | Status | Meaning |\n|---|---|---|\n";
    for (const RdzvConfKey& key : rdzv_conf_keys()) {
        text += "| `" + std::string(key.name) + "` | " + (key.used ? "used" : "ignored") + " | " +
                std::string(key.meaning) + " |\n";
    }
    return text;
}

constexpr std::string_view kIntroduction = R"(# Flags and variables

This page is generated by `ddlaunch --print-compatibility`. Defaults are in square brackets.

- Flags: [torchrun](#torchrun-flags), [`--rdzv-conf`](#keys-of---rdzv-conf), [ddlaunch's own](#ddlaunch-flags),
  [deepspeed](#deepspeed-flags), [horovodrun](#horovodrun-flags), [ft_launcher](#ft_launcher-flags),
  [accelerate](#accelerate-launch-flags)
- Variables: [set for workers](#worker-environment), [read](#variables-read), [ignored](#variables-ignored)

The manual lists the differences from these launchers, in reference/differences.md.

## Syntax

- Long flags take dashes or underscores, as `--flag VALUE` or `--flag=VALUE`.
- Unambiguous prefixes work. A prefix of a torchrun flag keeps its meaning when ddlaunch adds flags.
- Flags end at the first other argument, or after `--`.
- The line's first `--` is dropped if it stands directly behind the script, as by torchrun. A compiled program or a
  shell script gets it, unless `--no-python` is given. So does any program, with a note, if the line has a flag of
  ddlaunch's own and does not say `torchrun`.
- The command line overrides variables, and variables override the config file.
- Another launcher's command can follow `ddlaunch`. After its name, spell ddlaunch's flags in full.

| Status | Meaning |
|---|---|
| used, same | Supported |
| better | Supported, with the difference described |
| ignored | Accepted with a note; `--quiet` hides the note, and `--strict` makes it an error |
| refused | Exit code 2, as for unknown or contradictory flags |

## Releases compared

)";

constexpr std::string_view kAccelerateRules = R"(
## accelerate launch flags

Flags override the file. An unknown top-level key or a value of the wrong type is an error.
Workers get the variables of a section, such as FSDP or DeepSpeed, only if that section is in use.

)";

}  // namespace

std::span<const VariableNote> variables_set() {
    return kGiven;
}

std::span<const VariableNote> variables_read() {
    return kRead;
}

std::string compatibility_document() {
    std::string text = std::string(kIntroduction) + release_rows();
    text += "\n## torchrun flags\n\n" + flag_rows(true);
    text += "\n## Keys of --rdzv-conf\n\n" + conf_rows();
    text += "\n## ddlaunch flags\n\n" + flag_rows(false);
    text += "\n## deepspeed flags\n\n" + foreign_rows(deepspeed_flags());
    text += "\n## horovodrun flags\n\n" + foreign_rows(horovod_flags());
    text += "\n## ft_launcher flags\n\nIt also takes torchrun's flags, and `--ft-param-*` for `--ft-*`.\n\n";
    text += foreign_rows(ft_launcher_flags());
    text += std::string(kAccelerateRules) + accelerate_rows();
    text += "\n## Worker environment\n\n" + variable_rows(kGiven, kGivenAsOthers);
    text += "\n## Variables read\n\n" + variable_rows(kRead, kReadAsOthers);
    return text + "\n## Variables ignored\n\nWorkers still inherit these.\n\n" + left_out_rows();
}

}  // namespace ddl::plan
