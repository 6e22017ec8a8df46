"""Exactly which findings each entry of differences.py allows. A rule says what ddlaunch does, not just where it may."""
import os
import re

from generated import lines
from generated.outcomes import FREE, GENERATED, PYTHON, REFUSES, SOME_FILE, STARTS, STARTS_STEP
from generated.platforms import PLATFORMS

RANK_VARIABLES = {"RANK", "LOCAL_RANK", "WORLD_SIZE", "LOCAL_WORLD_SIZE", "GROUP_RANK", "GROUP_WORLD_SIZE", "ROLE_NAME",
                  "ROLE_RANK", "ROLE_WORLD_SIZE", "MASTER_ADDR", "MASTER_PORT", "TORCH_NCCL_ASYNC_ERROR_HANDLING",
                  "TORCHELASTIC_RESTART_COUNT", "TORCHELASTIC_MAX_RESTARTS", "TORCHELASTIC_RUN_ID",
                  "TORCHELASTIC_USE_AGENT_STORE", "TORCHELASTIC_ERROR_FILE"}
PLATFORM_IDS = ("7", "7.0", "7.server", "f7")
TYPED_PLACES = ("master_port", "master_addr", "local_addr")
CPUS = len(os.sched_getaffinity(0))


def given(finding, *names):
    return any(name in finding.given for name in names)


def value(finding, name):
    return finding.given.get(name, "").strip()


def number(finding, name):
    try:
        return int(value(finding, name))
    except ValueError:
        return 0


def port(finding, outcome):
    return outcome.get("MASTER_PORT", [finding.line.environment().get("MASTER_PORT")])[0]


def we_refuse(finding, pattern):
    return finding.here == REFUSES and re.search(pattern, finding.ours["reason"]) is not None


def they_refuse(finding, pattern):
    return finding.here == STARTS and re.search(pattern, finding.theirs["reason"], re.DOTALL) is not None


def blamed(finding):
    """The flag that ddlaunch's refusal begins with, by the name that the original's parser has for it."""
    found = re.match(r"(?:deepspeed: |accelerate launch: )?(?:--|PET_)([\w-]+):", finding.ours.get("reason", ""))
    return found[1].lower().replace("-", "_") if found and finding.here == REFUSES else ""


def platform_nodes(finding):
    return PLATFORMS[finding.line.platform].nodes if finding.line.platform else 1


def is_under_own_defaults(finding):
    return finding.line.own_name or finding.line.tool in (lines.ACCELERATE, lines.DEEPSPEED)


def is_single_process(finding):
    """Accelerate starts the program itself, without torchrun."""
    return finding.line.tool == lines.ACCELERATE and "ACCELERATE_USE_CPU" in finding.theirs


def visible_gpus(finding):
    visible = finding.line.environment().get("CUDA_VISIBLE_DEVICES")
    return finding.line.gpus if visible is None or not finding.line.gpus else len(re.findall(r"\d+", visible))


def is_standalone(finding):
    return number(finding, "standalone") != 0


def says_nodes(finding):
    return given(finding, "nnodes", "num_machines", "num_processes", "config_file", "num_nodes")


# ---- every launcher -----------------------------------------------------------------------------------------------

def own_variable(finding):
    forms = {"DDLAUNCH_GENERATION": r"\d+", "DDLAUNCH_SPAWN_ID": r"\w+\.\d+", "DDLAUNCH_AGENT_SOCKET": r"/.*\.sock"}
    if "SLURM_JOB_ID" in finding.line.environment():
        forms["DDLAUNCH_SERVED_PORT"] = r"\d+"
    if given(finding, "local_addr"):
        forms["DDLAUNCH_LOCAL_ADDR"] = re.escape(value(finding, "local_addr").strip("[]"))
    return finding.there is None and finding.aspect in forms and re.fullmatch(forms[finding.aspect], finding.here)


def fixed_hash_seed(finding):
    return finding.there is None and finding.here == "0"


def other_python(finding):
    variables = finding.line.variables
    chosen = variables.get("PYTHON_EXEC") or "PATH" in variables and "/usr/bin/python3"
    return finding.there == PYTHON and finding.here == chosen and (
        not variables.get("PYTHON_EXEC") or finding.line.tool in (lines.ACCELERATE, lines.DEEPSPEED)
        or given(finding, "run_path"))


def pasted_character(finding):
    text = " ".join([*finding.line.words, *finding.line.variables.values()])
    return ("\r" in text and we_refuse(finding, "a carriage return") or "“" in text and we_refuse(finding, r"U\+201C")
            or blamed(finding) == "rdzv_id" and len(value(finding, "rdzv_id")) > 200)


def invalid_address(finding):
    flag = blamed(finding)
    return (flag.endswith("_port") and value(finding, flag) in ("70000", "-1")
            or we_refuse(finding, r"_port: (0|65535) cannot be used") and finding.theirs.get("nodes") != [1, 1]
            or flag.endswith("_addr") and value(finding, flag) in ("", "$HOST")
            or flag == "rdzv_conf" and value(finding, flag).endswith(("=x", "=maybe", "_timeout=0", "timeout", ","))
            or flag == "ssh_port" and finding.given["ssh_port"] in ("0", " 23456"))


def longer_grace(finding):
    return (finding.line.platform and finding.there == 30 and finding.here == PLATFORMS[finding.line.platform].grace
            and not given(finding, "shutdown_timeout"))


def platform_supplies_nodes(finding):
    return (is_under_own_defaults(finding) and not says_nodes(finding) and not is_standalone(finding)
            and finding.there == [1, 1] and finding.here == [platform_nodes(finding)] * 2)


def platform_supplies_workers(finding):
    per_node = visible_gpus(finding) or 1
    return (finding.line.platform and not given(finding, "nproc_per_node") and not is_standalone(finding)
            and finding.there == 1
            and finding.here == per_node and (finding.line.own_name or finding.ours["nodes"][1] > 1))


def stands_in_place_of_srun(finding):
    return (finding.line.platform == "Slurm, batch script" and is_under_own_defaults(finding)
            and not is_standalone(finding) and finding.here == STARTS_STEP)


def platform_cannot_form_job(finding):
    return (is_under_own_defaults(finding) and platform_nodes(finding) > 1 and not is_standalone(finding)
            and we_refuse(finding, "for a separate job"))


def platform_supplies_endpoint(finding):
    names_host = value(finding, "master_addr") or value(finding, "rdzv_endpoint")
    if platform_nodes(finding) == 1 or names_host or "endpoint" not in finding.ours:
        return False
    host, its_port = finding.ours["endpoint"]
    supplied = {"nodes": [[int(part) for part in value(finding, "nnodes").split(":")]] if given(finding, "nnodes")
                else [],
                "endpoint": [[host, its_port]], "backend": ["static", "dynamic"], "node rank": [0, 1],
                "MASTER_ADDR": [host], "MASTER_PORT": [str(its_port), FREE]}
    return host in ("h0", "10.77.0.2", "localhost") and finding.here in supplied[finding.aspect]


def unnamed_master(finding):
    """The original's own default, or the address that DeepSpeed has looked up for the first host."""
    is_used = value(finding, "hostfile") in lines.FILES if finding.line.tool == lines.DEEPSPEED else (
        given(finding, "master_port") and port(finding, finding.theirs) != FREE)
    named = is_used and value(finding, "master_addr") == finding.there
    return (finding.ours["nodes"] == [1, 1] and not named
            and finding.there in ("h0", "127.0.0.1", "10.77.0.1", "10.77.0.2", "localhost")
            and finding.here in ("localhost", "127.0.0.1"))


def wildcard_address(finding):
    return (finding.there, finding.here) in (("0.0.0.0", "localhost"),) or finding.aspect == "endpoint" and (
        finding.there[0], finding.here) == ("0.0.0.0", ["localhost", finding.there[1]])


def ignored_flag_counts(finding):
    """torchrun has its default or a value of its own choice, and ddlaunch has the typed one."""
    def typed(*names):
        return {value(finding, name).strip("[]") for name in names}

    if finding.aspect == "MASTER_ADDR":
        hosts = typed("master_addr", "local_addr") | {value(finding, "rdzv_endpoint").split(":")[0]}
        is_default = finding.there == "127.0.0.1" and not given(finding, "master_addr")
        return finding.here in hosts and finding.ours["nodes"] == [1, 1] and (
            is_default or port(finding, finding.theirs) in (FREE, "0"))
    if finding.aspect == "MASTER_PORT":
        return finding.there in (FREE, "0") and finding.here in typed("master_port", "main_process_port")
    if finding.aspect == "node rank":
        places = {"0", "1"} if finding.line.platform and not given(finding, "node_rank") else set()
        return finding.there is None and str(finding.here) in places | {
            text.lstrip("+") for text in typed("node_rank", "machine_rank")}
    if finding.aspect == "join timeout":
        return f"join_timeout={finding.here:g}" in value(finding, "rdzv_conf").replace("10m", "600")
    return finding.there == GENERATED and finding.here == finding.given.get("rdzv_id")


def generated_id(finding):
    return (finding.there in ("none", GENERATED) and finding.there != value(finding, "rdzv_id")
            and finding.here in (GENERATED, *(PLATFORM_IDS if finding.line.platform else ())))


def is_own_line_under_slurm(finding):
    return finding.line.own_name and "SLURM_JOB_ID" in finding.line.environment()


def task_variable_describes_worker(finding):
    same = {"SLURM_PROCID": "RANK", "SLURM_LOCALID": "LOCAL_RANK", "SLURM_NTASKS": "WORLD_SIZE",
            "SLURM_NPROCS": "WORLD_SIZE", "SLURM_STEP_NUM_TASKS": "WORLD_SIZE",
            "SLURM_NTASKS_PER_NODE": "LOCAL_WORLD_SIZE"}
    return is_own_line_under_slurm(finding) and finding.here in finding.ours.get(same.get(finding.aspect), ())


def id_has_other_name(finding):
    if not is_own_line_under_slurm(finding) or "TORCHELASTIC_RUN_ID" in finding.ours:
        return False
    if finding.aspect == "TORCHELASTIC_RUN_ID":
        return "DDLAUNCH_RUN_ID" in finding.ours
    return finding.here in (GENERATED, value(finding, "rdzv_id"), *PLATFORM_IDS)


def free_port(finding):
    typed = value(finding, "master_port") or value(finding, "main_process_port")
    return finding.here == FREE and finding.ours["nodes"] == [1, 1] and (
        finding.there == "0" or finding.there == "29500" and not typed)


# ---- torchrun -----------------------------------------------------------------------------------------------------

def by_first_line(finding):
    there, here = finding.theirs["arguments"][0], finding.ours["arguments"][0]
    script = os.path.basename(there[2]) if there[1:2] == ["-u"] else ""
    if not finding.line.own_name or script not in ("tool", "by-env") or here[0] != f"./{script}":
        return False
    return finding.here == here[0] if finding.aspect == "program" else same_but_dollars(finding.there[2:], finding.here)


def same_but_dollars(there, here):
    return there == [word.replace("$$", "$") for word in here]


def dollars_stay(finding):
    return finding.line.own_name and given(finding, "no_python") and same_but_dollars(finding.there, finding.here)


def endpoint_without_backend(finding):
    is_unsaid = value(finding, "rdzv_endpoint") and not given(finding, "rdzv_backend")
    if not is_unsaid or finding.ours.get("backend") != "dynamic":
        return False
    if finding.aspect == "nodes":
        return value(finding, "nnodes").replace(" ", "") == "{}:{}".format(*finding.here)
    # With a node rank, the job keeps the static form's ranks and port.
    keeps = (finding.theirs.get("node rank") == finding.ours.get("node rank")
             and port(finding, finding.theirs) == port(finding, finding.ours))
    return finding.there == "static" and (keeps or not given(finding, "node_rank") or serves_no_store(finding))


def one_node_at_endpoint(finding):
    """As with c10d: the endpoint is no longer the workers' store."""
    typed = {value(finding, name).strip("[]") for name in TYPED_PLACES}
    return (not given(finding, "rdzv_backend", "node_rank") and finding.ours["nodes"] == [1, 1]
            and str(finding.there) in value(finding, "rdzv_endpoint") and finding.here in {FREE, "localhost", *typed})


def typed_beats_variable(finding):
    """Typed flags make one node, whatever variables place it in a job; typed nodes undo PET_STANDALONE."""
    variables = finding.line.environment()
    if finding.aspect in ("nodes", "start"):
        undone = "PET_STANDALONE" in variables and given(finding, "nnodes") and finding.theirs.get("nodes") == [1, 1]
        if finding.aspect == "start":
            return undone and blamed(finding) in ("nnodes", "node_rank", "rdzv_endpoint", "master_addr")
        return undone and finding.here[1] > 1 and value(finding, "nnodes").strip().endswith(str(finding.here[1]))
    placing = {f"PET_{name}" for name in ("NODE_RANK", "MASTER_ADDR", "MASTER_PORT", "RDZV_ENDPOINT")}
    return (bool(placing & set(variables)) and given(finding, "nnodes") and finding.ours["nodes"] == [1, 1]
            and finding.here in (FREE, "localhost", *(value(finding, name) for name in TYPED_PLACES)))


def rank_0_serves(finding):
    return serves_no_store(finding) and finding.here == ("False" if "STORE" in finding.aspect else FREE) and (
        "STORE" in finding.aspect or given(finding, "rdzv_endpoint"))


def serves_no_store(finding):
    return finding.line.variables.get("TORCH_DISABLE_SHARE_RDZV_TCP_STORE") == "1"


def nowhere_to_meet(finding):
    return finding.theirs.get("nodes", [1, 1])[1] > 1 and not value(finding, "rdzv_endpoint") and (
        we_refuse(finding, "needs a rendezvous endpoint")
        or blamed(finding) == "main_process_ip" and not value(finding, "main_process_ip")
        or platform_nodes(finding) > 1 and we_refuse(finding, "for a separate job")
        or we_refuse(finding, "nodes are needed") and finding.theirs["nodes"][0] > platform_nodes(finding))


def forgotten_nodes(finding):
    return (finding.line.own_name and blamed(finding) == "node_rank" and number(finding, "node_rank") > 0
            and given(finding, "master_addr") and finding.theirs["nodes"] == [1, 1])


def unusable_address(finding):
    return max(finding.theirs.get("nodes", [1, 1])[1], platform_nodes(finding)) > 1 and (
        we_refuse(finding, "connect to itself") and platform_nodes(finding) > 1
        or we_refuse(finding, 'store_type="file"') and value(finding, "rdzv_conf") == "store_type=file"
        or blamed(finding) == "local_addr" and value(finding, "local_addr") == "0.0.0.0")


def gpus_by_variable(finding):
    named = re.findall(r"\d+", finding.line.variables.get("CUDA_VISIBLE_DEVICES", ""))
    is_counted = value(finding, "nproc_per_node") == "auto" or not given(finding, "nproc_per_node", "num_processes")
    return not finding.line.gpus and is_counted and finding.here == len(named)


def too_few_devices(finding):
    return (we_refuse(finding, r"GPUs? (is|are) visible") and finding.theirs["workers"] > min(
        visible_gpus(finding), value(finding, "gpu_ids").count(",") + 1 if value(finding, "gpu_ids") not in ("", "all")
        else lines.GPUS) or blamed(finding) == "numa_binding"
            and (finding.theirs["workers"] > 1 or finding.line.platform)
        or blamed(finding) == "virtual_local_rank" and finding.line.variables.get("CUDA_VISIBLE_DEVICES") == "")


def error_file(finding):
    return finding.there == "" and finding.here == SOME_FILE and value(finding, "log_dir") == "/dev/null"


def reduced_limit(finding):
    return (finding.there, finding.here) in (("999999999", "1000000"), (999999999, 604800))


# ---- lines that only ddlaunch accepts -----------------------------------------------------------------------------

def loose_spelling(finding):
    if they_refuse(finding, "^ambiguous option"):
        return len(set(finding.theirs["reason"].partition("could match ")[2].replace("_", "-").split(", "))) == 1
    names = [word.partition("=")[0] for word in finding.theirs.get("reason", "").split() if word.startswith("--")]
    if they_refuse(finding, r"^CannotRun: --[\w-]+=.* "):  # argparse takes an unknown flag with a blank for the script
        return True
    return they_refuse(finding, "^unrecognized arguments") and bool(names) and all(
        any(flag.replace("_", "-").startswith(name.replace("_", "-")) for flag in finding.theirs["flags"])
        for name in names)


def empty_variable(finding):
    if finding.aspect != "start":
        return (finding.there, finding.here) == ("", "SIGTERM,SIGINT,SIGHUP,SIGQUIT")
    names = [name for name, text in finding.line.variables.items() if text == "" and (
        name.startswith("PET_") or name in ("TORCH_ELASTIC_SHUTDOWN_TIMEOUT", "PYTHON_EXEC", "OMP_NUM_THREADS"))]
    return bool(names) and they_refuse(
        finding, r"''|':\d+'|: $|^ValueError:  does not match|must be a non-empty string")


def wider_value(finding):
    switches = [text for name, text in finding.line.variables.items() if name.startswith("PET_")]
    return ("true" in switches and they_refuse(finding, r"^ValueError: invalid literal .*'true'$")
            or they_refuse(finding, r"^argument --(shutdown-timeout\S+ invalid int value: '(10m|2\.0)'"
                                    r"|max.restarts\S+ invalid int value: '3/1h')$")
            or they_refuse(finding, r"^ValueError: (10:3|0-1:3| 3|) does not match")
            or they_refuse(finding, "local_ranks_filter must be") and value(finding, "local_ranks_filter") == "0-1"
            or they_refuse(finding, r"^ValueError: port is missing in endpoint: h0\.")
            or they_refuse(finding, r"^ValueError: (The hostname of the rendezvous endpoint 'h0:29400,h1:29400'"
                                    r"|Endpoint is missing)")
            or they_refuse(finding, r"^NeverMeets: no store at (\[::1\]| h0)$")
            or they_refuse(finding, r"^ValueError: The hostname") and value(finding, "master_addr") == "[::1]"
            or they_refuse(finding, r"'join_timeout' does not represent") and "=10m" in value(finding, "rdzv_conf")
            or they_refuse(finding, r"'60 join_timeout=60'$")
            or they_refuse(finding, r"^argument .* invalid choice: '([A-Z][A-Z0-9_-]+|hybrid)'") and (
                finding.line.tool == lines.ACCELERATE))


def is_repeated(finding, flag):
    """A later value replaces the one that the original refuses."""
    def names_it(word):
        name = word.partition("=")[0].replace("_", "-")
        name = "--num-gpus" if name.startswith("--num-a") else name
        return len(name) > 2 and flag.replace("_", "-").startswith(name)

    variable = "PET_" + flag[2:].upper().replace("-", "_")
    return sum(map(names_it, finding.line.words)) + (variable in finding.line.variables) > 1


def is_beside_other_form(finding, flag):
    """The parser has stopped at the flag, so the rest of the line is looked at as text."""
    names = [*finding.line.words, *finding.line.variables]
    return (any(name.startswith(("--rd", "--st", "PET_RDZV", "PET_STANDALONE")) for name in names)
            or flag == "--node-rank" and finding.ours["nodes"] == [1, 1])


def unused_value(finding):
    argument = re.match(r"argument (?:-\w/)?(--[\w-]+)\S* invalid", finding.theirs.get("reason", ""))
    if argument and finding.here == STARTS:
        return is_repeated(finding, argument[1]) or bool(re.match(
            r"--(monitor.interval|start.method|exit.barrier|ssh_port|fp8.|fsdp.|dynamo.|parallelism.|print.completion)",
            argument[1])) or argument[1] in ("--master-port", "--node-rank") and is_beside_other_form(finding,
                argument[1])
    return (they_refuse(finding, r"^KeyError: '(x|)'$") and given(finding, "event_log_handler")
            or they_refuse(finding, r"^AssertionError: $") and value(finding, "monitor_interval") in ("0", "-1")
            or they_refuse(finding, r"^ValueError: exit_barrier_timeout|'keep_alive_interval'")
            or they_refuse(finding, r"^ValueError: invalid literal .*'x'$")
            and "timeout=x" in value(finding, "rdzv_conf")
            or they_refuse(finding, r"^OSError: \[Errno 22\]") and "SIGKILL" in value(finding, "signals_to_handle")
            or they_refuse(finding, r"rendezvous endpoint") and finding.ours.get("nodes") == [1, 1] and (
                "PET_RDZV_ENDPOINT" in finding.line.variables or given(finding, "rdzv_endpoint", "master_addr"))
            or they_refuse(finding, "min_nodes|invalid literal") and given(finding, "standalone")
            and finding.line.variables.get("PET_NNODES") in lines.VALUES["nnodes"][1]
            or they_refuse(finding, "^ValueError: cannot find context") and given(finding, "start_method")
            or they_refuse(finding, "^NotADirectoryError"))  # ddlaunch looks at the start, and only if it writes there


def no_meeting(finding):
    return they_refuse(finding, r"^NeverMeets|RendezvousConnectionError") and (
        finding.ours.get("nodes") == [1, 1] or finding.ours.get("backend") in ("dynamic", "etcd")
        or "h1" in finding.theirs["reason"] or finding.line.platform or value(finding, "master_port") == "0"
        or "PET_STANDALONE" in finding.line.variables
        or "0.0.0.0" in value(finding, "master_addr") + value(finding, "rdzv_endpoint"))


def not_python(finding):
    if "-O" in finding.line.words:  # a second parser takes it for a flag, or --local-rank follows it
        return they_refuse(finding, "^unrecognized arguments: -O|^CannotRun: --local.rank=")
    return they_refuse(finding, "^CannotRun: run.sh$") and "./run.sh" in finding.ours["arguments"][0][:3]


def without_gpus(finding):
    return they_refuse(finding, "no GPU to bind to") or not visible_gpus(finding) and they_refuse(
        finding, "Cuda is not available|no GPU resources") and (
        "CUDA_VISIBLE_DEVICES" in finding.line.variables or finding.line.tool == lines.DEEPSPEED
        or finding.line.tool == lines.ACCELERATE)


# ---- DeepSpeed ----------------------------------------------------------------------------------------------------

def all_gpus_unnamed(finding):
    return finding.here is None and finding.there == ",".join(map(str, range(finding.line.gpus)))


def slots_within_visible(finding):
    visible = re.findall(r"\d+", finding.line.variables.get("CUDA_VISIBLE_DEVICES", ""))
    if finding.aspect == "start":
        return "CUDA_VISIBLE_DEVICES" in finding.line.variables and we_refuse(finding, "is not among the")
    if finding.line.variables.get("CUDA_VISIBLE_DEVICES") == "":  # all GPUs stay hidden
        return finding.here == ""
    slots = [int(slot) for slot in (finding.there or "").split(",") if slot.isdigit()]
    return bool(visible) and max(slots, default=99) < len(visible) and finding.here.replace(" ", "") == ",".join(
        visible[slot] for slot in slots)


def local_ranks_in_order(finding):
    ranks = finding.theirs.get("LOCAL_RANK", [])
    if finding.aspect == "LOCAL_RANK":
        return ranks != sorted(ranks) and finding.ours["LOCAL_RANK"] == sorted(ranks) and finding.here in ranks
    swapped = {f"--local_rank={there}": f"--local_rank={here}" for here, there in enumerate(ranks)}
    return ranks != sorted(ranks) and finding.here == [swapped.get(word, word) for word in finding.there]


def no_remote_shell(finding):
    typed = finding.line.words
    special = any(re.search(r"[$\n(]", word) for word in typed)
    is_remote = "hosts" in finding.ours or given(finding, "force_multi")
    if not is_remote or value(finding, "launcher").lower() not in ("", "pdsh"):
        return False
    if finding.aspect == "start":
        return they_refuse(finding, "^CannotRun") and (special or any(" " in word or '"' in word for word in typed))
    if " " in value(finding, "enable_each_rank_log"):  # its second word becomes the script
        return all(word in (*typed, *finding.there, "-u") for word in finding.here)
    return special and all(word in finding.there or word.replace(r"\n", "\n") in typed or word in ("$", "(1,2)")
                           for word in finding.here)


def looser_deepspeed(finding):
    if they_refuse(finding, "^CannotRun") and value(finding, "launcher") == "slurm":
        return given(finding, "module", "no_python")
    if they_refuse(finding, "Cannot specify num_nodes"):
        return "CUDA_VISIBLE_DEVICES" in finding.line.variables or "0" in (value(finding, "num_nodes"),
                                                                           value(finding, "num_gpus"))
    return they_refuse(finding, r"without ssh, but --node_rank|Unknown launcher ssh|requires same number of devices"
                                r"|backend (does not support|cannot select|needs the same)") and (
        "hosts" in finding.ours or finding.ours["nodes"] == [1, 1] or not given(finding, "hostfile")
        or "node_rank" not in finding.theirs["reason"])


# ---- Accelerate ---------------------------------------------------------------------------------------------------

def unbuffered(finding):
    return is_single_process(finding) and finding.here == ["-u", *finding.there]


def processes_without_mpi(finding):
    """Accelerate starts one process, and ddlaunch the workers that the line, its file or the platform asks for."""
    if not is_single_process(finding):
        return False
    if finding.aspect == "workers":
        in_file = {"single.yaml": 1, "": None}.get(value(finding, "config_file"), 2)
        total = number(finding, "num_processes") or in_file or 0
        return finding.there == 1 and finding.here == total // finding.ours["nodes"][0]
    if finding.aspect == "nodes":
        return finding.there == [1, 1] and finding.here == [number(finding, "num_machines")] * 2
    several = finding.ours["workers"] * finding.ours["nodes"][1] > 1
    return several and finding.here == ordinary_value(finding)


def ordinary_value(finding):
    """What torchrun gives to that worker, as far as the line alone decides it."""
    nodes, workers = finding.ours["nodes"][1], finding.ours["workers"]
    fixed = {"ROLE_NAME": finding.given.get("role") or "default", "LOCAL_WORLD_SIZE": workers, "GROUP_RANK": 0,
             "GROUP_WORLD_SIZE": nodes, "TORCHELASTIC_RESTART_COUNT": 0, "TORCHELASTIC_ERROR_FILE": SOME_FILE,
             "TORCHELASTIC_MAX_RESTARTS": min(number(finding, "max_restarts"), 1000000),
             "TORCH_NCCL_ASYNC_ERROR_HANDLING": 1}
    choices = {"TORCHELASTIC_USE_AGENT_STORE": ("True", "False"), "TORCHELASTIC_RUN_ID": (GENERATED, *PLATFORM_IDS),
               "MASTER_PORT": (FREE, value(finding, "main_process_port")), "MASTER_ADDR": ("localhost", "127.0.0.1")}
    allowed = choices.get(finding.aspect, [str(fixed[finding.aspect])] if finding.aspect in fixed
                          else [str(rank) for rank in range(workers)] if "RANK" in finding.aspect else [])
    return finding.here if finding.here in allowed else None


def one_worker_per_gpu(finding):
    ids = value(finding, "gpu_ids")
    counted = len(re.findall(r"\d", ids)) if ids not in ("", "all") else visible_gpus(finding)
    if number(finding, "num_processes") > 0 or not given(finding, "gpu_ids", "num_processes"):
        return False
    if finding.aspect == "workers":
        return finding.here == max(1, counted)
    is_alone = finding.ours["workers"] == 1 and "ACCELERATE_USE_CPU" in finding.ours
    return is_alone and finding.here == finding.line.environment().get(finding.aspect)


def multi_gpu_unsaid(finding):
    if "ACCELERATE_USE_CPU" not in finding.ours or is_single_process(finding):
        return False
    if finding.aspect == "arguments":
        return len(finding.there) == len(finding.here) and all(
            there == here or "$" in here and here in finding.line.words
            for there, here in zip(finding.there, finding.here, strict=True))
    return finding.here == {"ACCELERATE_USE_CPU": "False", "TORCHELASTIC_SIGNALS_TO_HANDLE": None}[finding.aspect]


def dropped_setting_counts(finding):
    flag = finding.aspect.lower().removeprefix("accelerate_").removeprefix("deepspeed_")
    if flag.endswith("nvme_path"):
        return finding.there is None and finding.here == finding.given.get(flag, "").replace("\r", r"\r")
    if flag == "omp_num_threads" and given(finding, "cpu"):
        return given(finding, "config_file") and finding.there == "1" and finding.here in map(str, range(CPUS + 1))
    if flag == "omp_num_threads":
        return given(finding, "use_deepspeed", "config_file") and finding.here == str(
            number(finding, "num_cpu_threads_per_process"))
    without_torchrun = is_single_process(finding) or "CROSS_SIZE" in finding.theirs
    return without_torchrun and given(finding, "tee") and not finding.there and (
        finding.here in (1, 2, 3) if flag != "log directory" else finding.here == finding.given.get("log_dir"))


def false_is_false(finding):
    typed = value(finding, finding.aspect.lower()).lower()
    if "ZERO3" in finding.aspect:
        return (finding.there, finding.here) in (("1", "true"), ("0", "false"), ("no", "false"))
    return (finding.there, finding.here) == ("True", "False") and typed in ("false", "0", "no")


def checked_setting(finding):
    return (we_refuse(finding, r": expected (true or false|one of .*|three values.*), not ")
            and given(finding, blamed(finding))
            or we_refuse(finding, "num_processes: --multi_gpu needs") and value(finding, "config_file") == "single.yaml"
            or blamed(finding) in ("num_machines", "num_processes", "num_cpu_threads_per_process", "machine_rank")
            and (number(finding, blamed(finding)) < 1 or value(finding, blamed(finding)) == "5"))


def looser_accelerate(finding):
    counts = [value(finding, name) for name in ("num_processes", "num_machines", "main_process_port")]
    return (they_refuse(finding, "^TypeError: unhashable type: 'list'") and bool({"", "-"} & set(finding.line.words))
            or they_refuse(finding, "^AssertionError: $|at least 2 processes|manually pass in|:-1' must be")
            and bool({"0", "-1"} & set(counts))
            or they_refuse(finding, r"^argument --max_restarts\S+ invalid int value: ''$")
            or they_refuse(finding, "^TypeError: .*'NoneType'") and (
                not given(finding, "num_processes") or not given(finding, "machine_rank")))
