"""What ddlaunch makes of a line: the text of --dry-run, read into an outcome."""
import re
import shlex
import subprocess
import sys

from generated.outcomes import FREE, GENERATED, REFUSES, SOME_FILE, STARTS, STARTS_STEP, UNKNOWN

STREAMS = {"out": 1, "err": 2, "out+err": 3}


def streams(text, workers):
    by_rank = dict(part.split(":") for part in text.split() if part != "none")
    return [STREAMS.get(by_rank.get(str(rank)), 0) for rank in range(workers)]


def seconds(text):
    return float(re.match(r"[\d.e+]+", text)[0])


def meeting(rows):
    text = rows["rendezvous"]
    if text.startswith("none"):
        return {}
    host, port = re.match(r"(?:etcd at )?\[?([^], ]+)\]?:(\d+)", text).groups()
    backend = "etcd" if text.startswith("etcd") else "static" if "node rank 0" in text else "dynamic"
    found = {"backend": backend, "endpoint": [host, int(port)], "join timeout": seconds(rows["join timeout"])}
    if "node rank" in rows:
        found["node rank"] = int(rows["node rank"].split()[0])
    if " to " in rows["nodes"]:
        found["last call"] = seconds(rows["last_call_timeout"])
    return found


def value_of(name, text, source):
    if name == "TORCHELASTIC_RUN_ID" and source == "generated":
        return GENERATED
    if text == "<chosen at the start>":
        return FREE if name == "MASTER_PORT" else SOME_FILE
    return UNKNOWN if text in ("<decided by the rendezvous>", "***") else shlex.split(text)[0]


def local_job(text):
    head, *workers = re.split(r"^worker \d+: ", text, flags=re.MULTILINE)
    rows = dict(reversed(re.findall(r"^  (\S+(?: \S+)*) {2,}(.*)", head, re.MULTILINE)))
    low, high = re.match(r"(\d+)(?: to (\d+))?", rows["nodes"]).groups()
    outcome = {"nodes": [int(low), int(high or low)], "workers": len(workers), **meeting(rows),
               "grace": float(re.search(r"(\S+) s at a shutdown", rows["grace"])[1]),
               "to files": streams(rows["to files"], len(workers)),
               "teed": streams(rows["teed to files"], len(workers)),
               "arguments": [shlex.split(worker.partition("\n")[0]) for worker in workers]}
    if rows["log directory"] != "none given" and not rows["log directory"].startswith("/"):
        outcome["log directory"] = rows["log directory"]
    for worker in workers:
        for name, value, source in re.findall(r"^  (\w+)=(.*)  \((.*)\)$", worker, re.MULTILINE):
            outcome.setdefault(name, []).append(value_of(name, value, source))
    return outcome


def remote_job(text):
    program = re.search(r"\n  program: +(.*?)\n  variables:", text, re.DOTALL)[1]
    words = shlex.split(program.replace("--local_rank=${local_rank}", "--local_rank=0"))
    flags = re.search(r"^  runs there: +(.*)", text, re.MULTILINE)[1].split()
    python = [] if "--no-python" in flags else [sys.executable, "-u", *(["-m"] if "--module" in flags else [])]
    return {"hosts": {host: int(count) for host, count in re.findall(r"^host (\S+): (\d+)", text, re.MULTILINE)},
            "arguments": [python + words]}


def outcome_of(line, environment, ddlaunch):
    done = subprocess.run([ddlaunch, "--dry-run", *line.for_ddlaunch()], env=environment, stdin=subprocess.DEVNULL,
                          capture_output=True, timeout=120, check=False)
    if done.returncode != 0:
        reason = done.stderr.decode().strip().rpartition("\n")[2].removeprefix("ddlaunch: ")
        return {"start": REFUSES if done.returncode == 2 else f"exits with {done.returncode}", "reason": reason}
    text = done.stdout.decode()
    if text.startswith("plan for "):
        return {"start": STARTS, **local_job(text)}
    if text.startswith("on every host"):
        return {"start": STARTS, **remote_job(text)}
    if text.startswith("runs in a new Slurm step"):
        return {"start": STARTS_STEP, "reason": ""}
    return {"start": REFUSES, "reason": "it prints a text"}
