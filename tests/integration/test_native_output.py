"""A log gets a native program's lines at once, and any other stdout keeps its buffer.

The program kills itself, so the rows that arrive are those that it did not buffer.
"""
import shlex
import sys

import pytest

ROWS = 25
KILLED = 137
# A stream that keeps its buffer gets the first rows and loses the second.
FLUSH_HALF = ["printf", "flush", "printf", "kill"]
# These start the command in their arguments with a pipe for each stream, and pass on what they read.
COLLECT = ("import subprocess, sys; done = subprocess.run(sys.argv[1:], capture_output=True, start_new_session={}); "
           "sys.stdout.buffer.write(done.stdout); sys.stderr.buffer.write(done.stderr); sys.exit(done.returncode)")
SERVICE = [sys.executable, "-c", COLLECT.format(True)]
PROGRAM = [sys.executable, "-c", COLLECT.format(False)]


@pytest.fixture
def probe(build_native):
    return build_native("printing_probe.cpp", "c++ -O2")


def rows_in(text):
    return sum(line.startswith("row") for line in text.splitlines())


@pytest.mark.parametrize("printing", ["printf", "cout"])
@pytest.mark.parametrize("shell", [[], ["sh", "-c", '"$@"; exit', "-"]], ids=["directly", "in a script"])
def test_a_services_log_and_the_report_have_the_lines(shell, printing, run, ddlaunch, probe):
    launcher = run([*SERVICE, *shell, ddlaunch, probe, printing, "kill"]).expect(KILLED)
    assert rows_in(launcher.out) == ROWS
    assert launcher.out.splitlines()[-1] in launcher.err, launcher.describe()


@pytest.mark.parametrize("script", ['"$@" > rows', '"$@" | cat > rows', 'text=$("$@"); echo "$text" > rows'])
def test_a_scripts_data_keeps_its_buffer(script, run, ddlaunch, probe, tmp_path):
    run([*SERVICE, "sh", "-c", script, "-", ddlaunch, probe, *FLUSH_HALF]).wait()
    assert rows_in((tmp_path / "rows").read_text()) == ROWS


def test_captured_data_keeps_its_buffer(run, ddlaunch, probe):
    assert rows_in(run([*PROGRAM, ddlaunch, probe, *FLUSH_HALF]).expect(KILLED).out) == ROWS


def test_no_byte_is_changed_on_the_way_to_a_service(run, ddlaunch, probe, tmp_path):
    run([*SERVICE, ddlaunch, probe, "bytes", "flush", "kill"], name="bytes").expect(KILLED)
    assert (tmp_path / "bytes.out").read_bytes() == bytes(index % 251 for index in range(1_000_000))


def test_a_worker_ends_when_the_service_stops_reading(run, ddlaunch):
    service = ("import subprocess, sys; "
               "child = subprocess.Popen(sys.argv[1:], stdout=-1, stderr=-1, start_new_session=True); "
               "child.stdout.readline(); child.stdout.close(); child.stderr.read(); sys.exit(child.wait())")
    run([sys.executable, "-c", service, ddlaunch, "--no-python", "yes"]).expect(141)


@pytest.mark.parametrize(("actions", "in_log", "in_file"), [
    ("printf freopen printf", ROWS, 0),
    ("printf dup2 printf", ROWS, 0),
    ("dup2 printf flush restore puts", 1, ROWS),
    ("vfork printf", ROWS, 0),
    ("setlinebuf dup2 printf", 0, ROWS),
])
def test_the_programs_own_redirection(actions, in_log, in_file, run, ddlaunch, probe, tmp_path):
    launcher = run([*SERVICE, ddlaunch, probe, *actions.split(), "kill"]).expect(KILLED)
    assert rows_in(launcher.out) == in_log
    assert rows_in((tmp_path / "rows").read_text()) == in_file


@pytest.mark.parametrize("redirection", ["> rows", "| cat > rows"])
def test_a_wrappers_redirection(redirection, run, ddlaunch, probe, tmp_path):
    run([*SERVICE, ddlaunch, "--no-python", "sh", "-c", f"{shlex.join([probe, *FLUSH_HALF])} {redirection}"]).wait()
    assert rows_in((tmp_path / "rows").read_text()) == ROWS
