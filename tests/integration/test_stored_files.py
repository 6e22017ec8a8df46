"""The files that a job leaves: they name their release, and --keep-logs bounds them."""
import contextlib
import json
import os
import signal

from harness.launching import agent
from harness.waiting import wait_until


def test_stored_files_name_their_format_and_release(run, ddlaunch, tmp_path):
    release = run([ddlaunch, "--version"]).expect(0).out.split()[1]
    files = ["--events=events", "--result-file=result", "--debug-log=debug"]
    run(agent(ddlaunch, ["--no-python", "true"], *files)).expect(0)
    for text in ((tmp_path / "events").read_text().splitlines()[0], (tmp_path / "result").read_text()):
        assert (json.loads(text)["format"], json.loads(text)["release"]) == (1, release)
    start = json.loads((tmp_path / "debug").read_text().splitlines()[0])
    assert (start["format"], start["release"]) == (2, release)
    run([ddlaunch, "config", "--default", "--output=job.conf"]).expect(0)
    assert (tmp_path / "job.conf").read_text().endswith(f"# Written by ddlaunch {release}\n")


def test_keep_logs_counts_the_rounds_of_a_nodes_earlier_agents(cluster, ddlaunch, tmp_path):
    first, second = cluster(2)
    command = agent(ddlaunch, ["--no-python", "sh", "-c", "echo up; exec sleep 600"], "--rdzv-id=job", "--tee=1",
                    "--max-restarts=9", "--restart-backoff=0", "--log-dir=logs", "--keep-logs=2", nodes=2,
                    workers_here=1, endpoint="h0:29400")
    first.run(command)
    with contextlib.ExitStack() as held:
        for life in range(4):
            again = second.run(command)
            again.wait_for_text("up", 60, "out")
            if life == 0:  # as by a worker of another agent on that host
                held.enter_context(wait_until(lambda: [*tmp_path.glob("logs/**/*-h1/0/stdout.log")], "a log")[0].open())
            if life < 3:
                again.signal(signal.SIGKILL)

        def folders():
            found = [name for _, names, _ in os.walk(tmp_path / "logs") for name in names]
            return sorted(name.partition("-")[2] for name in found if "-" in name)

        wait_until(lambda: folders() == ["h0", "h0", "h1", "h1", "h1"], folders)


def test_names_that_are_not_utf8_form_one_job(cluster, ddlaunch, tmp_path):
    name = os.fsdecode(b"caf\xe9")
    (tmp_path / name).write_text("#!/bin/sh\necho $ROLE_WORLD_SIZE")
    (tmp_path / name).chmod(0o755)
    hosts = cluster(2)
    for flags in ([], [f"--rdzv-id={name}", f"--role={name}"]):
        command = agent(ddlaunch, ["--no-python", f"./{name}"], *flags, nodes=2, workers_here=1, endpoint="h0:29400")
        assert [one.expect(0).out for one in [host.run(command) for host in hosts]] == ["2\n", "2\n"]


def test_a_token_file_that_nobody_writes_to_is_given_up(run, ddlaunch, tmp_path):
    os.mkfifo(tmp_path / "token")
    refused = run(agent(ddlaunch, ["--no-python", "true"], "--token-file=token")).expect(2)
    assert "--token-file: cannot read token" in refused.err
