#!/usr/bin/env python3
"""Makes docs/images/recovery.svg, or the file that it is given, from a real run of examples/digits/kill_a_worker.sh.

Run examples/run first. The script runs on a terminal, and the picture has that terminal's rows and colours.
"""
import contextlib
import os
import pty
import re
import subprocess
import sys
import termios
from pathlib import Path
from xml.sax.saxutils import escape

ROOT = Path(__file__).resolve().parents[2]
DEMONSTRATION = ROOT / "examples/digits/kill_a_worker.sh"
COLUMNS, MAX_ROWS = 124, 24
WIDTH, MARGIN, TITLE_BAR, LINE_HEIGHT = 900, 16, 30, 20
CHARACTER_WIDTH = 0.605  # as a share of the font's size

PLAIN, GREY = "#c9d1d9", "#8b949e"
COLOUR_CODE = re.compile(r"\x1b\[([0-9;]*)m")
# The attributes that a terminal with a dark theme gives to each of the codes that the run prints.
ATTRIBUTES = {
    "2": f'fill="{GREY}"',
    "1": 'fill="#ffffff" font-weight="bold"',
    "1;31": 'fill="#ff7b72" font-weight="bold"',
    "1;33": 'fill="#e3b341" font-weight="bold"',
    "1;36": 'fill="#56d4dd" font-weight="bold"',
}


def run_on_terminal():
    """Returns the demonstration's exit code, and the rows that it has printed."""
    master, terminal = pty.openpty()
    termios.tcsetwinsize(terminal, (MAX_ROWS, COLUMNS))
    environment = {**os.environ, "TERM": "xterm", "NO_COLOR": ""}
    shown = b""
    with subprocess.Popen([DEMONSTRATION], stdout=terminal, stderr=terminal, env=environment) as process:
        os.close(terminal)
        with contextlib.suppress(OSError):  # the other side is closed
            while piece := os.read(master, 4096):
                shown += piece
    return process.returncode, shown.decode().splitlines()


def spans_of(row):
    first, *rest = COLOUR_CODE.split(row)
    spans = [escape(first)]
    for code, text in zip(rest[::2], rest[1::2], strict=True):
        spans.append(escape(text) if code == "0" else f"<tspan {ATTRIBUTES[code]}>{escape(text)}</tspan>")
    return "".join(spans)


def draw(rows):
    height = TITLE_BAR + len(rows) * LINE_HEIGHT + 2 * MARGIN - 8
    font_size = (WIDTH - 2 * MARGIN) / (COLUMNS * CHARACTER_WIDTH)
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
        f'role="img" font-family="Menlo, Consolas, \'DejaVu Sans Mono\', monospace" font-size="{font_size:.1f}">',
        "<title>A worker is killed, the training resumes from a snapshot, and it ends with the same weights</title>",
        f'<rect width="{WIDTH}" height="{height}" rx="8" fill="#0d1117"/>',
        f'<path d="M0 {TITLE_BAR}H{WIDTH}" stroke="#30363d"/>',
        f'<text x="{WIDTH // 2}" y="20" text-anchor="middle" fill="{GREY}">{DEMONSTRATION.relative_to(ROOT)}</text>',
        f'<g fill="{PLAIN}">',
    ]
    for index, row in enumerate(rows):
        baseline = TITLE_BAR + MARGIN + 10 + index * LINE_HEIGHT
        parts.append(f'<text x="{MARGIN}" y="{baseline}" xml:space="preserve">{spans_of(row)}</text>')
    return "\n".join([*parts, "</g>", "</svg>\n"])


def main():
    target = Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "docs/images/recovery.svg"
    exit_code, rows = run_on_terminal()
    plain = COLOUR_CODE.sub("", "\n".join(rows))
    print(plain)
    if exit_code != 0:
        sys.exit("the demonstration has failed, so there is no picture")
    if re.search(r"(^|[\s=])/\w", plain):
        sys.exit("the picture would show a path of this machine; build in a folder of the repository")
    if len(rows) > MAX_ROWS or "\x1b" in plain:
        sys.exit(f"the picture can show {MAX_ROWS} rows, with no escape sequences but colours")
    target.write_text(draw(rows), encoding="utf-8")


if __name__ == "__main__":
    main()
