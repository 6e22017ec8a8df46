"""Workers of a launcher that was started on a terminal: who reads it, who writes to it, and who gets its signals."""
import os
import pty
import signal

import pytest

from harness.launching import agent
from harness.procfs import assert_nothing_left, read, stat_fields
from harness.waiting import wait_until

# Writes down each signal and who sent it; a checkpoint is written as soon as the file `go` is there.
# A timer ends each wait, because Python 3.11's sigtimedwait() returns garbage if a stop has outlasted its timeout.
WORKER = '''
import os, signal
signals = {signal.SIGINT, signal.SIGHUP, signal.SIGALRM}
signal.pthread_sigmask(signal.SIG_BLOCK, signals)
signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
with open("log", "w", buffering=1) as log:
    log.write("ready\\n")
    while not os.path.exists("go"):
        got = signal.sigwaitinfo(signals)
        if got.si_signo != signal.SIGALRM:
            sender = "the agent" if got.si_pid == os.getppid() else "others"
            log.write(f"{signal.Signals(got.si_signo).name} from {sender}\\n")
    log.write("saved\\n")
'''


@pytest.fixture
def on_terminal(tmp_path, environment, track):
    """Starts a command on a terminal of its own: (pid, the terminal's other end)."""

    def start(command):
        pid, terminal = pty.fork()
        if pid == 0:
            os.chdir(tmp_path)
            os.execve(command[0], command, environment)
        return pid, terminal

    return start


@pytest.fixture
def told(tmp_path):
    """What the worker has written down."""
    log = tmp_path / "log"
    return lambda: log.read_text().splitlines() if log.exists() else []


def lone(ddlaunch):
    return agent(ddlaunch, ["--no-python", "/usr/bin/python3", "-c", WORKER], workers_here=1)


def has_handled_all(pid):
    """It has read its signals, and sleeps again."""
    status = dict(line.split(":\t", 1) for line in read(f"/proc/{pid}/status").decode().splitlines())
    return int(status.get("ShdPnd", "0"), 16) == 0 and status.get("State", "Z")[0] in "SZ"


@pytest.mark.parametrize("typed", [True, False], ids=["Ctrl-C", "kill"])
def test_an_interrupt_comes_once(on_terminal, ddlaunch, mark, tmp_path, told, typed):
    pid, terminal = on_terminal(lone(ddlaunch))
    wait_until(lambda: told() == ["ready"], "the worker is ready", 20)
    os.kill(pid, signal.SIGSTOP)  # else two signals may come so close together that the kernel makes one of them
    wait_until(lambda: stat_fields(pid)[0] == "T", "the agent is stopped")
    if typed:
        os.write(terminal, b"\x03")
        wait_until(lambda: len(told()) > 1, "the worker has the terminal's signal")
    else:
        os.kill(pid, signal.SIGINT)
    os.kill(pid, signal.SIGCONT)
    said = b""
    while b"another signal" not in said:
        said += os.read(terminal, 4096)
    wait_until(lambda: len(told()) > 1 and has_handled_all(pid), "the signal has reached both")
    (tmp_path / "go").touch()
    wait_until(lambda: told()[-1] == "saved", "the worker has written its checkpoint")
    assert told() == ["ready", "SIGINT from " + ("others" if typed else "the agent"), "saved"]
    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 66
    os.close(terminal)
    assert_nothing_left(mark)


def test_a_terminal_that_is_closed_leaves_time_for_a_checkpoint(on_terminal, ddlaunch, mark, tmp_path, told):
    """Its shell sends SIGHUP to all of the job, and the kernel does when the shell has ended."""
    shell, terminal = on_terminal(["/bin/bash", "--norc", "--noprofile", "-i"])
    (tmp_path / "job").write_text(f"echo $$ >pid; exec {ddlaunch} --standalone --no-python /usr/bin/python3 worker.py\n")
    (tmp_path / "worker.py").write_text(WORKER)
    os.write(terminal, b"sh ./job\n")
    wait_until(lambda: told() == ["ready"], "the worker is ready", 20)
    launcher = int((tmp_path / "pid").read_text())
    os.close(terminal)
    os.waitpid(shell, 0)
    wait_until(lambda: len(told()) > 1 and has_handled_all(launcher), "the signals have reached both")
    (tmp_path / "go").touch()
    wait_until(lambda: told()[-1] == "saved", "the worker has written its checkpoint")
    assert "SIGHUP from the agent" not in told(), told()
    assert_nothing_left(mark, 10)


def said_until_end(pid, terminal, answers=()):
    """(exit code, all that the terminal has shown); each answer is typed once its question is there."""
    said = b""
    answers = list(answers)
    while True:
        try:
            said += os.read(terminal, 65536)
        except OSError:  # nobody has it open any more
            break
        if answers and answers[0][0] in said:
            os.write(terminal, answers.pop(0)[1])
    os.close(terminal)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]), said.decode()


def test_rank_0_reads_the_terminal(on_terminal, ddlaunch, mark, tmp_path):
    (tmp_path / "ask.py").write_text("import os\nif os.environ['RANK'] == '0': print('it was', input('which? '))\n")
    code, said = said_until_end(*on_terminal(agent(ddlaunch, ["--no-python", "/usr/bin/python3", "ask.py"])),
                                [(b"which? ", b"this\n")])
    assert code == 0 and "it was this" in said, said
    assert_nothing_left(mark)


def test_the_end_names_the_flag_for_the_other_ranks(on_terminal, ddlaunch, mark):
    program = ["--no-python", "/usr/bin/python3", "-c", "import os\nif os.environ['RANK'] == '1': breakpoint()"]
    code, said = said_until_end(*on_terminal(agent(ddlaunch, program)))
    assert code == 1 and "torch.distributed.breakpoint()" in said and "--stdin all" in said, said
    assert_nothing_left(mark)


def test_a_job_in_the_background_leaves_the_input_to_its_shell(on_terminal, ddlaunch, mark):
    command = " ".join(map(str, agent(ddlaunch, ["--no-python", "cat"], workers_here=1)))
    shell, terminal = on_terminal(["/bin/bash", "--norc", "--noprofile", "-i"])
    os.write(terminal, f"{command} & wait $!; echo ended with $?; exit\n".encode())
    code, said = said_until_end(shell, terminal)
    assert code == 0 and "ended with 0" in said, said
    assert_nothing_left(mark)


def test_the_terminal_is_as_it_was_after_an_editor_line_that_was_killed(on_terminal, ddlaunch, mark):
    program = "import os, termios, tty; tty.setraw(0); os.kill(os.getpid(), 9)"
    command = [*agent(ddlaunch, ["--no-python", "/usr/bin/python3", "-c", f"'{program}'"])]
    script = "stty -a >before; " + " ".join(map(str, command)) + "; stty -a >after; cmp before after && echo the same"
    _, said = said_until_end(*on_terminal(["/bin/sh", "-c", script]))
    assert "the same" in said, said
    assert_nothing_left(mark)


def test_a_lone_workers_stderr_is_a_terminal_and_is_quoted(on_terminal, ddlaunch, mark):
    program = "import os, sys; print('columns', os.get_terminal_size(2).columns, file=sys.stderr); sys.exit('last words')"
    pid, terminal = on_terminal(["/bin/sh", "-c", 'stty cols 123; exec "$@"', "sh",
                                 *map(str, agent(ddlaunch, ["--no-python", "/usr/bin/python3", "-c", program],
                                                 workers_here=1))])
    code, said = said_until_end(pid, terminal)
    assert code == 1 and "columns 123" in said and said.count("last words") == 2, said
    assert_nothing_left(mark)


def test_every_workers_stderr_is_as_wide_as_the_terminal(run, ddlaunch):
    with_terminal = """
import fcntl, os, pty, struct, sys, termios
ours, theirs = pty.openpty()
fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 50, 133, 0, 0))
os.dup2(theirs, 2)
os.set_inheritable(ours, True)
os.execv(sys.argv[1], sys.argv[1:])
"""
    width = "import os; os.write(1, b'%d\\n' % os.get_terminal_size(2).columns)"
    done = run(["/usr/bin/python3", "-c", with_terminal, ddlaunch, "--nproc-per-node=3", "--no-python",
                "/usr/bin/python3", "-c", width]).expect(0)
    assert done.out.split() == ["133"] * 3


@pytest.mark.parametrize("name", ["TERM", "KILL"])
def test_kill_0_stays_within_the_job_and_the_caller_has_its_terminal_back(on_terminal, ddlaunch, mark, name):
    script = (f"{ddlaunch} --standalone --no-python sh -c 'echo first?; read a </dev/tty; echo got $a; kill -{name} 0';"
              "echo second?; read b; echo got $b")
    code, said = said_until_end(*on_terminal(["/bin/sh", "-c", script]), [(b"first?", b"1\n"), (b"second?", b"2\n")])
    assert code == 0 and "got 1" in said and "got 2" in said, said
    assert_nothing_left(mark)


@pytest.mark.parametrize("first", ["", "input()"], ids=["has not read", "has read"])
def test_ctrl_z_fg_and_ctrl_c(on_terminal, ddlaunch, mark, tmp_path, told, first):
    (tmp_path / "worker.py").write_text(f"import os; open('pid', 'w').write(str(os.getpid()))\n{first}{WORKER}")
    shell, terminal = on_terminal(["/bin/bash", "--norc", "--noprofile", "-i"])
    os.write(terminal, f"{ddlaunch} --standalone worker.py\n".encode())
    wait_until((tmp_path / "pid").exists, "the worker runs", 20)
    os.write(terminal, b"\n")
    wait_until(lambda: told() == ["ready"], "the worker is ready")
    worker = int((tmp_path / "pid").read_text())
    os.write(terminal, b"\x1a")
    wait_until(lambda: stat_fields(worker)[0] == "T" and os.tcgetpgrp(terminal) == shell, "the job is stopped")
    os.write(terminal, b"fg; exit $?\n")
    wait_until(lambda: stat_fields(worker)[0] != "T", "the worker goes on")
    os.write(terminal, b"\x03")
    said = b""
    while b"another signal" not in said:
        said += os.read(terminal, 4096)
    wait_until(lambda: "SIGINT from others" in told(), "the worker has the signal")
    (tmp_path / "go").touch()
    assert said_until_end(shell, terminal)[0] == 66
    assert told() == ["ready", "SIGINT from others", "saved"]
    assert_nothing_left(mark)


def test_without_a_shell_ctrl_z_stops_nothing_and_ctrl_c_ends_a_worker_that_reads(on_terminal, ddlaunch, mark):
    # Python handles a signal that arrives just before a sleep only after that sleep, so each is short.
    program = ("import pdb, time; pdb.Pdb(nosigint=True).set_trace()\ninput('first?'); print('sleeps')\n"
               "for _ in range(600): time.sleep(0.1)")
    answers = [(b"(Pdb)", b"c\n"), (b"first?", b"\x1a\n"), (b"sleeps", b"\x03")]
    command = agent(ddlaunch, ["--no-python", "/usr/bin/python3", "-c", program], workers_here=1)
    code, said = said_until_end(*on_terminal(command), answers)
    assert code == 66 and "KeyboardInterrupt" in said, said
    assert_nothing_left(mark)
