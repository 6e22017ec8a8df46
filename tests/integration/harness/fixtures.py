"""Fixtures for tests of the real launcher; the folders' conftest.py files import them all.

Programs come from the environment (set by CTest): DDLAUNCH_BIN, DIGITS_BIN, TEST_WORKER_BIN; by hand they are looked
for in build/. A test whose program is missing is skipped with the reason; CI counts a skip as a failure.
"""
import json
import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from . import namespaces, procfs, warm_start
from .elastic import Job
from .environment import clean_environment
from .memory import small  # noqa: F401  (a fixture)
from .ports import reserved_port
from .process import Process
from .simulated_gpu import gpus, nccl_version  # noqa: F401  (fixtures)
from .slurm import Slurm, why_no_slurm

ROOT = Path(__file__).resolve().parents[3]
WORKERS = ROOT / "tests" / "integration" / "workers"
DIGITS_DATA = ROOT / "examples" / "digits" / "digits.csv"
DDP_SCRIPT = ROOT / "examples" / "digits" / "train_ddp.py"
PYTHON = "/usr/bin/python3"
SHOWN_PROCESSES = 6


def program(variable, default):
    path = Path(os.environ.get(variable) or ROOT / default)
    if not os.access(path, os.X_OK):
        pytest.skip(f"{path} is not built (set {variable})")
    return str(path)


def python_package():
    """The folder for PYTHONPATH, of the build whose launcher is under test.

    A build with sanitizers has none, so its launcher runs workers that use the release build's."""
    own = Path(os.environ.get("DDLAUNCH_BIN") or ROOT / "build/ddlaunch").parent / "python"
    for folder in (own, ROOT / "build/python"):
        if (folder / "ddlaunch/libddlaunch_worker.so").exists():
            return str(folder)
    return pytest.skip(f"{own}/ddlaunch is not built")


@pytest.fixture(scope="session")
def ddlaunch():
    """Path of the launcher under test."""
    return program("DDLAUNCH_BIN", "build/ddlaunch")


@pytest.fixture(scope="session")
def digits():
    return program("DIGITS_BIN", "build/examples/digits/digits")


@pytest.fixture(scope="session", autouse=True)
def no_leftovers():
    procfs.kill_leftovers_of_dead_runs()


@pytest.fixture
def mark(request):
    """Text that every process of this test carries in its environment."""
    return f"{procfs.run_identity()}-{abs(hash(request.node.nodeid)):x}"


@pytest.fixture(scope="session")
def ras_address():
    """After a hang the launcher questions NCCL. At the default port, somebody else's job might answer."""
    with reserved_port() as port:  # a test's real NCCL may listen here
        yield f"127.0.0.1:{port}"


@pytest.fixture
def loopback_port():
    with reserved_port() as port:
        yield port


@pytest.fixture
def environment(request, mark, ras_address, tmp_path_factory):
    """A clean environment for programs under test."""
    return {**clean_environment(), procfs.MARK_VARIABLE: mark, procfs.RUN_VARIABLE: procfs.run_identity(),
            "PYTHONUNBUFFERED": "1", "NCCL_RAS_ADDR": ras_address,
            "XDG_CACHE_HOME": str(tmp_path_factory.getbasetemp() / "cache"), **warm_start.variables_for(request.node)}


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """A failure shows what the test's last programs have said on stderr."""
    report = (yield).get_result()
    for process in getattr(item, "processes", [])[-SHOWN_PROCESSES:] if report.failed else []:
        report.sections.append((f"stderr of {process.name}, status {process.popen.poll()}", process.err[-3000:]))


@pytest.fixture
def track(mark, request):
    """Remembers processes; afterwards ends them and all that carries the test's mark."""
    processes = request.node.processes = []

    def remember(process):
        processes.append(process)
        return process

    yield remember
    procfs.kill_marked_guards_last(mark)
    for process in processes:
        process.popen.wait()


@pytest.fixture
def run(tmp_path, environment, track):
    """run(command, env=…, name=…): starts a program on this machine and returns its Process."""
    count = iter(range(1000))

    def start(command, env=None, name=None, cwd=None):
        return track(Process(command, tmp_path, name or f"p{next(count)}", {**environment, **(env or {})},
                             cwd or tmp_path))

    return start


@pytest.fixture
def cluster(tmp_path, environment, track, request):
    """cluster(n): n hosts h0, h1, … joined by a network."""
    reason = namespaces.why_not()
    if reason:
        pytest.skip(reason)
    made = []

    def make(count, **options):
        made.append(namespaces.Cluster(count, tmp_path, environment, track, **options))
        return made[-1]

    yield make
    procfs.kill_marked(environment[procfs.MARK_VARIABLE])
    for one in made:
        one.close()


def running_slurm(kind, reason, folders):
    """For fixtures of whole modules: a Slurm of that kind, skipped for that reason."""
    if reason:
        pytest.skip(reason)
    cluster = kind(folders.mktemp("slurm"), clean_environment(**{procfs.RUN_VARIABLE: procfs.run_identity()}))
    yield cluster
    cluster.close()


@pytest.fixture(scope="module")
def slurm_cluster(tmp_path_factory):
    """A real Slurm with the nodes n1, n2 and n3 on one machine."""
    yield from running_slurm(Slurm, why_no_slurm(), tmp_path_factory)


@pytest.fixture
def slurm(slurm_cluster, tmp_path, environment, track):
    """slurm(["srun", ...]): starts one of Slurm's programs and returns its Process. slurm.cluster: see harness/slurm.py"""

    def start(command, env=None, name=None):
        return slurm_cluster.run(command, track, {**environment, **(env or {})}, tmp_path, name)

    start.cluster = slurm_cluster
    yield start
    procfs.kill_marked(environment[procfs.MARK_VARIABLE])
    slurm_cluster.settle()


@pytest.fixture
def job(cluster, ddlaunch, tmp_path, mark):
    """job(hosts, nodes, flags…): an agent on each host; nothing of it may be left in the end."""
    jobs = []

    def start(hosts, nodes, *flags, **options):
        jobs.append(Job(cluster(hosts), ddlaunch, tmp_path, nodes, *flags, **options))
        return jobs[-1]

    yield start
    for one in jobs:
        one.end()
    procfs.assert_nothing_left(mark)


class Training:
    """Files and command line of one digits run: `digits` is the C++ program or a list that starts another one."""

    def __init__(self, folder, digits, name="run", **options):
        self.checkpoint = Path(folder) / f"{name}.checkpoint"
        self.loss_log = Path(folder) / f"{name}.loss"
        start = digits if isinstance(digits, list) else [digits]
        self.command = [*start, "--data", DIGITS_DATA, "--checkpoint", self.checkpoint, "--loss-log", self.loss_log]
        for option, value in options.items():
            self.command += ["--" + option.replace("_", "-"), str(value)]

    def losses(self):
        """{epoch: loss}; an epoch that was trained twice (a crash before its checkpoint) must come out the same."""
        curve = {}
        text = self.loss_log.read_text() if self.loss_log.exists() else ""
        for line in text.split("\n")[:-1]:  # a line that crosses a page of the file appears in two parts
            entry = json.loads(line)
            earlier = curve.setdefault(entry["epoch"], entry["loss"])
            assert abs(earlier - entry["loss"]) < 1e-4, f"epoch {entry['epoch']}: {earlier} and then {entry['loss']}"
        return curve

    def epochs_done(self):
        return max(self.losses(), default=0)


def result_of(text):
    """The numbers of the program's last line: accuracy=… loss=… ranks=…"""
    lines = [line for line in text.splitlines() if "accuracy=" in line]
    assert len(lines) == 1, f"one result line expected: {text[-2000:]}"
    words = lines[0][lines[0].index("accuracy="):].split()
    return {name: float(value) for name, _, value in (word.partition("=") for word in words)}


def assert_same_curve(actual, expected):
    assert actual.keys() == expected.keys()
    worst = max(abs(actual[epoch] - expected[epoch]) for epoch in expected)
    assert worst <= 1e-4, f"loss curves differ by {worst}"


class Reference:
    """What one process by itself reaches with the given options; computed once for each set of options."""

    def __init__(self, folder, start):
        self._folder = folder
        self._start = start
        self._known = {}

    def __call__(self, **options):
        key = tuple(sorted(options.items()))
        if key not in self._known:
            training = Training(self._folder, self._start, name=f"reference{len(self._known)}", **options)
            done = subprocess.run([str(c) for c in training.command], capture_output=True, text=True,
                                  env=clean_environment(), timeout=300, check=True)
            self._known[key] = (training.losses(), result_of(done.stdout))
        return self._known[key]


@pytest.fixture(scope="session")
def reference(digits, tmp_path_factory):
    """reference(epochs=…): ({epoch: loss}, result) of the C++ program in a single process."""
    return Reference(tmp_path_factory.mktemp("reference"), digits)


@pytest.fixture(params=[signal.SIGTERM, signal.SIGINT], ids=["TERM", "INT"])
def stop_signal(request):
    return request.param


def need(tool):
    if shutil.which(tool) is None:
        pytest.skip(f"the program {tool} is missing")
