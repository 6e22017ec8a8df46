"""ddlaunch is upgraded on disk while a job runs, or a program's library and its launcher are of different releases.

No other release is built. A copy of the library with another number in it plays one, and so do recorded bytes.
"""
import json
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, ROOT, python_package
from harness.launching import agent, wait_for_workers
from harness.snapshots import found, holding, parts_on_disk
from harness.waiting import TIME_SCALE, wait_until

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

RELEASE = re.search(r'DDLAUNCH_VERSION "(.*)"', (ROOT / "include/ddlaunch/version.h").read_text())[1]
OTHER_RELEASE = re.sub(r"\d", "9", RELEASE)
UNNAMED_RELEASE = "0.6.0 or earlier"
RESTARTS = ("--max-restarts=3", "--restart-backoff=0")


def refusal(library, launcher):
    return (f"the program has the library of ddlaunch {library}, but the launcher is ddlaunch {launcher}; "
            "rebuild or reinstall so that both are of one release, and launch again")


def assert_one_refusal(job, line):
    job.expect(67, 60)
    assert " ".join(job.err.split()).count(line) == job.err.count("rebuild") == 1, job.describe()


def replace_as_pip_does(path, contents):
    """Moves the file into a folder that is then removed, and puts a new one in its place unless `contents` is None."""
    aside = path.parent / "~aside"
    aside.mkdir()
    mode = path.rename(aside / path.name).stat().st_mode
    if contents is not None:
        path.write_bytes(contents)
        path.chmod(mode)
    shutil.rmtree(aside)


class Package:
    """A copy of the Python package, whose library C++ programs load too."""

    def __init__(self, folder):
        self.folder = folder
        shutil.copytree(Path(python_package()) / "ddlaunch", folder / "ddlaunch")
        self._library = folder / "ddlaunch/libddlaunch_worker.so"
        self._bytes = self._library.read_bytes()
        soname = re.search(rb"libddlaunch_worker\.so[.\d]+", self._bytes)[0].decode()
        (folder / soname).symlink_to(self._library)
        self.variables = {"PYTHONPATH": str(folder), "LD_LIBRARY_PATH": str(folder)}

    def install(self, release):
        replace_as_pip_does(self._library, self._bytes.replace(f"{RELEASE}\0".encode(), f"{release}\0".encode()))


@pytest.fixture
def package(tmp_path):
    return Package(tmp_path / "site-packages")


@pytest.mark.parametrize("call", ["Snapshots('state')", "Checkpoints(ddlaunch.World.from_environment(), 'state')"],
                         ids=["Snapshots", "Checkpoints"])
def test_a_state_layer_of_another_release_ends_the_job(call, package, run, ddlaunch):
    package.install(OTHER_RELEASE)
    script = f"import ddlaunch; print('started', flush=True); ddlaunch.{call}; print('went on')"
    job = run(agent(ddlaunch, ["--no-python", PYTHON, "-c", script], *RESTARTS, workers_here=1), env=package.variables)
    assert_one_refusal(job, refusal(OTHER_RELEASE, RELEASE))
    assert job.out == "started\n"


def test_a_lone_worker_is_refused_too(package, run, ddlaunch):
    """The only process of Accelerate's line has none of a rank's variables."""
    package.install(OTHER_RELEASE)
    names = ["RANK", "LOCAL_RANK", "WORLD_SIZE", "LOCAL_WORLD_SIZE", "GROUP_RANK", "MASTER_ADDR", "MASTER_PORT"]
    program = ["--no-python", "env", *(f"--unset={name}" for name in names), "DDLAUNCH_LONE_WORKER=1",
               PYTHON, "-c", "import ddlaunch; ddlaunch.Snapshots('state')"]
    job = run(agent(ddlaunch, program, *RESTARTS, workers_here=1), env=package.variables)
    assert_one_refusal(job, refusal(OTHER_RELEASE, RELEASE))


def test_the_rest_of_the_library_runs_under_another_release(package, run, ddlaunch):
    package.install(OTHER_RELEASE)
    script = "import ddlaunch; ddlaunch.heartbeat(); ddlaunch.run_elastic(lambda _: ddlaunch.barrier()); print('ran')"
    job = run(agent(ddlaunch, ["--no-python", PYTHON, "-c", script]), env=package.variables).expect(0)
    assert job.out.count("ran") == 2


@pytest.mark.parametrize(("first_bytes", "release"), [
    (b"DDLPART1" + struct.pack("<4Q", 0, 1, 7, 0) + b"/state\0", UNNAMED_RELEASE),
    (b"DDLHOLD1" + struct.pack("<2Q", 7, 1), UNNAMED_RELEASE),
    (b"DDLMARK1" + struct.pack("<7Q", 7, 0, 0, 0, 0, 0, 0), UNNAMED_RELEASE),
    (struct.pack("<IBI", 12, 0, 2) + b"unknown", "in another release (protocol 2)"),
], ids=["parts", "held state", "mark", "hello"])
def test_the_agent_refuses_a_library_that_does_not_ask_for_its_release(first_bytes, release, run, ddlaunch):
    script = f"""
import os, socket
agent = socket.socket(socket.AF_UNIX)
agent.connect(os.environ["DDLAUNCH_AGENT_SOCKET"])
print("started", flush=True)
agent.sendall({first_bytes!r})
agent.recv(1)
print("went on")
"""
    job = run(agent(ddlaunch, ["--no-python", PYTHON, "-c", script], *RESTARTS, workers_here=1))
    assert_one_refusal(job, refusal(release, RELEASE))
    assert job.out == "started\n"


def test_the_library_refuses_an_agent_that_does_not_name_its_release(run, tmp_path):
    """The test plays the agent of 0.6.0, which has no note under the keys that the library asks for."""
    variables = {"PYTHONPATH": python_package(), "DDLAUNCH_AGENT_SOCKET": "agent", "DDLAUNCH_GENERATION": "1",
                 "DDLAUNCH_LONE_WORKER": "1"}
    with socket.socket(socket.AF_UNIX) as listener:
        listener.settimeout(30 * TIME_SCALE)
        listener.bind(f"/proc/self/fd/{(folder := os.open(tmp_path, os.O_PATH))}/agent")  # tmp_path may be too long
        os.close(folder)
        listener.listen()
        worker = run([PYTHON, "-c", "import ddlaunch; ddlaunch.Snapshots('state')"], env=variables)
        for key in (b"seed-of/", b"agent-facts"):  # the import asks for the first
            with listener.accept()[0] as question:
                request = question.recv(4096)
                assert request.startswith(b"DDLNOTE1") and key in request
                question.sendall(struct.pack("<Q", 0))
        with listener.accept()[0] as report, report.makefile("rb") as stream:
            _, verdict = (stream.read(*struct.unpack("<I", stream.read(4))) for _ in range(2))
    line = refusal(RELEASE, UNNAMED_RELEASE).encode()
    assert verdict == struct.pack("<BBI", 5, 1, len(line)) + line  # wire::Verdict with kDoNotRetry
    worker.expect(1)


def test_the_same_command_continues_a_training_after_an_upgrade(package, run, ddlaunch, mark, tmp_path):
    program = ["--no-python", Path(ddlaunch).parent / "tests/integration/training_probe"]
    job_id = f"upgrade-{os.getpid()}"

    def launch():
        return run(agent(ddlaunch, program, *RESTARTS, f"--rdzv-id={job_id}"),
                   env={**package.variables, "STEPS": "1000000"})

    def held_step():
        status = run([ddlaunch, "status", "--json", job_id]).expect(0).out
        return (json.loads(status).get("snapshot") or {}).get("step")

    job = launch()
    wait_until(lambda: "step 1\n" in job.out, job.describe, 30)
    step = wait_until(held_step, job.describe, 60)
    assert not parts_on_disk(tmp_path / "snapshots")
    package.install(OTHER_RELEASE)
    os.kill(wait_for_workers(mark, 2)[1], signal.SIGKILL)
    assert_one_refusal(job, refusal(OTHER_RELEASE, RELEASE))

    package.install(RELEASE)
    job = launch()
    begin = wait_until(lambda: re.search(r'begin 0: \{"step":(\d+),', job.out), job.describe, 30)
    assert int(begin[1]) >= step


def test_an_upgrade_on_two_hosts_loses_no_snapshot(package, probes, cluster):
    hosts = probes.with_own_disks(cluster(2))
    plain = probes.program
    probes.program = lambda script: [word.replace(python_package(), str(package.folder)) for word in plain(script)]
    probes.launch_on(hosts, holding(), *RESTARTS, workers=[1, 1])
    notes = probes.next_round(2)
    assert not any(parts_on_disk(probes.folder / f"disk-{host.name}") for host in hosts)
    package.install(OTHER_RELEASE)
    os.kill(notes[1]["pid"], signal.SIGKILL)
    for node in probes.agents:
        assert_one_refusal(node, refusal(OTHER_RELEASE, RELEASE))

    package.install(RELEASE)
    probes.launch_on(hosts, holding(), *RESTARTS, workers=[1, 1])
    assert found(probes.next_round(2)) == {("disk", 2)}


CRASHES_AFTER_A_RESTART = r"""
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
void decode_the_sample(int* nowhere) { *nowhere = 1; }
int main(void) {
    if (atoi(getenv("TORCHELASTIC_RESTART_COUNT")) > 0) decode_the_sample(NULL);
    fclose(fopen("started", "w"));
    while (access("upgraded", F_OK) != 0) usleep(10000);
    return 3;
}
"""


@pytest.mark.parametrize("change", ["replaced", "removed"])
def test_a_running_agent_keeps_its_modules(change, run, ddlaunch, tmp_path):
    built, installed = Path(ddlaunch).parent, tmp_path / "bin"
    files = ["ddlaunch", "ddlaunch-shim.so", "ddlaunch-unwind.so"]
    if not (built / "ddlaunch-unwind.so").exists():
        pytest.skip("built without libdw")
    installed.mkdir()
    for name in files:
        shutil.copy2(built / name, installed)
    subprocess.run(["cc", "-g", "-x", "c", "-", "-o", "train"], input=CRASHES_AFTER_A_RESTART, text=True, cwd=tmp_path,
                   check=True)
    job = run(agent(installed / "ddlaunch", ["./train"], "--max-restarts=1", "--restart-backoff=0", workers_here=1))
    wait_until((tmp_path / "started").exists, job.describe, 30)
    # This library loads, but does none of the modules' work, as a module with another interface would not.
    successor = (built / "ddlaunch-hook.so").read_bytes() if change == "replaced" else None
    for name in files:
        replace_as_pip_does(installed / name, successor)
    (tmp_path / "upgraded").touch()
    assert "decode_the_sample" in job.expect(128 + signal.SIGSEGV, 60).err, job.describe()


def test_a_worker_that_is_the_launcher_itself_finds_the_installation(run, ddlaunch, tmp_path):
    """`ddlaunch ray` has such workers. Here the node check upgrades ddlaunch before the worker starts."""
    topology = Path(ddlaunch).parent / "ddlaunch-topology.so"
    if not topology.exists():
        pytest.skip("built without hwloc")
    (tmp_path / "bin").mkdir()
    for file in (ddlaunch, topology):
        shutil.copy2(file, tmp_path / "bin")
    upgrade = "--node-check=mv bin aside && cp -r aside bin && rm -r aside && touch upgraded"
    job = run(agent(tmp_path / "bin/ddlaunch", ["--no-python", "/proc/self/exe", "env"], upgrade, workers_here=1))
    assert re.search("module hwloc +there", job.expect(0, 60).out) and (tmp_path / "upgraded").exists(), job.describe()
