"""Turns the sections that the benchmarks hand in into docs/reference/benchmarks.md, its data and its plots. Pure."""
import json
import math
import re
from xml.sax.saxutils import escape

from measuring import number

INTRODUCTION = """# Benchmarks

`tests/bench/run` measured these figures and wrote this page.
[Testing](../internals/testing.md#benchmarks) says how to run it.
Figures are medians. [benchmarks.json](benchmarks.json) has further rows, 95% intervals and all versions.
"""
PAGE, DATA, PLOT_PREFIX = "reference/benchmarks.md", "reference/benchmarks.json", "images/benchmark-"
# The page shows the rows whose names match. The groups give each its place in the table.
LAYOUTS = {
    "goodput": r"(?P<line>[^(].*): (?P<column>.*)",
    "startup": r"(?P<line>[^/,]*)(, \d+ runs)?",
    "restart": r"(?!.*percentile)(?P<line>.*)",
    "preload": r"(?P<column>[^,]*), (?P<line>[^/]*)",
    "store": r"(?P<line>`.*?)(: (?P<column>.*PyTorch.*)|(?<=connection)|(?<=connections))",
    "many_ranks": r"(?P<column>[^:]* ranks): (?!against)(?P<line>.*)",
    "scale": r"(?P<column>.* nodes): (?P<line>all join|CPU.*|most memory|a (worker fails|node's agent dies),.*)",
    "flood": r"(?P<line>.*), (?P<column>with.*)",
}
LINE, BAR_WIDTH, CHARACTER = 26, 380, 7.5  # pixels
OURS, OTHERS = "#0969da", "#8c959f"


def table_line(cells):
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"


def table(header, lines):
    return "".join(map(table_line, (header, ["---"] * len(header), *lines)))


def bar_lengths(values):
    """From 0 to 1, and whether the scale is logarithmic: it is where the shortest bar could not be seen otherwise."""
    least, most = min(values), max(values)
    if least > 0 and most / least > 200:
        return [math.log(2 * value / least, 2 * most / least) for value in values], True
    return [value / (most or 1) for value in values], False


def plot(chart):
    bars = sorted(chart["bars"].items(), key=lambda bar: bar[1])
    lengths, logarithmic = bar_lengths([value for _, value in bars])
    left = round(20 + CHARACTER * max(map(len, chart["bars"])))
    title = escape(chart["title"]) + (" (logarithmic scale)" if logarithmic else "")
    parts = [(f'<svg xmlns="http://www.w3.org/2000/svg" width="{left + BAR_WIDTH + 100}" '
              f'height="{LINE * len(bars) + 44}" font-family="sans-serif" font-size="13">'),
             '<rect width="100%" height="100%" fill="white"/>',
             f'<text x="10" y="22" font-weight="bold">{title}</text>']
    for index, ((name, value), length) in enumerate(zip(bars, lengths, strict=True)):
        top, width = 36 + LINE * index, round(BAR_WIDTH * length)
        colour = OURS if name.startswith("ddlaunch") else OTHERS
        parts += [f'<text x="{left - 8}" y="{top + 14}" text-anchor="end">{escape(name)}</text>',
                  f'<rect x="{left}" y="{top}" width="{width}" height="19" fill="{colour}"/>',
                  f'<text x="{left + width + 6}" y="{top + 14}">{number(value)} {escape(chart["unit"])}</text>']
    return "\n".join([*parts, "</svg>\n"])


def figures_table(layout, rows):
    lines = {}
    for what, result, _ in rows:
        if place := re.fullmatch(layout, what):
            lines.setdefault(place["line"], {})[place.groupdict().get("column") or "Result"] = result
    columns = list(dict.fromkeys(column for cells in lines.values() for column in cells))
    return table(["", *columns], [[line, *[cells.get(column, "") for column in columns]]
                                  for line, cells in lines.items()])


def readme(text, sections):
    """With each section's row in place of the row that begins with the same word."""
    for cells in (section["readme"] for section in sections.values() if "readme" in section):
        (old,) = re.findall(rf"^\| {cells[0].split()[0]} .*\n", text, re.MULTILINE)
        text = text.replace(old, table_line(cells))
    return text


def files(sections):
    """{path below docs: text}. `sections`: by the name of their script, each with the "setup" of its run."""
    made, page = {}, [INTRODUCTION]
    for name, section in sections.items():
        page += [f"## {section['title']}\n", f"{section['method']}\n"]
        for chart in section["charts"]:
            path = f"{PLOT_PREFIX}{'-'.join(re.findall('[a-z0-9]+', chart['title'].lower()))}.svg"
            made[path] = plot(chart)
            page.append(f"![{chart['title']}](../{path})\n")
        page.append(figures_table(LAYOUTS.get(name, "(?P<line>.*)"), section["rows"]))
        page += [f"{note}\n" for note in section["notes"]]
        page.append(f"`tests/bench/run {name}`, on {section['setup']['Machine']}.\n")
        page += [section["appendix"]] if "appendix" in section else []
    data = re.sub(r"\n {4,}|\n {3}(?=[]}])", " ", json.dumps(sections, indent=1, ensure_ascii=False))  # a row a line
    return {**made, PAGE: "\n".join(page), DATA: data + "\n"}
