"""Files that released versions wrote still open whole, and today's files still have their keys.

tests/data/releases/COMMIT holds what that release's own programs wrote. tests/record_release.py adds a release.
The recorded tokens protect nothing.
"""
import json
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from harness.environment import clean_environment
from harness.fixtures import ROOT, python_package
from harness.launching import agent
from harness.ports import reserved_port
from harness.releases import RELEASES
from harness.states import SOURCES, lines

FOLDERS = [ROOT / "tests/data/releases" / release for release in RELEASES]
each_release = pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)

# Rank 1 fails in both rounds.
JOB = ["--standalone", "--nproc-per-node=2", "--max-restarts=1", "--events=events.jsonl", "--result-file=result.json",
       "--no-python", "/bin/sh", "-c", "[ $RANK = 0 ] && exec sleep 60; echo failed >&2; exit 7"]
ENDED_JOB = "ended/job"  # an id that cannot be a host's name, so that `status` asks no resolver
STATE_BYTES = "64"

SHARDS = ["the shard of rank 0", "the longer shard of rank 1"]
SHARD_STEP = 5
OPEN_SHARDS = """
import ddlaunch
world = ddlaunch.World.from_environment()
checkpoints = ddlaunch.Checkpoints(world, "shards")
"""
SAVE_SHARDS = OPEN_SHARDS + f"""
checkpoints.load()
checkpoints.save_shard({SHARD_STEP}, {SHARDS}[world.rank].encode())
"""
PRINT_OWN_SHARD = OPEN_SHARDS + """
shard = checkpoints.load()
print(f"{world.rank} {shard.step} {bytes(shard.data).decode()}\\n", end="")
"""
PRINT_ALL_SHARDS = OPEN_SHARDS + """
for index in range(checkpoints.load_shards()):
    shard = checkpoints.read_shard(index)
    print(index, shard.step, bytes(shard.data).decode())
"""


def each_release_with(name):
    folders = [folder for folder in FOLDERS if (folder / name).exists()]
    return pytest.mark.parametrize("folder", folders, ids=lambda folder: folder.name)


def record(build, folder):
    """Lets the programs in a release's build folder write their files into `folder`."""
    ddlaunch, state_probe = build / "ddlaunch", build / "tests/integration/state_probe"
    environment = clean_environment(PYTHONPATH=str(build / "python"), PYTHONDONTWRITEBYTECODE="1")

    def start(*command):
        return subprocess.run([ddlaunch, *command], cwd=folder, env=environment, check=False).returncode

    assert start("config", "--default", "--output", "job.conf") == 0
    assert start(*JOB) == 7
    recorded_job = [ddlaunch, f"--rdzv-id={ENDED_JOB}", *JOB[1:3], *JOB[5:]]
    subprocess.run(recorded_job, cwd=folder, env={**environment, "XDG_STATE_HOME": f"{folder}/state"}, check=False)
    saves = ["plain", "checkpoints", STATE_BYTES, "save", "save", "save"]
    assert start("--standalone", "--no-python", state_probe, *saves) == 0
    assert start("--standalone", "--nproc-per-node=2", "--no-python", sys.executable, "-c", SAVE_SHARDS) == 0
    assert start("token", "--output", "job.token") == 0
    with reserved_port() as port:  # a job that may have several nodes makes the automatic token
        elastic_job = agent(ddlaunch, ["--no-python", "/bin/true"], "--rdzv-conf=last_call_timeout=0", nodes="1:2",
                            endpoint=f"127.0.0.1:{port}")
        subprocess.run(elastic_job, cwd=folder, env={**environment, "XDG_CONFIG_HOME": f"{folder}/config"}, check=True)


def shape(value, path=""):
    """The path and type of every value in a JSON document."""
    if isinstance(value, dict):
        return {found for key, inner in value.items() for found in shape(inner, f"{path}.{key}")}
    if isinstance(value, list):
        return {found for inner in value for found in shape(inner, f"{path}[]")}
    return {(path, type(value).__name__)}


def events_in(folder):
    return [json.loads(line) for line in (folder / "events.jsonl").read_text().splitlines()]


def keys_in(folder):
    found = shape(json.loads((folder / "result.json").read_text()), "result")
    return found.union(*(shape(event, event["event"]) for event in events_in(folder)))


@each_release
def test_every_setting_of_a_config_file_is_used(folder, run, ddlaunch):
    path = folder / "job.conf"
    settings = [number for number, line in enumerate(path.read_text().splitlines(), 1) if line[:1].isalpha()]
    plan = run([ddlaunch, "--config", path, "--dry-run", "--no-python", "/bin/true"]).expect(0).out
    assert settings and not [number for number in settings if f"job.conf:{number}" not in plan], plan
    run([ddlaunch, "--config", path, "--no-python", "/bin/true"]).expect(0)


@each_release
def test_the_timeline_shows_every_worker_of_an_events_file(folder, run, ddlaunch, tmp_path):
    drawn = run([ddlaunch, "timeline", folder / "events.jsonl"]).expect(0)
    assert "skipped" not in drawn.out + drawn.err
    names = [one["name"] for one in json.loads((tmp_path / "timeline.json").read_text())["traceEvents"]
             if one["ph"] == "X"]
    started = [event for event in events_in(folder) if event["event"] == "worker_exec"]
    assert len([name for name in names if name.startswith("rank ")]) == len(started) == 4, names


@each_release
def test_events_and_result_keep_their_keys_and_types(folder, run, ddlaunch, tmp_path):
    run([ddlaunch, *JOB]).expect(7)
    assert not keys_in(folder) - keys_in(tmp_path)


@each_release_with("state")
def test_the_record_of_an_ended_job_is_shown(folder, run, ddlaunch, tmp_path):
    shutil.copytree(folder / "state", tmp_path / "state")
    for path in (tmp_path / "state").rglob("*"):
        path.chmod(0o700 if path.is_dir() else 0o600)  # git does not keep the mode
    status = run([ddlaunch, "status", ENDED_JOB], env={"XDG_STATE_HOME": f"{tmp_path}/state"}).expect(1)
    assert "exit code 7" in status.err and "rank 1 on h0" in status.err, status.describe()


@each_release_with("checkpoints")
def test_checkpoints_load(folder, run, ddlaunch, tmp_path):
    shutil.copytree(folder / "checkpoints", tmp_path / "checkpoints")
    probe = Path(ddlaunch).parent / "tests/integration/state_probe"
    job = run([ddlaunch, "--standalone", "--nproc-per-node=2", "--no-python", probe, "plain", "checkpoints",
               STATE_BYTES]).expect(0)
    assert [(line.event, line.step) for line in lines([job], *SOURCES)] == [("disk", 3)] * 2


@each_release_with("checkpoints/.training")
def test_a_labelled_training_goes_on_under_its_label(folder, run, ddlaunch, tmp_path):
    """A save replaces a label that it cannot read."""
    shutil.copytree(folder / "checkpoints", tmp_path / "checkpoints")
    probe = Path(ddlaunch).parent / "tests/integration/state_probe"
    job = run([ddlaunch, "--standalone", "--no-python", probe, "plain", "checkpoints", STATE_BYTES, "save"]).expect(0)
    assert [(line.event, line.step) for line in lines([job], *SOURCES, "save")] == [("disk", 3), ("save", 4)]
    assert (tmp_path / "checkpoints/.training").read_text() == (folder / "checkpoints/.training").read_text()


@each_release_with("shards")
@pytest.mark.parametrize(("ranks", "script"), [(2, PRINT_OWN_SHARD), (1, PRINT_ALL_SHARDS)], ids=["own", "all"])
def test_shards_and_their_list_load(folder, run, ddlaunch, tmp_path, ranks, script):
    shutil.copytree(folder / "shards", tmp_path / "shards")
    job = run(agent(ddlaunch, ["--no-python", sys.executable, "-c", script], workers_here=ranks),
              env={"PYTHONPATH": str(python_package())}).expect(0)
    assert sorted(job.out.splitlines()) == [f"{rank} {SHARD_STEP} {data}" for rank, data in enumerate(SHARDS)]


@each_release_with("job.token")
def test_a_token_file_admits_only_its_whole_secret(folder, run, ddlaunch, tmp_path):
    def node(*flags, **variables):
        return run(agent(ddlaunch, ["--no-python", "/bin/true"], *flags, nodes=2, endpoint=endpoint), env=variables)

    shutil.copy(folder / "job.token", tmp_path)
    (tmp_path / "job.token").chmod(0o600)  # git does not keep the mode
    secret = (folder / "job.token").read_text().strip()
    with reserved_port() as port:
        endpoint = f"127.0.0.1:{port}"
        first = node("--token-file=job.token", "--rdzv-conf=is_host=1")
        assert "token" in node("--rdzv-conf=is_host=0", DDLAUNCH_TOKEN=secret[:-1]).expect(2).err
        node("--rdzv-conf=is_host=0", DDLAUNCH_TOKEN=secret).expect(0)
        first.expect(0)


@each_release_with("config")
def test_an_automatic_token_admits_its_secret_without_the_mark(folder, run, ddlaunch, tmp_path):
    def node(*flags, **variables):
        return run(agent(ddlaunch, ["--no-python", "/bin/true"], *flags, nodes=2, endpoint=endpoint), env=variables)

    shutil.copytree(folder / "config", tmp_path / "config")
    token = tmp_path / "config/ddlaunch/token"
    token.chmod(0o600)  # git does not keep the mode
    _, secret = token.read_text().strip().split(":")
    with reserved_port() as port:
        endpoint = f"127.0.0.1:{port}"
        first = node("--rdzv-conf=is_host=1", XDG_CONFIG_HOME=f"{tmp_path}/config")
        node("--rdzv-conf=is_host=0", DDLAUNCH_TOKEN=secret).expect(0)
        first.expect(0)
