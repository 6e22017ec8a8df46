"""The installed completion scripts in the real shells, and the man page in man."""
import os
import pty
import re
import select
import shlex
import signal
import subprocess
import termios
from pathlib import Path

import pytest
from harness.fixtures import need
from harness.waiting import TIME_SCALE, wait_until

pytestmark = [pytest.mark.tier("full"), pytest.mark.release_only]

# What is typed, and what Tab adds.
IN_EVERY_SHELL = [("--nproc", "-per-node"), ("--nproc-per-node g", "pu"), ("--hostfile tra", "in.py"),
                  ("--log-dir tr", "ials"), ("--standalone tra", "in.py")]
BY_CONTEXT = [("stat", "us"), ("tra", "in.py"), ("status --stac", "ks"), ("status h0:29400 --wa", "tch"),
              ("status --nproc", ""), ("help dr", "ain"), ("test --test-fail-on w", "arning"),
              ("store --compat a", "uto"), ("--scale-up=at", "-checkpoint"), ("--hostfile=tra", "in.py"),
              ("--nnodes 1:2 --rdzv-endpoint=h0:29400 --dry", "-run"), ("--nproc_per_node 2 -t 3 --dry", "-run"),
              ("--node-check 'a b' --dry", "-run"), ("train.py --dry", ""), ("-q train.py --data tri", "als"),
              ("--nnodes tra", ""), ("snapshots v", "erify"), ("snapshots --json l", "ist"),
              ("snapshots list tri", "als"), ("help --hang", "-timeout")]
SHELLS = {"bash": ["bash", "--norc"], "zsh": ["zsh", "-f"], "fish": ["fish", "--no-config"], "tcsh": ["tcsh", "-f"]}


@pytest.fixture(scope="module")
def prefix(ddlaunch, tmp_path_factory):
    folder = tmp_path_factory.mktemp("prefix")
    subprocess.run(["cmake", "--install", Path(ddlaunch).parent, "--prefix", folder, "--component", "launcher"],
                   check=True, capture_output=True)
    return folder


def check_completions(shell, setup, program, cases, folder):
    """Types each line, Tab and Enter. A script named like the program records the arguments that result."""
    need(shell)
    (folder / "train.py").touch()
    (folder / "trials").mkdir()
    (folder / program).write_text('#!/bin/sh\necho "$*" >>lines\n')
    (folder / program).chmod(0o755)
    lines = folder / "lines"
    lines.touch()
    pid, terminal = pty.fork()
    if pid == 0:
        os.chdir(folder)
        os.execvpe(shell, SHELLS[shell], {"PATH": f"{folder}:{os.environ['PATH']}", "HOME": folder, "TERM": "vt100"})
    screen = bytearray()

    def enter(keys):
        count = lines.read_text().count("\n")
        os.write(terminal, f"{keys}\n".encode())

        def has_run():
            while select.select([terminal], [], [], 0)[0]:
                screen.extend(os.read(terminal, 65536))
            return lines.read_text().count("\n") > count and is_editing(terminal)

        wait_until(has_run, lambda: f"{keys!r} runs: {screen[-2000:]}", 20)
        return lines.read_text().splitlines()[-1].rstrip("=/")

    try:
        wait_until(lambda: is_editing(terminal), "the first prompt", 20)
        enter(f"{setup}; {program}")
        found = {typed: enter(f"{program} {typed}\t") for typed, _ in cases}
        assert found == {typed: " ".join(shlex.split(typed + added)) for typed, added in cases}, screen[-2000:]
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        os.close(terminal)


def is_editing(terminal):
    return not termios.tcgetattr(terminal)[3] & termios.ICANON


@pytest.mark.parametrize("shell, setup", [
    ("bash", "source {}/share/bash-completion/completions/ddlaunch"),
    ("zsh", "fpath+={}/share/zsh/site-functions; autoload compinit; compinit -uD"),
    ("fish", "set fish_complete_path {}/share/fish/vendor_completions.d"),
])
def test_installed_completion(shell, setup, prefix, tmp_path):
    check_completions(shell, setup.format(prefix), "ddlaunch", IN_EVERY_SHELL + BY_CONTEXT, tmp_path)


@pytest.mark.parametrize("shell, setup", [
    ("bash", "source <({})"), ("zsh", "autoload compinit; compinit -uD; source <({})"), ("fish", "{} | source"),
    ("tcsh", "{} >rules; source rules"),
])
def test_completion_of_torchrun(shell, setup, ddlaunch, tmp_path):
    setup = setup.format(f"{ddlaunch} torchrun --print-completion {shell}")
    check_completions(shell, setup, "torchrun", [*IN_EVERY_SHELL, ("stat", "")], tmp_path)


def test_man_finds_the_page_and_shows_every_flag(prefix, ddlaunch):
    need("man")
    environment = {"PATH": f"{prefix}/bin:/usr/bin", "LANG": "C.UTF-8"}
    page = subprocess.run(["man", "--warnings=w", "ddlaunch"], env=environment,
                          capture_output=True, encoding="utf-8", timeout=30 * TIME_SCALE)
    assert (page.returncode, page.stderr) == (0, "")
    for words in (["--help"], ["status", "--help"]):
        flags = re.findall(r"--[a-z-]+", subprocess.check_output([ddlaunch, *words], text=True))
        assert flags and [flag for flag in flags if flag not in page.stdout] == []
