"""The launcher's own lines on a real terminal, and in a pipe."""
import contextlib
import os
import pty
import re
import subprocess
import termios

import pytest
from harness.process import die_with_parent

FAILING = ["--no-python", "sh", "-c", f"echo 'MemoryError: {'a long text ' * 20}' >&2; exit 1"]
COLOUR = re.compile(r"\x1b\[[0-9;]*m")


def shown_by(command, columns, **variables):
    master, terminal = pty.openpty()
    termios.tcsetwinsize(terminal, (24, columns))
    environment = {**os.environ, "TERM": "xterm", "NO_COLOR": "", **variables}
    shown = b""
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=terminal, stderr=terminal, env=environment,
                          preexec_fn=die_with_parent):
        os.close(terminal)
        with contextlib.suppress(OSError):  # the other side is closed
            while piece := os.read(master, 4096):
                shown += piece
    os.close(master)
    return shown.decode()


def report_in(text):
    return text[text.index("first failure"):].splitlines()


@pytest.mark.parametrize("columns", [60, 160])
def test_the_failure_report_fits_a_terminal_and_marks_the_cause(ddlaunch, columns):
    rows = report_in(shown_by([ddlaunch, *FAILING], columns))
    assert any("\x1b[1;31mMemoryError" in row for row in rows), rows
    plain = [COLOUR.sub("", row) for row in rows]
    assert max(map(len, plain)) <= columns and any(row.startswith("  hint: ") for row in plain), plain


def test_no_color_keeps_the_layout_and_a_dumb_terminal_gets_plain_lines(ddlaunch):
    without_colour = shown_by([ddlaunch, *FAILING], 60, NO_COLOR="1")
    assert "\x1b" not in without_colour and "\n  hint: " in without_colour
    dumb = shown_by([ddlaunch, *FAILING], 60, TERM="dumb")
    assert "\x1b" not in dumb and all(row.startswith("ddlaunch: ") for row in report_in(dumb)[1:])
