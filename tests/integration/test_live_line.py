"""The live line, as a terminal emulator shows it: there when all is quiet, and gone without a trace."""
import os
import pty
import select
import termios
import time

import pyte
import pytest
from harness.fixtures import PYTHON
from harness.launching import agent
from harness.waiting import wait_until

TEE = ["--tee=3", "--log-dir=logs"]
AWAIT = "import os, sys, time\ndef go(name):\n    while not os.path.exists(name): time.sleep(0.05)\n"


class Terminal:
    def __init__(self, command, folder, environment, columns):
        self.screen = pyte.Screen(columns, 24)
        self.stream = pyte.ByteStream(self.screen)
        self.bytes = b""
        self.pid, self.fd = pty.fork()
        if self.pid == 0:
            termios.tcsetwinsize(0, (24, columns))
            os.chdir(folder)
            os.execvpe(command[0], command, environment)

    def text(self):
        while select.select([self.fd], [], [], 0)[0]:
            try:
                more = os.read(self.fd, 65536)
            except OSError:  # all have closed it
                break
            self.bytes += more
            self.stream.feed(more)
        return "\n".join(line.rstrip() for line in self.screen.display).rstrip()

    def wait_for(self, text):
        wait_until(lambda: text in self.text(), lambda: f"{text!r} in {self.text()}", 30, 0.05)

    def last_text(self):
        wait_until(lambda: os.waitpid(self.pid, os.WNOHANG)[0], self.text, 30)
        return self.text()


@pytest.fixture
def terminal(tmp_path, environment, track):
    return lambda command, columns=100: Terminal(command, tmp_path, {**environment, "TERM": "xterm"}, columns)


def script(ddlaunch, text, *flags):
    return agent(ddlaunch, ["--no-python", PYTHON, "-c", AWAIT + text], *flags, workers_here=1)


def test_it_comes_in_a_pause_and_leaves_no_trace(terminal, ddlaunch, tmp_path):
    worker = "print('a'); go('1'); print('\\033[31mb\\033[m', file=sys.stderr); go('2')"
    windows = [terminal(script(ddlaunch, worker, *TEE), columns) for columns in (100, 30)]
    for before, name in (("a", "1"), ("b", "2")):
        for window in windows:
            window.wait_for(f"[default0]:{before}\nddlaunch ")
        windows[0].wait_for("| round 1, 1 of 1 rank running on 1 node")
        (tmp_path / name).touch()
    for window in windows:
        assert window.last_text().endswith("[default0]:a\n[default0]:b")


def test_it_tells_of_awaited_nodes_until_workers_get_the_terminal(terminal, cluster, ddlaunch):
    hosts = cluster(2)
    command = agent(ddlaunch, ["--no-python", "echo", "x"], nodes=2, workers_here=1, endpoint="h0:29400")
    window = terminal(hosts[0].holder.inside(*command, mount=True))
    window.wait_for("s | waiting")
    hosts[1].run(command).expect(0)
    text = window.last_text()
    assert "x" in text.splitlines()
    assert " | " not in text


def test_it_keeps_away(terminal, ddlaunch):
    quiet = "print('ready'); go('never')"
    plain = script(ddlaunch, quiet)
    commands = {
        "workers have the terminal": plain,
        "a pipe's reader has it": ["sh", "-c", '"$@" | cat', "sh", *plain],
        "in the background": ["sh", "-mc", '"$@" & wait', "sh", *script(ddlaunch, quiet, *TEE)],
        "a dumb terminal": ["env", "TERM=dumb", *script(ddlaunch, quiet, *TEE)],
        "Jupyter": ["env", "JPY_PARENT_PID=1", *script(ddlaunch, quiet, *TEE)],
        "Colab": ["env", "COLAB_RELEASE_TAG=release", *script(ddlaunch, quiet, *TEE)],
        "-q": script(ddlaunch, quiet, *TEE, "-q"),
        "switched off": script(ddlaunch, quiet, *TEE, "--no-live-line"),
        "a question": script(ddlaunch, "print('ready'); input()", *TEE),
        "a password": script(ddlaunch, "import getpass; getpass.getpass('ready')", *TEE),
        "a debugger": script(ddlaunch, "import pdb; print('ready'); pdb.set_trace()", *TEE),
        "a progress bar": script(ddlaunch, "print('\\rready 10%', end='', file=sys.stderr); go('never')", *TEE),
        "a moved cursor": script(ddlaunch, "print('ready\\n1\\n2\\033[2A'); go('never')", *TEE),
    }
    windows = {name: terminal(command) for name, command in commands.items()}
    for window in windows.values():
        window.wait_for("ready")
    time.sleep(4)  # the line would come within 3 s
    for name, window in windows.items():
        shown = window.text()
        assert b" | round" not in window.bytes.partition(b"ready")[2], f"{name}: {shown}"
