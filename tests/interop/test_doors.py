"""The real torchrun, torch.distributed.launch, deepspeed and accelerate launch against ours: which worker gets which rank,
its environment and its arguments, for each line of real_tools/*cases.py. DEEPSPEED_PYTHON names a Python with PyTorch 2.16,
DeepSpeed and accelerate.
"""
import json
import os
import re
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from differences import entries_for
from harness.waiting import TIME_SCALE
from real_tools.ask import ask
from real_tools.accelerate_cases import ACCELERATE
from real_tools.cases import CASES as OTHERS
from real_tools.cases import HOSTS

CASES = [*OTHERS, *ACCELERATE]
ROOT = Path(__file__).resolve().parents[2]
DDLAUNCH = os.environ.get("DDLAUNCH_BIN", str(ROOT / "build" / "ddlaunch"))
STAND_INS = Path(__file__).parent / "real_tools" / "bin"
LIMIT_S = 60 * TIME_SCALE
IMPORTS_LIMIT_S = 180 * TIME_SCALE  # the deepspeed command imports PyTorch and DeepSpeed twice
AT_ONCE = 4  # most of a line's time is waiting: deepspeed looks once a second whether its workers have ended

# Written once more by every attempt, so that the last one's is left. The shells between a tool and its workers add
# PWD and OLDPWD.
DUMP = """\
#!/usr/bin/python3
import json, os, signal, sys
found = dict(os.environ)
arguments = open("/proc/self/cmdline").read().split("\\0")[1:-1]
for name in ("PWD", "OLDPWD", "_"):
    found.pop(name, None)
with open(os.path.join(found.pop("DUMP_TO"), found.get("RANK") or found.get("SLURM_PROCID", "0")), "w") as file:
    json.dump({"arguments": arguments, "cpus": sorted(os.sched_getaffinity(0)), **found}, file)
if "fail" in arguments and found.get("TORCHELASTIC_RESTART_COUNT") == "0":
    sys.exit(3)
if "exit" in arguments:
    sys.exit(7)
if "kill" in arguments:
    os.kill(os.getpid(), signal.SIGKILL)
"""


def is_free(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) != 0


def own_port(case):
    """With three behind it; nobody else's, neither another case's nor that of an outgoing connection."""
    for port in range(12000 + 4 * CASES.index(case), 20000, 4 * len(CASES)):
        if all(is_free(port + behind) for behind in range(4)):
            return str(port)
    raise AssertionError("no four free ports")


class Side:
    """One launcher's run of a case: a process or a call for each node, and what the workers wrote down."""

    def __init__(self, case, folder, known):
        self.case, self.folder, self.known = case, folder, known
        self.dumps = folder / "dumps"
        self.dumps.mkdir(parents=True)
        (folder / case.tool).symlink_to(DDLAUNCH)

    def words(self, node, more):
        known = {**self.known, "{node}": str(node), "{host}": str(node == 0).lower()}
        pattern = re.compile("|".join(re.escape(name) for name in known))
        words = [*self.case.flags.split(), *more.split(), *self.case.program]
        return [pattern.sub(lambda found: known[found.group()], word) for word in words]

    def environment(self, node):
        fixed = {"PATH": f"{STAND_INS}:/usr/bin:/bin", "HOME": str(self.folder.parent), "LANG": "C.UTF-8",
                 "TMPDIR": str(self.folder.parent), "PYTHON_EXEC": "/usr/bin/python3", "DUMP_TO": str(self.dumps),
                 "NODE": str(node), "TOOLS_SOCKET": self.known["socket"],
                 "STAND_IN_PYTHON": str(STAND_INS / "python-or-server")}
        return {**fixed, **{name: value.replace("{folder}", self.known["{folder}"])
                            for name, value in self.case.variables.items()}}

    def run(self, start, count):
        """[exit code of each node]"""
        with ThreadPoolExecutor(count) as nodes:
            return list(nodes.map(start, range(count)))

    def called(self):
        """Every other time by a link of the tool's name."""
        if self.case.tool not in ("torchrun", "deepspeed", "accelerate") or CASES.index(self.case) % 2:
            return [DDLAUNCH, self.case.tool]
        return [str(self.folder / self.case.tool)]

    def ours(self, node):
        words = [*self.called(), *self.words(node, self.case.ours)]
        with open(self.folder / f"output.{node}", "wb") as output:
            return subprocess.run(words, env=self.environment(node), cwd=self.folder.parent, stdin=subprocess.DEVNULL,
                                  stdout=output, stderr=output, timeout=LIMIT_S, check=False).returncode

    def theirs(self, node):
        with open(self.folder / f"output.{node}", "wb") as output:
            return ask(self.known["socket"], self.case.tool, self.words(node, self.case.theirs),
                       self.environment(node), self.folder.parent, output.fileno())

    def found(self):
        return {int(file.name): json.loads(file.read_text()) for file in self.dumps.iterdir()}

    def said(self):
        return "".join(file.read_text(errors="replace") for file in sorted(self.folder.glob("output.*")))


def run_both(case, folder, path):
    folder.mkdir()
    for name, text in {**HOSTS, **case.files, "dump.py": DUMP}.items():
        (folder / name).write_text(text)
    (folder / "dump.py").chmod(0o755)
    known = {"{dump}": str(folder / "dump.py"), "{script}": str(folder / "dump.py"), "{folder}": str(folder),
             "{port}": own_port(case), "socket": path}
    theirs, ours = (Side(case, folder / side, known) for side in ("theirs", "ours"))
    once = 1 if case.theirs else case.nodes
    return (theirs, theirs.run(theirs.theirs, once)), (ours, ours.run(ours.ours, case.nodes))


@pytest.fixture(scope="session")
def tools(tmp_path_factory, deepspeed_python):
    """The path of the socket of a server that runs the real tools."""
    path = str(tmp_path_factory.mktemp("tools") / "socket")
    environment = {"PATH": os.environ["PATH"], "HOME": str(Path(path).parent), "LANG": "C.UTF-8",
                   "DS_ACCELERATOR": "cpu"}
    server = subprocess.Popen([deepspeed_python, "-B", str(STAND_INS.parent / "server.py"), path], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, text=True, env=environment)
    lines = iter(server.stdout.readline, "")
    assert any(line == "ready\n" for line in lines), "the real tools cannot be imported"
    yield path
    server.stdin.close()
    server.wait(timeout=LIMIT_S)


@pytest.fixture(scope="session")
def runs(tools, tmp_path_factory, request):
    """case -> what run_both() returns, later; only of those that are asked for."""
    folder = tmp_path_factory.mktemp("cases")
    wanted = [test.callspec.params.get("case") for test in request.session.items if hasattr(test, "callspec")]
    with ThreadPoolExecutor(AT_ONCE) as pool:
        yield {case.tool + "-" + case.name: pool.submit(run_both, case, folder / f"{case.tool}-{case.name}", tools)
               for case in CASES if case in wanted}


def differences(theirs, ours):
    """The names of what is not the same, with both values of it."""
    found = {}
    for rank in sorted({*theirs, *ours}):
        one, other = theirs.get(rank, {}), ours.get(rank, {})
        for name in sorted({*one, *other}):
            if one.get(name) != other.get(name):
                found.setdefault(name, f"rank {rank}: {one.get(name)!r} there, {other.get(name)!r} here")
    return found


def grouped(name):
    """As the list has it."""
    if name == "FROM_FILE":
        return ".deepspeed_env"
    return "DDLAUNCH_*" if name.startswith("DDLAUNCH_") else name


@pytest.mark.parametrize("case", CASES, ids=lambda case: f"{case.tool}-{case.name}")
def test_same_workers(case, runs):
    (their_side, their_codes), (our_side, our_codes) = runs[case.tool + "-" + case.name].result(timeout=2 * LIMIT_S)
    said = f"--- theirs: {their_codes}\n{their_side.said()}\n--- ours: {our_codes}\n{our_side.said()}"
    theirs, ours = their_side.found(), our_side.found()
    if case.refused:
        assert set(their_codes) <= {1, 2} and set(our_codes) == {2}, said
        assert not theirs and not ours, said
        return
    assert (set(their_codes), set(our_codes)) == ({case.codes[0]}, {case.codes[1]}), said
    assert sorted(theirs) == sorted(ours) == list(range(case.workers or len(theirs))), said
    found = differences(theirs, ours)
    always = {"DDLAUNCH_*", "PYTHONHASHSEED"}
    always |= {"TORCHELASTIC_ERROR_FILE"} & theirs[0].keys()
    assert {grouped(name) for name in found} - case.either == {*case.differs, *always}, found


def test_every_difference_is_listed():
    for case in (case for case in CASES if not case.refused):
        for name in {*case.differs, *({"exit"} if case.codes[0] != case.codes[1] else ())}:
            assert any(entry.rules_for(name) for entry in entries_for(case.tool)), (case.name, name)


@pytest.mark.tier("release")
@pytest.mark.parametrize("module, words", [
    ("deepspeed.launcher.runner", ["deepspeed", "--num_gpus=2", "--master_port=6000", "dump.py"]),
    ("torch.distributed.run", ["torchrun", "--nproc_per_node=2", "--master_port=6001", "dump.py"])])
def test_the_programs_do_as_their_functions(module, words, tmp_path, tools, deepspeed_python):
    """What server.py saves is the importing alone."""
    (tmp_path / "dump.py").write_text(DUMP)
    environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "LANG": "C.UTF-8", "DS_ACCELERATOR": "cpu",
                   "STAND_IN_PYTHON": str(STAND_INS / "python-or-server"), "TOOLS_SOCKET": tools}
    found = []
    for side in ("program", "function"):
        (tmp_path / side).mkdir()
        environment["DUMP_TO"] = str(tmp_path / side)
        with open(tmp_path / "output", "ab") as output:
            if side == "program":
                code = subprocess.run([deepspeed_python, "-m", module, *words[1:]], env=environment, cwd=tmp_path,
                                      timeout=IMPORTS_LIMIT_S, stdout=output, stderr=output, check=False).returncode
            else:
                code = ask(tools, words[0], words[1:], environment, tmp_path, output.fileno())
        assert code == 0, (tmp_path / "output").read_text()
        found.append({file.name: json.loads(file.read_text()) for file in (tmp_path / side).iterdir()})
    assert len(found[0]) == 2 and set(differences(*found)) <= {"TORCHELASTIC_RUN_ID", "TORCHELASTIC_ERROR_FILE"}
