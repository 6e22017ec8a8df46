"""Without a logging flag, a worker's stdout and stderr behave as the shell set them up.

tests/interop/test_torchrun_streams.py gives the tests that take `launcher` to torchrun.
"""
import json
import os
import re
import shlex
import signal

import pytest
from harness.procfs import assert_nothing_left, stat_fields
from harness.waiting import wait_until

PYTHON = "/usr/bin/python3"
# Runs its arguments with both streams on a terminal of 123 columns, or on a socket, and copies what arrives to stdout.
BEHIND = '''
import os, pty, socket, sys, termios
if sys.argv[1] == "terminal":
    pid, ours = pty.fork()
    if pid == 0:
        termios.tcsetwinsize(0, (50, 123))
else:
    ours, theirs = (end.detach() for end in socket.socketpair())
    if (pid := os.fork()) == 0:
        os.dup2(theirs, 1), os.dup2(theirs, 2)
    os.close(theirs)
if pid == 0:
    os.execv(sys.argv[2], sys.argv[2:])
try:
    while text := os.read(ours, 65536):
        os.write(1, text.replace(b"\\r", b""))
except OSError:
    pass
'''
ONE_PLACE = {
    "one file": "{} >log 2>&1",
    "appended": "{} >>log 2>>log",
    "one pipe": "{} 2>&1 | cat >log",
    "terminal": PYTHON + " behind.py terminal {} >log",
    "socket": PYTHON + " behind.py socket {} >log",
}
TWO_PLACES = {"two files": "{} >out 2>log", "two pipes": "({} | cat >out) 2>&1 | cat >log"}
SET_UPS = {**ONE_PLACE, **TWO_PLACES}
AWAIT = "import os, sys, time\ndef go(name):\n    while not os.path.exists(name): time.sleep(0.01)\n"


@pytest.fixture
def launcher(ddlaunch):
    return [ddlaunch, "--result-file=result.json"]


@pytest.fixture
def start(run, tmp_path):
    def shell(set_up, launcher, source, *flags):
        (tmp_path / "behind.py").write_text(BEHIND)
        (tmp_path / "work.py").write_text(AWAIT + source)
        command = [*map(str, launcher), "--standalone", *flags, "--no-python", PYTHON, "-u", "work.py"]
        return run(["/bin/bash", "-c", set_up.format(shlex.join(command))])

    return shell


def numbers(log):
    return [int(number) for number in re.findall(r"^line (\d+)$", log.read_text(), re.MULTILINE)]


@pytest.mark.parametrize("name", ONE_PLACE)
def test_both_streams_keep_their_order(start, launcher, tmp_path, name):
    start(SET_UPS[name], launcher, "for i in range(20000): os.write(2 - i % 2, b'line %d\\n' % i)").expect(0, 60)
    assert numbers(tmp_path / "log") == list(range(20000))


TURNS = '''
rank = int(os.environ["RANK"])
own, other = (os.open(f"turn{number}", os.O_RDWR) for number in (rank, 1 - rank))
open(f"ready{rank}", "w")
go("begin")
for i in range(rank, 100, 2):
    if i > 0: os.read(own, 1)
    print("line", i, file=sys.stdout if i % 3 else sys.stderr)
    os.write(other, b"x")
open(f"done{rank}", "w")
'''


@pytest.mark.parametrize("name", ["one file", "one pipe", "terminal"])
def test_ranks_that_take_turns_keep_their_order_while_the_launcher_is_busy(start, launcher, tmp_path, name):
    for rank in (0, 1):
        os.mkfifo(tmp_path / f"turn{rank}")
    process = start(SET_UPS[name], ["/bin/sh", "-c", 'echo $$ >pid; exec "$@"', "sh", *launcher], TURNS,
                    "--nproc-per-node=2")
    wait_until(lambda: len(list(tmp_path.glob("ready*"))) == 2, "both ranks run", 60)
    pid = int((tmp_path / "pid").read_text())
    os.kill(pid, signal.SIGSTOP)
    wait_until(lambda: stat_fields(pid)[0] == "T", "the launcher is stopped")
    (tmp_path / "begin").touch()
    wait_until(lambda: len(list(tmp_path.glob("done*"))) == 2, "both ranks have written")
    os.kill(pid, signal.SIGCONT)
    process.expect(0)
    assert numbers(tmp_path / "log") == list(range(100))


@pytest.mark.parametrize("name", [name for name in SET_UPS if name != "socket"])
def test_each_stream_is_of_the_kind_that_the_shell_gave(start, launcher, tmp_path, name):
    source = '''
import stat
def works(call, *arguments):
    try:
        return call(*arguments) or True
    except OSError:
        return False
def seen(fd):
    return [stat.filemode(os.fstat(fd).st_mode)[0], works(os.fsync, fd), bool(works(os.lseek, fd, 0, os.SEEK_CUR)),
            os.isatty(fd) and os.get_terminal_size(fd).columns]
open("seen", "w").write(repr([seen(1), seen(2)]))
for i in range(3):
    with open("/dev/stderr", "a") as reopened:
        print("line", i, file=reopened)
'''
    start(SET_UPS[name], launcher, source).expect(0, 60)
    kind = (["c", False, False, 123] if name == "terminal" else
            ["p", False, False, False] if "pipe" in name else ["-", True, True, False])
    assert (tmp_path / "seen").read_text() == repr([kind, kind])
    assert numbers(tmp_path / "log") == [0, 1, 2]


def test_output_goes_on_after_a_truncation(start, launcher, tmp_path):
    source = ("print('a first line, longer than the second')\ngo('seen')\n"
              "os.system('echo line 0 >/dev/stderr')\nprint('line 1')")
    process = start("{} >>log 2>&1", launcher, source)
    wait_until(lambda: (tmp_path / "log").exists() and "first" in (tmp_path / "log").read_text(), "it has begun", 60)
    (tmp_path / "seen").touch()
    process.expect(0)
    assert numbers(tmp_path / "log") == [0, 1]


def test_lines_are_not_repeated_after_stderr_was_opened_for_writing(start, launcher, tmp_path):
    source = '''
own = open("/dev/stderr", "w", 1)
def show(text, file):
    file.write(text + "\\n")
    while text + "\\n" not in open("log").read(): time.sleep(0.01)
for i in range(5): show(f"line {i}", own), show(f"#{i}", sys.stdout)
'''
    start("{} >>log 2>&1", launcher, source).expect(0, 60)
    assert numbers(tmp_path / "log") == list(range(5))


def test_launchers_that_append_to_one_file_keep_long_lines_whole(start, launcher, tmp_path):
    source = '''
open(f"ready{os.environ['LETTER']}", "w"), go("readya"), go("readyb")
for _ in range(1000): os.write(1, 10000 * os.environb[b"LETTER"] + b"\\n")
'''
    start("for letter in a b; do LETTER=$letter {} >>log 2>&1 & done; wait", launcher, source).expect(0, 60)
    lines = (tmp_path / "log").read_text().splitlines()
    whole = lines.count(10000 * "a") + lines.count(10000 * "b")
    assert whole >= 1990, "only a writer that is held up for 0.1 s within a line has it cut"


def test_a_worker_outlives_the_reader_of_its_stderr(start, launcher, tmp_path):
    source = "go('gone')\nfor _ in range(10): print('saving', file=sys.stderr), time.sleep(0.02)\nopen('saved', 'w')"
    start("{} 2>&1 >out | (exec <&-; touch gone)", launcher, source).expect(0, 60)
    assert (tmp_path / "saved").exists()


KEPT = '''
import subprocess
script = "until [ -e over ]; do sleep 0.02; done; seq -f 'line %g' 0 29999 >&2 && echo done && touch finished"
subprocess.Popen(["sh", "-c", script], start_new_session=True)
'''


def let_the_child_write(tmp_path, mark, log):
    (tmp_path / "over").touch()
    wait_until((tmp_path / "finished").exists, "the child finishes", 20)
    assert_nothing_left(mark, 10)
    assert numbers(log) == list(range(30000))


@pytest.mark.parametrize("name", ["one file", "one pipe", "socket", *TWO_PLACES])
def test_a_kept_child_writes_after_the_launcher_has_gone(start, launcher, tmp_path, mark, name):
    start(SET_UPS[name], ["/bin/sh", "-c", '"$@"; touch ended', "sh", *launcher], KEPT)
    wait_until((tmp_path / "ended").exists, "the launcher ends", 60)
    let_the_child_write(tmp_path, mark, tmp_path / "log")


def test_a_kept_child_writes_into_the_log_of_tee(start, launcher, tmp_path, mark):
    start("{}", launcher, KEPT, "--tee=3", "--log-dir=logs").expect(0, 60)
    let_the_child_write(tmp_path, mark, next(tmp_path.glob("logs/**/stderr.log")))


def test_a_worker_notices_that_the_reader_has_gone(start, launcher, tmp_path):
    source = "try:\n    while True: print('more'); time.sleep(0.01)\nexcept BrokenPipeError:\n    open('noticed', 'w')"
    start("{} 2>&1 | grep -m1 more", launcher, source).expect(0, 60)
    assert (tmp_path / "noticed").exists()


def test_a_reader_that_comes_late_misses_nothing(start, launcher, tmp_path):
    late = "{} 2>&1 | (timeout 4 sh -c 'until [ -s result.json ]; do sleep 0.05; done'; sleep 1.5; cat >log)"
    start(late, launcher, "for i in range(15000): print('line', i)").expect(0, 60)
    assert numbers(tmp_path / "log") == list(range(15000))


def test_curses_sets_the_mode_of_the_real_terminal(start, launcher, tmp_path):
    source = '''
import curses, termios
os.environ["TERM"] = "xterm"
def await_line_mode(wanted):
    while bool(termios.tcgetattr(0)[3] & termios.ICANON) != wanted: time.sleep(0.01)
curses.wrapper(lambda screen: await_line_mode(False))
await_line_mode(True)
open("restored", "w")
'''
    start(SET_UPS["terminal"], launcher, source).expect(0, 60)
    assert (tmp_path / "restored").exists()


def test_a_row_of_dots_appears_while_it_grows(start, launcher):
    source = "while not os.path.exists('seen'): print(end='.'); time.sleep(0.02)"
    start("{} 2>&1 | (read -rd .; read -rd .; read -rd .; read -rd .; touch seen; cat)", launcher, source).expect(0, 60)


def quoted(tmp_path):
    return json.loads((tmp_path / "result.json").read_text())["deaths"][0]["stderr_tail"]


@pytest.mark.parametrize("name", SET_UPS)
def test_only_the_failed_ranks_lines_are_quoted(start, launcher, tmp_path, name):
    source = '''
if os.environ["RANK"] == "1":
    go("chatters")
    raise ValueError("shard 17")
while True:
    print("a line of a neighbour", file=sys.stderr), open("chatters", "w"), time.sleep(0.0001)
'''
    start(SET_UPS[name], launcher, source, "--nproc-per-node=3").wait()
    lines = quoted(tmp_path)
    assert lines[0].startswith("Traceback") and lines[-1] == "ValueError: shard 17", lines
    assert not any("neighbour" in line for line in lines)
    pattern = r"^(ddlaunch: +| +\x1b\[[0-9;]+m)ValueError: shard 17"  # a terminal gets a colour in place of the prefix
    assert re.search(pattern, (tmp_path / "log").read_text(), re.MULTILINE)


@pytest.mark.parametrize("name", ["one file", "one pipe", "terminal"])
def test_what_stdout_had_buffered_does_not_hide_the_error_of_a_c_program(start, launcher, tmp_path, name):
    source = '''
import ctypes
libc = ctypes.CDLL(None)
libc.fdopen.restype = ctypes.c_void_p
out = ctypes.c_void_p(libc.fdopen(1, b"w"))
for i in range(100): libc.fputs(b"step %d\\n" % i, out)
os.write(2, b"cannot open shard 17\\n")
libc.exit(3)
'''
    start(SET_UPS[name], launcher, source).wait()
    assert quoted(tmp_path)[-1] == "cannot open shard 17"


@pytest.mark.release_only
def test_a_backlog_takes_only_a_share_of_the_memory(start, launcher, tmp_path):
    source = "for _ in range(100): os.write(1, 1000 * (999 * b'x' + b'\\n'))\nprint('line 0')"
    stop = "import signal\nos.kill(os.getppid(), signal.SIGSTOP)\n"
    resume = "\nos.kill(os.getppid(), signal.SIGCONT)"
    start("ulimit -v 300000; {} >log 2>&1", launcher, stop + source + resume).expect(0, 60)
    assert numbers(tmp_path / "log") == [0]
    assert "to save memory" in (tmp_path / "log").read_text() and (tmp_path / "log").stat().st_size < 1_000_000


def test_a_signal_ends_the_wait_for_a_reader(start, launcher, tmp_path, mark):
    os.mkfifo(tmp_path / "console")
    reader = os.open(tmp_path / "console", os.O_RDONLY | os.O_NONBLOCK)
    process = start("exec {} >console 2>&1", launcher, "for i in range(15000): print('line', i)")
    result = tmp_path / "result.json"
    wait_until(lambda: result.exists() and result.stat().st_size > 0, "the job is over", 20)
    wait_until(lambda: process.signal(signal.SIGTERM) or not process.running, "the launcher ends", 20, 0.2)
    process.expect(0)
    os.close(reader)
    assert_nothing_left(mark)
