"""Bad input: one clear line, exit 2, no trace of any language, nothing started. And --dry-run, which starts nothing."""
import os
import re
import shutil
import socket

import pytest

from harness.fixtures import ROOT
from harness.launching import no_trace
from harness.procfs import assert_nothing_left

TRUE = ["--no-python", "/bin/true"]

# (words after the program's name, what the line must name)
BAD = [
    (["--nnodes=0", *TRUE], "--nnodes"),
    (["--nnodes=2:1", *TRUE], "--nnodes"),
    (["--nnodes=a", *TRUE], "--nnodes"),
    (["--nnodes=1:2:3", *TRUE], "--nnodes"),
    (["--nproc_per_node=0", *TRUE], "--nproc"),
    (["--nproc-per-node=-1", *TRUE], "--nproc"),
    (["--nproc-per-node=many", *TRUE], "--nproc"),
    (["--max_restarts=-1", *TRUE], "--max"),
    (["--max-restarts=x", *TRUE], "--max"),
    (["--max-restarts=3/soon", *TRUE], "30m"),
    (["--no-restart-exit-codes=0", *TRUE], "--no-restart-exit-codes"),
    (["--forward-signals=HUP", *TRUE], "--signals-to-handle SIGTERM,SIGINT,SIGQUIT"),
    (["--scale-up=soon", *TRUE], "at-checkpoint"),
    (["--no-such-flag", *TRUE], "--no-such-flag"),
    (["--max-restart-s=1", *TRUE], "--max-restarts"),
    (["--nprocpernode=1", *TRUE], "--nproc-per-node"),
    (["--standalone", "--nnodes=2", *TRUE], "--standalone"),
    (["--nnodes=2", "--rdzv-backend=c10d", "--master-addr=h0", *TRUE], "--rdzv-endpoint"),
    (["--nnodes=2", "--rdzv-backend=c10d", "--rdzv-endpoint=h0:99999", *TRUE], "99999"),
    (["--nnodes=2", "--rdzv-backend=c10d", "--rdzv-endpoint=h0:", *TRUE], "--rdzv-endpoint"),
    (["--nnodes=2", "--rdzv-endpoint=h0,h1,h0", *TRUE], "twice"),
    (["--nnodes=2", "--rdzv-backend=etcd", "--rdzv-endpoint=e1", *TRUE], "--rdzv-id"),
    (["--nnodes=2", "--rdzv-backend=zookeeper", "--rdzv-endpoint=h0", *TRUE], "zookeeper"),
    (["--rdzv-conf=join_timeout", *TRUE], "join_timeout"),
    (["--rdzv-conf=join_timeout=soon", *TRUE], "join_timeout"),
    (["--strict", "--rdzv-conf=join_timout=5", *TRUE], "join_timeout"),
    (["--master-port=0x50", "--nnodes=2", "--node-rank=0", *TRUE], "--master-port"),
    (["--nnodes=2", "--node-rank=2", "--master-addr=10.0.0.1", *TRUE], "--node-rank"),
    (["-r", "9", *TRUE], "9"),
    (["-t", "0:1,x:2", *TRUE], '"x"'),
    (["--local-ranks-filter=0,a", *TRUE], "--local-ranks-filter"),
    (["--strict", "--signals-to-handle=SIGNONE", *TRUE], "SIGNONE"),
    (["--shutdown-timeout=-3", *TRUE], "--shutdown-timeout"),
    (["--worker-store=nobody", *TRUE], "--worker-store"),
    (["--store-port=70000", *TRUE], "--store-port"),
    (["--events=/proc/absent/events", *TRUE], "--events"),
    (["--result-file=/proc/absent/result", *TRUE], "--result-file"),
    (["--no-python", "-m", "json"], "-m"),
    ([], "program"),
    (["--nproc_per_node=2"], "program"),
    (["--no-python", "/proc/absent/program"], "/proc/absent/program"),
    (["no_such_script.py"], "no_such_script.py"),
    (["--nproc_per_node"], "--nproc"),
    (["--config=/proc", *TRUE], "Is a directory"),
    (["--hostfile=/proc", *TRUE], "Is a directory"),
    (["accelerate", "launch", "--config_file=/proc", "/bin/true"], "Is a directory"),
    (["config", "--from"], "(accelerate [FILE])"),
    (["--local-addr=no-such-host.invalid", *TRUE], "no-such-host.invalid"),
    (["--log-dir=/dev/zero", "-r", "3", *TRUE], "--log-dir"),
    (["--log-dir=/dev/null/below", "-t", "3", *TRUE], "--log-dir"),
    (["--env=RANK=7", *TRUE], "--node-rank"),
    (["--env=MASTER_PORT=1", *TRUE], "--master-port"),
    (["--token-file=/proc/absent/token", *TRUE], "/proc/absent/token"),
]


@pytest.mark.parametrize("words, named", BAD, ids=[" ".join(words) or "nothing" for words, _ in BAD])
def test_one_line_and_status_2(run, ddlaunch, mark, words, named):
    process = run([ddlaunch, *words]).expect(2, 10)
    lines = process.err.strip().splitlines()
    assert len(lines) == 1, process.describe()
    assert named in lines[0], process.describe()
    assert process.out == ""
    no_trace(process)
    assert_nothing_left(mark)


# (name of the file, its text, its mode, flags, what the line must name)
BAD_PROGRAMS = [
    ("no_interpreter", "#!/proc/absent/shell\n", 0o755, [], "/proc/absent/shell"),
    ("not_in_path", "#!/usr/bin/env no-such-shell\n", 0o755, [], "no-such-shell"),
    ("from_windows", "#!/bin/sh\r\nexit 0\r\n", 0o755, [], "carriage return"),
    ("text", "exit 0\n", 0o755, ["--no-python"], "#!"),
    ("no_mode", "#!/bin/sh\n", 0o644, ["--no-python"], "chmod +x"),
]


@pytest.mark.parametrize("name, text, mode, flags, named", BAD_PROGRAMS, ids=[bad[0] for bad in BAD_PROGRAMS])
def test_a_program_that_cannot_be_started_is_not_tried(run, ddlaunch, tmp_path, name, text, mode, flags, named):
    program = tmp_path / name
    program.write_bytes(text.encode())
    program.chmod(mode)
    # Of two nodes neither waits for the other.
    for nodes in ([], ["--nnodes=2", "--rdzv-endpoint=127.0.0.1:1"]):
        process = run([ddlaunch, *nodes, "--max-restarts=3", *flags, program]).expect(2, 10)
        assert len(process.err.splitlines()) == 1 and named in process.err, process.describe()


def test_a_folder_needs_a_main_and_python_must_be_there(run, ddlaunch, tmp_path):
    assert "__main__.py" in run([ddlaunch, tmp_path]).expect(2, 10).err
    (tmp_path / "__main__.py").write_text("print('runs')\n")
    assert run([ddlaunch, tmp_path]).expect(0, 20).out == "runs\n"
    assert "PYTHON_EXEC" in run([ddlaunch, tmp_path], env={"PYTHON_EXEC": "/proc/absent/python"}).expect(2, 10).err


def test_a_token_is_judged_on_one_node_too(run, ddlaunch, tmp_path):
    assert "DDLAUNCH_TOKEN" in run([ddlaunch, *TRUE], env={"DDLAUNCH_TOKEN": ""}).expect(2, 10).err
    secret = tmp_path / "token"
    secret.write_text("0123456789abcdef\n")
    secret.chmod(0o640)
    assert "chmod 600" in run([ddlaunch, "--token-file", secret, *TRUE]).expect(0, 10).err


def test_a_port_in_use_names_its_holder(run, ddlaunch):
    """No usage error: the program that holds it may have ended when a scheduler tries again."""
    with socket.create_server(("127.0.0.1", 0)) as held:
        port = held.getsockname()[1]
        process = run([ddlaunch, "--master-port", str(port), *TRUE]).expect(68, 20)
    for word in (str(port), f"pid {os.getpid()} ", "another port"):
        assert word in process.err, process.describe()


@pytest.mark.parametrize("name, value", [("PET_NNODES", "x"), ("PET_STANDALONE", "maybe"), ("PET_MAX_RESTARTS", "abc"),
                                         ("PET_NPROC_PER_NODE", "0")])
def test_bad_default_from_the_environment(run, ddlaunch, name, value):
    process = run([ddlaunch, *TRUE], env={name: value}).expect(2, 10)
    assert name in process.err and value in process.err, process.describe()
    assert len(process.err.strip().splitlines()) == 1, process.describe()


@pytest.mark.parametrize("value", ["1", "true", "yes"])
def test_boolean_default_from_the_environment(run, ddlaunch, value):
    run([ddlaunch, *TRUE], env={"PET_STANDALONE": value, "PET_NPROC_PER_NODE": "2"}).expect(0, 10)


def test_harmless_flags_are_one_line(run, ddlaunch):
    """What scripts for torchrun carry along without an effect here is accepted, and said once."""
    words = ["--monitor_interval=1", "--start_method=fork", "--node_rank=0", *TRUE]
    process = run([ddlaunch, *words]).expect(0, 10)
    lines = [line for line in process.err.splitlines() if line]
    assert len(lines) == 1 and "--monitor" in lines[0] and "--start-method" in lines[0], process.describe()
    assert run([ddlaunch, "-q", *words]).expect(0, 10).err == ""
    assert run([ddlaunch, "--strict", *words]).wait(10) == 2


def test_dry_run_shows_everything_and_starts_nothing(run, ddlaunch, tmp_path, mark):
    process = run([ddlaunch, "--dry-run", "--nproc_per_node=2", "--max_restarts=3", "--no-python", "/bin/touch",
                   tmp_path / "started"])
    process.expect(0, 10)
    assert not (tmp_path / "started").exists()
    for word in ("RANK", "WORLD_SIZE", "LOCAL_RANK", "MASTER_ADDR", "MASTER_PORT", "TORCHELASTIC_MAX_RESTARTS",
                 "DDLAUNCH_GENERATION", "/bin/touch"):
        assert word in process.out, process.describe()
    assert_nothing_left(mark)


def test_dry_run_names_the_source_of_each_value(run, ddlaunch):
    process = run([ddlaunch, "--dry-run", "--max-restarts=3", *TRUE]).expect(0, 10)
    lines = [line.strip() for line in process.out.splitlines()]
    assert any(line.startswith("TORCHELASTIC_MAX_RESTARTS=3") and "--max-restarts" in line for line in lines), lines
    variables = lines[next(i for i, line in enumerate(lines) if line.startswith("worker 0")) + 1:]
    assert all(line.endswith(")") and "(" in line for line in variables if line), variables


def test_dry_run_needs_no_peers(run, ddlaunch):
    run([ddlaunch, "--dry-run", "--nnodes=2", "--rdzv-backend=c10d", "--rdzv-endpoint=nowhere.invalid:29400",
         *TRUE]).expect(0, 5)


def test_version_and_help(run, ddlaunch):
    version = run([ddlaunch, "--version"]).expect(0, 5).out
    commit = "[0-9a-f]{12}(-dirty)?" if (ROOT / ".git").exists() and shutil.which("git") else r"\S+"
    assert re.fullmatch(rf"ddlaunch \d+\.\d+\.\d+ \(commit {commit}\)\n", version)
    text = run([ddlaunch, "--help"]).expect(0, 5).out
    for flag in ("--nnodes", "--nproc-per-node", "--rdzv-endpoint", "--max-restarts", "--dry-run"):
        assert flag in text


def test_words_after_the_program_are_its_own(run, ddlaunch):
    words = ["--nnodes", "5", "--", "-x", "--standalone"]
    process = run([ddlaunch, "--no-python", "/bin/echo", *words]).expect(0, 10)
    assert process.out.strip() == " ".join(words)


@pytest.mark.parametrize("flags", [[], ["torchrun"], ["--hostfile=hosts", "torchrun"]], ids=str)
@pytest.mark.parametrize("program, shown", [
    (["words.py"], "-- a"), (["./words"], "-- a"), (["--no-python", "/bin/echo"], "-- a"),
    (["--", "words.py"], "-- -- a"), (["/bin/echo"], "-- -- a"), (["./words.sh"], "-- -- a"),
    (["python3", "words.py"], "-- -- a")], ids=str)
def test_dashes_are_dropped_behind_a_program_for_torchrun(run, ddlaunch, tmp_path, flags, program, shown):
    script = "#!/usr/bin/python3\nimport sys; print(*sys.argv[1:])\n"
    for name, text in {"hosts": "localhost slots=1\n", "words.py": script, "words": script,
                       "words.sh": '#!/bin/sh\necho "$@"\n'}.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    process = run([ddlaunch, *flags, *program, "--", "--", "a"]).expect(0, 10)
    assert process.out.removeprefix("localhost: ") == shown + "\n"


def test_a_line_with_one_of_our_flags_keeps_its_dashes_and_says_so(run, ddlaunch):
    process = run([ddlaunch, "--hang-timeout=60", "--no-python", "/bin/echo", "--", "a"]).expect(0, 10)
    assert process.out == "-- a\n"
    assert "(--hang-timeout); remove the --" in process.err


def test_local_rank_macro(run, ddlaunch):
    process = run([ddlaunch, "--nproc_per_node=3", "--no-python", "/bin/echo", "part-${local_rank}.bin"]).expect(0, 10)
    assert sorted(process.out.split()) == ["part-0.bin", "part-1.bin", "part-2.bin"]
