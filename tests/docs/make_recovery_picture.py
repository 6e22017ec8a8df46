#!/usr/bin/env python3
"""Makes docs/images/recovery.svg, or the file that it is given, from a real run of examples/digits/kill_a_worker.sh.

Run examples/run first. Each line of the picture is a line of that run, and "..." stands for lines that are left out.
"""
import re
import subprocess
import sys
from pathlib import Path
from xml.sax.saxutils import escape

ROOT = Path(__file__).resolve().parents[2]
DEMONSTRATION = ROOT / "examples/digits/kill_a_worker.sh"
GAP = "..."
MAX_LINES = 20
WIDTH, MARGIN, TITLE_BAR, LINE_HEIGHT, MAX_FONT_SIZE = 900, 16, 30, 20, 14
CHARACTER_WIDTH = 0.605  # as a share of the font's size

PLAIN, GREY, WHITE, RED, YELLOW, BLUE, GREEN = (
    "#c9d1d9", "#8b949e", "#ffffff", "#ff7b72", "#e3b341", "#79c0ff", "#56d364")
# The first pattern that a line matches gives its colour. A line that matches none is left out.
COLOURS = [
    (r"^\$ kill ", RED),
    (r"^\$ ", WHITE),
    (r"^checksum |^# Both ", GREEN),
    (r"^# |^\.\.\.$", GREY),
    (r"^ddlaunch\[.*SIGKILL", YELLOW),
    (r"^resumed |^ddlaunch\[.* snapshots: ", BLUE),
    (r"^epoch |^accuracy=", PLAIN),
]


def colour_of(line):
    return next((colour for pattern, colour in COLOURS if re.search(pattern, line)), None)


def select_rows(lines, unwanted=()):
    """Returns the text and colour of each row. Lines that begin with one of `unwanted` are left out too."""
    rows = []
    for line in lines:
        shown = line if colour_of(line) and not line.startswith(unwanted) else GAP
        if shown != GAP or rows[-1:] != [(GAP, GREY)]:
            rows.append((shown, colour_of(shown)))
    return rows


def draw(rows):
    height = TITLE_BAR + len(rows) * LINE_HEIGHT + 2 * MARGIN - 8
    columns = max(len(text) for text, _ in rows)
    font_size = min(MAX_FONT_SIZE, (WIDTH - 2 * MARGIN) / (columns * CHARACTER_WIDTH))
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
        f'role="img" font-family="Menlo, Consolas, \'DejaVu Sans Mono\', monospace" font-size="{font_size:.1f}">',
        "<title>A worker is killed, the training resumes from a snapshot, and it ends with the same weights</title>",
        f'<rect width="{WIDTH}" height="{height}" rx="8" fill="#0d1117"/>',
        f'<path d="M0 {TITLE_BAR}H{WIDTH}" stroke="#30363d"/>',
        f'<text x="{WIDTH // 2}" y="20" text-anchor="middle" fill="{GREY}">{DEMONSTRATION.relative_to(ROOT)}</text>',
        "<g>",
    ]
    for index, (text, colour) in enumerate(rows):
        baseline = TITLE_BAR + MARGIN + 10 + index * LINE_HEIGHT
        parts.append(f'<text x="{MARGIN}" y="{baseline}" fill="{colour}" xml:space="preserve">{escape(text)}</text>')
    return "\n".join([*parts, "</g>", "</svg>\n"])


def main():
    target = Path(sys.argv[1]) if len(sys.argv) > 1 else ROOT / "docs/images/recovery.svg"
    done = subprocess.run([DEMONSTRATION], stdout=subprocess.PIPE, text=True, check=False)
    print(done.stdout, end="")
    if done.returncode != 0:
        sys.exit("the demonstration has failed, so there is no picture")
    rows = select_rows(done.stdout.splitlines())
    if len(rows) > MAX_LINES:  # an epoch's line came between ddlaunch's lines, and needs further rows
        rows = select_rows(done.stdout.splitlines(), unwanted=("epoch ", "accuracy="))
    if any(re.search(r"(^|[\s=])/\w", text) for text, _ in rows):
        sys.exit("the picture would show a path of this machine; build in a folder of the repository")
    if len(rows) > MAX_LINES:
        sys.exit(f"the picture would have {len(rows)} lines, and may have {MAX_LINES}")
    target.write_text(draw(rows), encoding="utf-8")


if __name__ == "__main__":
    main()
