"""A rank that crashes or hangs after the end of its script is not trained again, unless it had failed before."""
import json

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.waiting import TIME_SCALE

PRELUDE = """
import atexit, ctypes, os, queue, signal, sys, threading, time, traceback
if os.environ["TORCHELASTIC_RESTART_COUNT"] != "0":
    sys.exit()
class Segfault:
    def __del__(self, read=ctypes.string_at): read(0)
class FatalError:
    def __del__(self, abort=ctypes.pythonapi.Py_FatalError): abort(b"a thread has outlived the interpreter")
"""
DIRECT = ["--preload=off", f"--python={PYTHON}", "train.py"]
WRAPPED = ["--no-python", "/bin/sh", "-c", f"{PYTHON} train.py; exit $?"]
PREPARES = ["--no-python", "/bin/sh", "-c", f"set -e; {PYTHON} train.py; {PYTHON} -c pass"]
ENDED, RESTARTED = 67, 0


@pytest.fixture
def start(run, ddlaunch, tmp_path):
    def job(code, *flags, program=DIRECT, workers=1):
        (tmp_path / "train.py").write_text(PRELUDE + code)
        line = agent(ddlaunch, program, "--max-restarts=1", "--result-file=result.json", *flags, workers_here=workers)
        return run(["prlimit", "--core=0", *line])

    return job


@pytest.mark.parametrize(("code", "program", "status"), [
    ("kept = Segfault()", DIRECT, ENDED),
    ("kept = FatalError()", WRAPPED, ENDED),
    ("kept = FatalError()", PREPARES, RESTARTED),
    ("Segfault()", DIRECT, RESTARTED),
    ("FatalError()", WRAPPED, RESTARTED),
    ("kept = Segfault(); raise ValueError", DIRECT, RESTARTED),
    pytest.param(f"signal.signal(signal.SIGINT, signal.SIG_DFL); time.sleep({TIME_SCALE}); Segfault()", DIRECT,
                 RESTARTED, marks=pytest.mark.tier("release")),
    pytest.param(f"try: 1 / 0\nexcept Exception: traceback.print_exc()\ntime.sleep({2 * TIME_SCALE}); k = Segfault()",
                 DIRECT, ENDED, marks=pytest.mark.tier("release")),
], ids=["silent", "wrapped", "before another command", "in the script", "in a wrapped script", "after a traceback",
        "no handler", "caught error"])
def test_a_crash(start, code, program, status):
    start(code, program=program).expect(status)


def test_the_other_ranks_finish(start, tmp_path):
    start("""
if os.environ["RANK"] == "1":
    os.symlink(f"/proc/{os.getpid()}", "crasher")
    kept = Segfault()
else:
    while not os.path.lexists("crasher") or os.path.exists("crasher"): time.sleep(0.01)
    time.sleep(0.3)
    open("uploaded", "w").close()
""", workers=2).expect(ENDED)
    (death,) = json.loads((tmp_path / "result.json").read_text())["deaths"]
    assert death["rank"] == 1 and (tmp_path / "uploaded").exists()


@pytest.mark.tier("release")
@pytest.mark.parametrize(("code", "status"), [
    ("threading.Thread(target=queue.Queue().get).start()", ENDED),
    ("atexit.register(lambda: time.sleep(600))", ENDED),
    ("threading.Thread(target=queue.Queue().get).start(); raise ValueError", RESTARTED),
    ("time.sleep(600)", RESTARTED),
    ("threading.Thread(target=lambda: os.read(os.pipe()[0], 1)).start()", RESTARTED),
    ("import multiprocessing as m; m.get_context('fork').Process(target=lambda: time.sleep(600)).start()", RESTARTED),
], ids=["thread", "exit handler", "after a traceback", "in the script", "training thread", "training child"])
def test_a_hang(start, code, status):
    start(code, f"--hang-timeout={TIME_SCALE}").expect(status, 30)


@pytest.mark.release_only  # the shared library is built without sanitizers
@pytest.mark.tier("release")
def test_a_missed_limit_after_the_script_is_a_hang_that_stops_no_other_rank(start, tmp_path):
    start(f"""
sys.path.append("{python_package()}")
import ddlaunch
if os.environ["RANK"] == "1":
    os.symlink(f"/proc/{{os.getpid()}}", "hanger")
    ddlaunch.expect_heartbeats({TIME_SCALE})
    threading.Thread(target=queue.Queue().get).start()
else:
    while not os.path.lexists("hanger") or os.path.exists("hanger"): time.sleep(0.01)
    time.sleep(0.3)
    open("uploaded", "w").close()
""", workers=2).expect(ENDED, 30)
    (death,) = json.loads((tmp_path / "result.json").read_text())["deaths"]
    assert death["kind"] == "hung" and (tmp_path / "uploaded").exists()


@pytest.mark.release_only  # a build with sanitizers has no shim
@pytest.mark.tier("release")
@pytest.mark.parametrize(("code", "status"), [("0", ENDED), ("1", 134)])
def test_a_native_program_that_crashes_in_its_exit(start, build_native, code, status):
    start("", program=["--no-python", build_native("late_crash.cpp", "c++"), code]).expect(status, 30)
