"""Commands that ask questions on a terminal."""
import os
import pty
import subprocess

from .process import die_with_parent
from .waiting import TIME_SCALE


def talk(command, answers, folder, environment):
    """Runs a command on a terminal of its own, with all answers typed ahead; (exit status, what was to be seen)."""
    master, terminal = pty.openpty()
    with subprocess.Popen(command, stdin=terminal, stdout=terminal, stderr=terminal, cwd=folder, env=environment,
                          start_new_session=True, preexec_fn=die_with_parent) as process:
        os.close(terminal)
        os.write(master, answers.encode())
        seen = b""
        while True:
            try:
                seen += os.read(master, 4096)
            except OSError:  # the other side is closed
                break
        status = process.wait(30 * TIME_SCALE)
    os.close(master)
    return status, seen.decode()
