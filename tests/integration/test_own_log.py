"""What the launcher says of itself: on the console, in launcher.log, and in a record that can be replayed."""
import json
import os
import re
import signal
import subprocess

from harness.fixtures import program
from harness.launching import agent, wait_for_workers

# Rank 1 of the first round waits to be killed, all others to be told.
WORKER = ["--no-python", "/bin/sh", "-c", '[ "$TORCHELASTIC_RESTART_COUNT" = 1 ] || exec sleep 100']
TIME = r"ddlaunch\[[^]]+\]: \d\d:\d\d:\d\d "


def two_nodes(run, tmp_path, ddlaunch, port, *flags):
    return [run(agent(ddlaunch, WORKER, f"--node-rank={rank}", "--rdzv-id=log", "--max-restarts=1", f"--role=r{rank}",
                      f"--rdzv-conf=is_host={1 - rank}", f"--debug-log={tmp_path}/record.{rank}", *flags, nodes=2,
                      workers_here=1, endpoint=f"127.0.0.1:{port}"))
            for rank in (0, 1)]


def replay(path):
    scenario = program("SCENARIO_BIN", "build/tests/scenario/scenario_test")
    return subprocess.run([scenario, str(path)], capture_output=True, text=True, timeout=60, check=False)


def test_a_recorded_job_replays_without_a_difference(run, tmp_path, ddlaunch, mark, loopback_port):
    nodes = two_nodes(run, tmp_path, ddlaunch, loopback_port)
    os.kill(wait_for_workers(mark, 2)[1], signal.SIGKILL)
    for node in nodes:
        assert node.wait(30) == 0, node.describe()
    for rank in (0, 1):
        record = tmp_path / f"record.{rank}"
        lines = record.read_text(encoding="utf-8").splitlines()
        assert any('"WorkerEnded":{"local_rank":0,"signalled":true,"status":9' in line for line in lines) == (rank == 1)
        assert sum("StartWorkers" in json.loads(line).get("effect", {}) for line in lines) == 2
        result = replay(record)
        assert result.returncode == 0, result.stderr

        number = next(i for i, line in enumerate(lines) if "StartWorkers" in line)
        lines[number] = lines[number].replace('"world_size":2', '"world_size":3')
        changed = tmp_path / "changed"
        changed.write_text("\n".join(lines) + "\n", encoding="utf-8")
        result = replay(changed)
        assert result.returncode == 1
        assert result.stderr.startswith(f"{changed}:{number + 1}: ")
        assert 'now: {"effect":{"StartWorkers"' in result.stderr


def test_output_that_is_not_utf8_is_replayed(run, tmp_path, ddlaunch):
    worker = ["--no-python", "/bin/sh", "-c", r"printf 'caf\351\n' >&2; exit 3"]
    run(agent(ddlaunch, worker, "--debug-log=record", "--redirects=2", "--log-dir=" + os.fsdecode(b"\xe9"))).expect(3)
    assert '"log_file":[' in (tmp_path / "record").read_text(encoding="utf-8")
    result = replay(tmp_path / "record")
    assert result.returncode == 0, result.stderr


def test_a_record_holds_no_token(run, tmp_path, ddlaunch, environment):
    secret = "a-token-that-nobody-must-read"
    nodes = [run(agent(ddlaunch, ["--no-python", "/bin/true"], f"--debug-log={tmp_path}/record", "-v"),
                 env={**environment, "DDLAUNCH_TOKEN": secret})]
    assert nodes[0].wait(30) == 0, nodes[0].describe()
    record = (tmp_path / "record").read_text(encoding="utf-8")
    assert "StartWorkers" in record
    assert secret not in record + nodes[0].err


def test_each_round_has_the_launchers_own_lines_beside_the_workers(run, tmp_path, ddlaunch, mark, loopback_port):
    nodes = two_nodes(run, tmp_path, ddlaunch, loopback_port, f"--log-dir={tmp_path}/logs", "-r3", "-q")
    os.kill(wait_for_workers(mark, 2)[1], signal.SIGKILL)
    for node in nodes:
        assert node.wait(30) == 0, node.describe()
        logged, account = node.err.split("ddlaunch: the job ran")  # which no log level hides
        assert all(re.match(TIME + "warning: ", line) for line in logged.splitlines()), node.describe()
        assert "failures by node" in account.splitlines()[-1], node.describe()
    logs = sorted((tmp_path / "logs").glob("log/generation_*/*/launcher.log"))
    assert len(logs) == 4, logs
    for log in logs:
        text = log.read_text(encoding="utf-8")
        for line in text.splitlines():
            assert re.match(r"20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}[+-]\d\d:\d\d (debug|info|warning|error) \S+ "
                            r"(no round|round \d+): ", line), line
        assert "worker store at " in text and "asks to join" in text or "no round" not in text or "0-" not in str(log)


def test_verbose_tells_who_joined_and_where(run, tmp_path, ddlaunch, mark, loopback_port):
    nodes = two_nodes(run, tmp_path, ddlaunch, loopback_port, "-v")
    os.kill(wait_for_workers(mark, 2)[0], signal.SIGKILL)
    for node in nodes:
        assert node.wait(30) == 0, node.describe()
        for part in ("worker store at 127.0.0.1:", "runs as pid ", " is over after ", " after the previous round"):
            assert part in node.err, node.describe()
    assert " asks to join: 1 worker," in nodes[0].err, nodes[0].describe()
    assert re.search(TIME + "connected to the coordinator at 127.0.0.1:", nodes[1].err), nodes[1].describe()
