"""A Python rank whose main thread has ended by an exception, while something keeps its process alive."""
import gzip
import json
from pathlib import Path

import pytest
from harness.launching import agent

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

PYTHON = "/usr/bin/python3"
PRELUDE = """
import atexit, functools, gzip, multiprocessing, os, pdb, queue, signal, subprocess, sys, threading, time
import ddlaunch
rank = int(os.environ["RANK"])
def touch(name): open(name, "w").close()
def until(name):
    while not os.path.exists(name): time.sleep(0.02)
"""
PEER_WAITS = """
if rank == 0:
    signal.signal(signal.SIGTERM, lambda *_: (touch("stopped"), os._exit(0)))
    touch("waits"); time.sleep(600)
until("waits")
"""


@pytest.fixture
def start(run, ddlaunch, tmp_path):
    def job(code, *flags, program=(f"--python={PYTHON}", "train.py"), workers=2):
        (tmp_path / "train.py").write_text(PRELUDE + code)
        line = agent(ddlaunch, list(program), "--result-file=result.json", *flags, workers_here=workers)
        return run(["env", f"PYTHONPATH={Path(ddlaunch).parent / 'python'}", *line])

    return job


def first_cause(folder):
    return json.loads((folder / "result.json").read_text())["deaths"][0]


@pytest.mark.parametrize("holder, error", [
    ("threading.Thread(target=time.sleep, args=[600]).start()", "KeyboardInterrupt"),
    ("multiprocessing.Process(target=time.sleep, args=[600]).start()", "ValueError"),
    ("atexit.register(time.sleep, 600); sys.excepthook = lambda *_: None", "ValueError"),
], ids=["thread", "child", "handler"])
def test_the_round_fails_without_the_exit(start, tmp_path, holder, error):
    job = start(f"{PEER_WAITS}{holder}\nraise {error}('bad batch')", "--restart-grace=0")
    job.expect(1)
    assert first_cause(tmp_path)["rank"] == 1
    assert f"{error}: bad batch" in job.err and "raised an uncaught exception" in job.err


def test_a_thread_at_a_queue_does_not_use_up_the_grace_period(start):
    start("""
if os.environ["TORCHELASTIC_RESTART_COUNT"] == "0":
    threading.Thread(target=queue.Queue().get).start()
    raise ValueError""", "--max-restarts=1", "--shutdown-timeout=600").expect(0)


@pytest.mark.alone
def test_a_survivor_that_raises_is_stopped_like_any_other(start):
    start("""
if os.environ["TORCHELASTIC_RESTART_COUNT"] == "0":
    if rank == 0:
        touch("waits"); until("raised"); os._exit(3)
    until("waits")
    atexit.register(lambda: (touch("raised"), time.sleep(600)))
    raise RuntimeError("[gloo/transport/tcp/pair.cc:534] Connection closed by peer [127.0.0.1]:4000")
""", "--max-restarts=1", "--shutdown-timeout=600").expect(0)


@pytest.mark.parametrize("code, restarts, status", [(42, 1, 67), (0, 0, 1)])
def test_an_exit_handler_outlasts_the_stop_and_gives_its_code(start, tmp_path, code, restarts, status):
    start(PEER_WAITS + f"""
atexit.register(lambda: (until("stopped"), time.sleep(0.3), touch("saved"), os._exit({code})))
raise ValueError""", f"--max-restarts={restarts}", "--no-restart-exit-codes=42").expect(status)
    assert (tmp_path / "saved").exists() and first_cause(tmp_path)["rank"] == 1


def test_an_exit_handler_below_a_wrapper_outlasts_the_stop(start, tmp_path):
    start("""
if rank == 0:
    until("saves"); sys.exit(1)
atexit.register(lambda: (touch("saves"), time.sleep(1.5), touch("saved")))
raise ValueError""", program=("--no-python", "/bin/sh", "-c", f"{PYTHON} train.py; exit $?")).expect(1)
    assert (tmp_path / "saved").exists()


@pytest.mark.alone
def test_what_may_still_succeed_is_left_alone(start):
    cases = [
        "os.wait() if os.fork() else fail_slowly()",
        "subprocess.run([sys.executable, 'train.py', 'fails'])",
        "os.execlp('sh', 'sh', '-c', sys.executable + ' train.py fails; true')",
        "os.execl(sys.executable, sys.executable, '-i', 'train.py', 'fails')",
        "import code; code.InteractiveInterpreter(globals()).runsource('fail_slowly()')",
        "sys.excepthook = lambda *_: debug(); 1 / 0",
        "atexit.register(debug); 1 / 0",
        "atexit.register(os.execlp, 'sleep', 'sleep', '2'); 1 / 0",
        "atexit.register(os._exit, 0); 1 / 0",
        "sys.excepthook = lambda *_: sys.exit(0); 1 / 0",
    ]
    start(f"""
def fail_slowly():
    atexit.register(time.sleep, 2); raise ValueError
def debug():
    sys.stdin = os.popen("sleep 2; echo continue"); pdb.pm(); os._exit(0)
fail_slowly() if sys.argv[1:] else exec({cases}[rank])""", workers=len(cases)).expect(0)


def test_the_teardown_is_skipped_unless_a_destructor_may_write(start, tmp_path):
    start("""
log = open(f"log{rank}", "w")
atexit.register(log.write, "handler")
if rank == 0:
    class Silent:
        __del__ = functools.partial(os.mkdir, "freed")  # no code of the program's own
    held = Silent()
elif rank == 3:
    def until_freed(mkdir=os.mkdir):
        try: yield
        finally: mkdir("closed")
    next(held := until_freed())
elif rank == 1:
    packed = gzip.open("packed", "wt"); packed.write("whole")
else:
    class Saver:
        def __del__(self, mkdir=os.mkdir): mkdir("deleted")
    saver = Saver()
atexit.register(ddlaunch.barrier, 60)
raise ValueError""", workers=4).expect(1)
    assert (tmp_path / "log0").read_text() == "handler" and not (tmp_path / "freed").exists()
    assert gzip.decompress((tmp_path / "packed").read_bytes()) == b"whole"
    assert (tmp_path / "deleted").exists() and (tmp_path / "closed").exists()
