#include "plan/flags/compatibility.hpp"

#include <array>
#include <string_view>

#include "plan/flags/flag_table.hpp"
#include "plan/launchers/accelerate_settings.hpp"
#include "plan/launchers/deepspeed_door.hpp"
#include "plan/launchers/horovod_door.hpp"
#include "plan/rendezvous/rdzv_conf.hpp"

namespace ddl::plan {

namespace {

struct VariableNote {
    std::string_view name;
    std::string_view meaning;
};

constexpr std::array<VariableNote, 23> kGiven = {{
    {"RANK, WORLD_SIZE", "in the job"},
    {"LOCAL_RANK, LOCAL_WORLD_SIZE", "on this node; LOCAL_RANK=0 with --virtual-local-rank"},
    {"GROUP_RANK, GROUP_WORLD_SIZE", "of the node among the nodes"},
    {"ROLE_NAME, ROLE_RANK, ROLE_WORLD_SIZE", "the role and the place in it"},
    {"MASTER_ADDR", "where rank 0 lives: an address as given, else numeric (torchrun: a full host name)"},
    {"MASTER_PORT", "of the workers' store; a fresh one for every round unless a flag fixes it"},
    {"TORCHELASTIC_RESTART_COUNT", "failures of the whole job so far, equal on all ranks (torchrun: of one node)"},
    {"TORCHELASTIC_MAX_RESTARTS", "--max-restarts"},
    {"TORCHELASTIC_RUN_ID", "--rdzv-id, else a made-up one (torchrun with several nodes: none)"},
    {"TORCHELASTIC_USE_AGENT_STORE",
     "True; False where rank 0 serves the store: --worker-store=worker, or TORCH_TCPSTORE_TLS_*"},
    {"TORCHELASTIC_ERROR_FILE", "where a worker may say why it failed"},
    {"TORCHELASTIC_SIGNALS_TO_HANDLE", "--signals-to-handle"},
    {"TORCH_NCCL_ASYNC_ERROR_HANDLING", "inherited, else 1"},
    {"OMP_NUM_THREADS", "inherited; else 1 with several workers; --omp decides otherwise"},
    {"CUDA_VISIBLE_DEVICES, HIP_VISIBLE_DEVICES",
     "inherited; --devices chooses among them; one each with --virtual-local-rank"},
    {"LOCAL_SIZE, CROSS_RANK, CROSS_SIZE", "deepspeed: LOCAL_WORLD_SIZE, GROUP_RANK and GROUP_WORLD_SIZE by its names"},
    {"ACCELERATE_USE_FSDP, ACCELERATE_USE_MEGATRON_LM, ACCELERATE_USE_DEEPSPEED, ACCELERATE_USE_PARALLELISM_CONFIG",
     "accelerate: true where that is in use"},
    {"ACCELERATE_CONFIG_DS_FIELDS", "accelerate with DeepSpeed: the keys of deepspeed_config in the file"},
    {"ACCELERATE_FP8_OVERRIDE_FPROP, ACCELERATE_FP8_OVERRIDE_DGRAD, ACCELERATE_FP8_OVERRIDE_WGRAD",
     "accelerate: the three values of --fp8_override_linear_precision"},
    {"ACCELERATE_USE_CPU, KMP_AFFINITY, KMP_BLOCKTIME", "accelerate: as there, for one process or processors alone"},
    {"ZE_AFFINITY_MASK, MLU_VISIBLE_DEVICES, SDAA_VISIBLE_DEVICES, MUSA_VISIBLE_DEVICES, ASCEND_RT_VISIBLE_DEVICES, "
     "HABANA_VISIBLE_MODULES, NEURON_RT_VISIBLE_CORES",
     "accelerate: --gpu_ids, for devices of these makes"},
    {"DDLAUNCH_GENERATION", "ours: grows with every round, for checkpoints and logs"},
    {"DDLAUNCH_TOKEN", "ours: never handed on to workers"},
}};

constexpr std::array<VariableNote, 20> kRead = {{
    {"PET_*", "defaults of torchrun's flags; switches take 1/0, true/false, yes/no, on/off"},
    {"DDL_*", "defaults of our own flags"},
    {"DDLAUNCH_TOKEN", "the secret that all nodes of a job must know, unless --token-file names one"},
    {"DDL_ETCD_PASSWORD", "the password for `user` in --rdzv-conf; never handed on to workers"},
    {"PYTHON_EXEC", "the Python for scripts and modules, unless --python names one"},
    {"PATH",
     "where else a Python is looked for: the first one in it, which is that of the active environment; one next to a "
     "launcher in an environment, or outside PATH, goes before it"},
    {"VIRTUAL_ENV", "alone activates nothing: a note says so where another Python comes first in PATH"},
    {"OMP_NUM_THREADS", "if set, left alone"},
    {"CUDA_VISIBLE_DEVICES, HIP_VISIBLE_DEVICES, ROCR_VISIBLE_DEVICES", "which GPUs `auto` and `gpu` count"},
    {"TORCH_DISABLE_SHARE_RDZV_TCP_STORE", "1 means --worker-store=worker"},
    {"TORCH_TCPSTORE_TLS_CERT, _KEY, _CA, _PSK, _PSK_FILE, _REQUIRE",
     "PyTorch 2.16: any of them means --worker-store=worker, since the workers' store speaks TLS then"},
    {"TORCH_ELASTIC_SHUTDOWN_TIMEOUT", "default of --shutdown-timeout"},
    {"TORCHELASTIC_LOG_LINE_PREFIX_TEMPLATE", "default of --log-line-prefix-template"},
    {"TORCHELASTIC_ERROR_FILE",
     "of the launcher itself (with --hostfile: of an agent): where it writes why the job has failed, as torchrun does"},
    {"TMPDIR", "where log files go without --log-dir, and files that live as long as the job"},
    {"DS_ENV_FILE", "deepspeed: name of the file of variables for several hosts, instead of .deepspeed_env"},
    {"KMP_AFFINITY", "deepspeed: refused with --bind_cores_to_rank, as there"},
    {"AISC_JOB_NAME", "if set, hosts that are reached from here keep their own NCCL_IB_HCA and UCX_NET_DEVICES"},
    {"PDSH_SSH_ARGS_APPEND", "handed on to pdsh, with --ssh-port behind it; PDSH_RCMD_TYPE is ssh"},
    {"HF_HOME, XDG_CACHE_HOME", "accelerate: where its configuration file is"},
}};

// What the tools read or set and ddlaunch does not.
struct LeftOut {
    std::string_view tool;
    std::string_view names;
    std::string_view instead;
};

constexpr std::array<LeftOut, 15> kLeftOut = {{
    {"torchrun", "TORCH_ELASTIC_EXIT_BARRIER_TIMEOUT",
     "a node whose workers are done waits for the others' without a limit"},
    {"torchrun", "LOGLEVEL", "level of its Python log; ours is --log-level"},
    {"torchrun", "TORCH_ELASTIC_WORKER_IDENTICAL", "saves it a search for ranks in the store, which we never need"},
    {"torchrun", "TORCHELASTIC_ENABLE_FILE_TIMER, TORCHELASTIC_TIMER_FILE",
     "no such timers, which a note says; --hang-timeout, or the worker library's sections with limits"},
    {"torchrun", "TORCHELASTIC_UNINTERRUPTIBLE_STATE_TIMEOUT",
     "a worker that even SIGKILL does not end is named with what it waits in, and ends the job with 68"},
    {"torchrun", "TORCHELASTIC_HEALTH_CHECK_PORT", "nobody listens there, as with PyTorch's public releases"},
    {"torchrun", "TORCHELASTIC_ETCD_BINARY_PATH", "we start no etcd"},
    {"torchrun", "USE_LIBUV", "which server it uses for its store; ours is always the same"},
    {"torchrun", "TORCH_WORKER_SERVER_SOCKET", "the workers' own affair"},
    {"deepspeed", "DS_ACCELERATOR", "the workers' own affair; cpu says that more workers than GPUs are meant"},
    {"deepspeed", "UCX_TLS, MV2_*", "it sets some of them for workers that mpirun starts; here it starts only agents"},
    {"accelerate", "NCCL_P2P_DISABLE, NCCL_IB_DISABLE", "it sets them for RTX 40 GPUs with old drivers"},
    {"accelerate", "XLA_USE_BF16, XLA_DOWNCAST_BF16", "TPUs are refused"},
    {"accelerate", "ACCELERATE_USE_SAGEMAKER, ACCELERATE_SAGEMAKER_DISTRIBUTED_TYPE, AWS_*", "SageMaker is refused"},
    {"accelerate", "ACCELERATE_DEBUG_RDV_FILE, NPROC, NODE_RANK, FORK_LAUNCHED",
     "of its launchers for notebooks, which stay there"},
}};

struct Release {
    std::string_view tool;
    std::string_view version;
    std::string_view what;
};

constexpr std::array<Release, 5> kReleases = {{
    {"PyTorch", "2.16.0", "torchrun, torch.distributed.launch, TCPStore; its clients since 1.13"},
    {"accelerate", "1.16.0", "accelerate launch"},
    {"DeepSpeed", "0.20.3", "deepspeed"},
    {"Open MPI", "5", "mpirun, and the variables of its jobs"},
    {"NCCL", "2.32", "the worker library's communicators"},
}};

// Every one is seen by a test that starts the real tools, and no other is.
struct Difference {
    std::string_view tools;
    std::string_view what;
    std::string_view there;
    std::string_view here;
    std::string_view why;
};

constexpr std::string_view kTorch = "torchrun, torch.distributed.launch";
constexpr std::string_view kElastic = "torchrun, torch.distributed.launch, accelerate";

constexpr std::array<Difference, 17> kDifferences = {{
    {kTorch, "`MASTER_ADDR`", "the host's name, or localhost", "numeric or localhost, unless it was typed",
     "no name has to be resolved, and none means several machines"},
    {kElastic, "`MASTER_PORT`", "any free port", "a free one outside the range of outgoing connections",
     "it cannot be taken between two rounds; two ports behind it are free, too"},
    {kElastic, "`TORCHELASTIC_RUN_ID`", "made up, or none", "made up", "two jobs never share an id by accident"},
    {kElastic, "`TORCHELASTIC_ERROR_FILE`", "in a new directory that is left behind", "in memory, or below --log-dir",
     "nothing is left behind"},
    {"torchrun, accelerate", "`exit` code of the launcher", "1, whatever the worker's was",
     "the worker's; 128+n for signals", "schedulers and people can tell what happened"},
    {"torchrun", "`arguments` of a program that is no Python script, with `$$` in them", "one `$`", "`$$`",
     "shells mean their process id"},
    {"deepspeed", "`exit` code of the launcher", "256-n for a worker killed by signal n", "128+n", "as shells have it"},
    {"deepspeed", "`MASTER_PORT`", "29500 on one node", "a free port, unless --master_port is given",
     "two jobs on one machine do not collide"},
    {"accelerate", "`ACCELERATE_DEEPSPEED_OFFLOAD_OPTIMIZER_NVME_PATH`, `ACCELERATE_DEEPSPEED_OFFLOAD_PARAM_NVME_PATH`",
     "never set", "what the flag or the file says", "its workers look there for the path"},
    {"accelerate", "`ACCELERATE_FP8_BACKEND`", "as typed: te", "TE", "its workers know capital letters only"},
    {"accelerate", "`arguments`", "a lone worker's Python without -u", "with -u", "what it prints is seen at once"},
    {"deepspeed", "`LOCAL_RANK`, `arguments`", "RANK modulo the number of local workers, also in --local_rank=N",
     "the place on the node", "hosts with different numbers of slots get every place once"},
    {"deepspeed",
     "`RANK`, `WORLD_SIZE`, `LOCAL_SIZE`, `CROSS_RANK`, `CROSS_SIZE`, `MASTER_ADDR`, `CUDA_VISIBLE_DEVICES` with "
     "--launcher=slurm",
     "none, nor --local_rank=N: Slurm's variables alone", "as with any other launcher",
     "a script need not know what started it"},
    {"deepspeed", "`CUDA_VISIBLE_DEVICES` where it is set and slots are chosen, too",
     "put aside: slot 0 is the machine's first GPU", "slot 0 is the first GPU in it",
     "the others may be allotted to somebody else"},
    {"deepspeed", "variables of `.deepspeed_env`", "not with --no_ssh; a blank line or a comment is an error",
     "whenever there are several hosts", "the same job has the same variables either way"},
    {"deepspeed, accelerate", "`PYTORCH_NVML_BASED_CUDA_CHECK`", "1", "left alone",
     "importing deepspeed sets it in the worker, too"},
    {"torchrun, torch.distributed.launch, deepspeed, accelerate", "`DDLAUNCH_*`", "none", "ours",
     "generation, agent's socket, mark of the worker's family"},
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
            return "no effect here";
        case FlagClass::kRefused:
            return "refused";
        case FlagClass::kUsed:
            break;
    }
    return "used";
}

std::string flag_rows(bool from_torchrun) {
    std::string text = "| flag | variable | | meaning here |\n|---|---|---|---|\n";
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

std::string_view class_name(DoorClass door_class) {
    switch (door_class) {
        case DoorClass::kBetter:
            return "better";
        case DoorClass::kNoEffect:
            return "no effect here";
        case DoorClass::kRefused:
            return "refused";
        case DoorClass::kSame:
            break;
    }
    return "same";
}

std::string door_rows(std::span<const DoorFlag> flags) {
    std::string text = "| flag | | meaning here |\n|---|---|---|\n";
    for (const DoorFlag& flag : flags) {
        text += flag.letter == '\0' ? "| `" : std::string("| `-") + flag.letter + "`, `";
        text += "--" + std::string(flag.name) +
                (flag.other.empty() || flag.other == flag.name ? "" : "`, `--" + std::string(flag.other));
        text += (flag.value.empty() ? "" : " " + std::string(flag.value)) + "` | ";
        text += std::string(class_name(flag.door_class)) + " | " + cell(flag.meaning) + " |\n";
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
    std::string text = "| flag | key in the file | variable | | meaning here |\n|---|---|---|---|---|\n";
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
        text += std::string(class_name(setting.door_class)) + " | " + cell(setting.meaning) + " |\n";
    }
    return text;
}

std::string release_rows() {
    std::string text = "| | release | what |\n|---|---|---|\n";
    for (const Release& row : kReleases) {
        text +=
            "| " + std::string(row.tool) + " | " + std::string(row.version) + " | " + std::string(row.what) + " |\n";
    }
    return text;
}

std::string difference_rows() {
    std::string text = "| tool | what | there | here | why |\n|---|---|---|---|---|\n";
    for (const Difference& row : kDifferences) {
        for (const std::string_view part : {row.tools, row.what, row.there, row.here, row.why}) {
            text += "| " + cell(part) + " ";
        }
        text += "|\n";
    }
    return text;
}

template <std::size_t kCount>
std::string variable_rows(const std::array<VariableNote, kCount>& notes) {
    std::string text = "| variable | |\n|---|---|\n";
    for (const VariableNote& note : notes) {
        text += "| " + std::string(note.name) + " | " + cell(note.meaning) + " |\n";
    }
    return text;
}

std::string left_out_rows() {
    std::string text = "| tool | variable | |\n|---|---|---|\n";
    for (const LeftOut& row : kLeftOut) {
        text += "| " + std::string(row.tool) + " | " + std::string(row.names) + " | " + cell(row.instead) + " |\n";
    }
    return text;
}

std::string conf_rows() {
    std::string text = "| key | | meaning here |\n|---|---|---|\n";
    for (const RdzvConfKey& key : rdzv_conf_keys()) {
        text += "| `" + std::string(key.name) + "` | " + (key.used ? "used" : "no effect here") + " | " +
                std::string(key.meaning) + " |\n";
    }
    return text;
}

}  // namespace

std::string compatibility_document() {
    return "# Compatibility with torchrun, deepspeed, accelerate and horovodrun\n\n"
           "This page is printed by `ddlaunch --print-compatibility`; a test keeps it up to date. Compared with:\n\n" +
           release_rows() +
           "\n"
           "Long flags are accepted with dashes and with underscores, as `--flag VALUE` and `--flag=VALUE`, and may "
           "be shortened as long as they stay unambiguous; a shortened flag of torchrun's keeps its meaning whatever "
           "flags ddlaunch adds. Options end at the first word that is not one, or after `--`. The command line goes "
           "before variables, variables before the file of --config, and that before defaults.\n\n"
           "The line of another launcher works behind `ddlaunch` as it was: `torchrun ...`, `/path/to/torchrun ...`, "
           "`python3 -m torch.distributed.run ...`, `deepspeed ...`, `accelerate launch ...`, with variables in front "
           "or not. A Python, or a folder, that it names is where the workers' Python comes from. ddlaunch's own flags "
           "may stand before or behind the launcher's name, there by their whole names.\n\n"
           "Typed flags without an effect here are named in one note per run (`--quiet`: none; `--strict`: an "
           "error). Contradictory, unknown and refused ones end the launch with exit code 2.\n\n"
           "## torchrun's flags\n\n" +
           flag_rows(true) + "\n## Keys of --rdzv-conf\n\n" + conf_rows() + "\n## Further flags of ddlaunch\n\n" +
           flag_rows(false) + "\n## deepspeed's flags\n\n" + door_rows(deepspeed_flags()) +
           "\n## horovodrun's flags\n\n" + door_rows(horovod_flags()) +
           "\n## accelerate launch's flags and configuration\n\n"
           "Flags go before the file, the file before defaults. Unknown keys at the top of the file and values of a "
           "wrong "
           "type are errors that name the line; unknown keys in a section are named in a note. Workers find "
           "`ACCELERATE_USE_FSDP`, `_MEGATRON_LM`, `_DEEPSPEED`, `_PARALLELISM_CONFIG` and the variables of that "
           "section only where it is in use.\n\n" +
           accelerate_rows() + "\n## What a worker finds in its environment\n\n" + variable_rows(kGiven) +
           "\n## Variables that are read\n\n" + variable_rows(kRead) +
           "\n## Variables without an effect here\n\n"
           "Workers inherit them like all others.\n\n" +
           left_out_rows() +
           "\n## Differences in what workers find\n\n"
           "Ranks, variables and arguments of workers are those of the tool whose command line is used, but for "
           "these:\n\n" +
           difference_rows() +
           "\n## Differences on purpose\n\n"
           "- `--nnodes` above 1 without `--rdzv-endpoint` or `--master-addr` is refused, as is an endpoint called "
           "`localhost` in a Slurm step of several nodes.\n"
           "- `--node-rank` is a wish: of nodes that have the same, one gets another place, also with `static`.\n"
           "- `--rdzv-endpoint` without `--rdzv-backend` means c10d.\n"
           "- `--standalone` keeps the id given by `--rdzv-id`, and is refused with several nodes.\n"
           "- Unknown signals, unknown keys of `--rdzv-conf` and workers below 1 are refused.\n"
           "- `--redirects` and `--tee` take ranks of several digits and ranges: `0-3:3,10:1`.\n"
           "- `--numa-binding` needs no GPU and no numactl; without a GPU whose place is known, workers are spread "
           "over the "
           "nodes.\n"
           "- `--nproc-per-node=gpu` starts no worker for an entry of CUDA_VISIBLE_DEVICES that CUDA would not show.\n"
           "- `--max-restarts` counts for the whole job, not for each node.\n"
           "- A file that starts with `#!` or is an ELF program and may be executed is executed; names in `.py` "
           "always go to Python.\n"
           "- `etcd` and `etcd-v2` both speak version 3 of etcd's API, need `--rdzv-id`, and take several endpoints.\n";
}

}  // namespace ddl::plan
