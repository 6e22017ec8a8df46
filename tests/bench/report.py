"""Turns the sections that the benchmarks hand in into docs/BENCHMARKS.md and its plots. Pure."""
import math
import re
from xml.sax.saxutils import escape

from measuring import COLUMNS, Row, number

INTRODUCTION = """# Benchmarks

`tests/bench/run` measured these figures, and wrote this page.
They come from one run, unless a section says otherwise.
[Testing](TESTING.md#benchmarks) says how to repeat it.

Results are medians unless a row says otherwise. Intervals are bootstrapped.
A goal is undecided if the result misses it but the interval does not.
"""
PAGE, PLOTS = "BENCHMARKS.md", "benchmarks"
SETUP_COLUMNS = ["Part", "Used"]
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


def section_files(name, section):
    """Its text, and {path below docs: text} of its plots."""
    plots, parts = {}, [f"## {section['title']}\n", f"{section['method']} The script is `tests/bench/{name}.py`.\n"]
    for chart in section["charts"]:
        path = f"{PLOTS}/{'-'.join(re.findall('[a-z0-9]+', chart['title'].lower()))}.svg"
        plots[path] = plot(chart)
        parts.append(f"![{chart['title']}]({path})\n")
    parts.append(table(COLUMNS, [Row(**row).cells() for row in section["rows"]]))
    return "\n".join(parts + [f"{note}\n" for note in section["notes"]]), plots


def files(sections, setup):
    """{path below docs: text}. `sections`: by the name of their script; `setup`: machine and versions."""
    made, page = {}, [INTRODUCTION]
    for name, section in sections.items():
        text, plots = section_files(name, section)
        page.append(text)
        made.update(plots)
    page += ["## Machine and versions\n", table(SETUP_COLUMNS, setup.items())]
    return {**made, PAGE: "\n".join(page)}


def updated_files(page, sections, setup):
    """As files(), but the other sections of `page` stay, and so do its machine and versions."""
    _, *texts, old_setup = re.split(r"\n(?=## )", page)
    differing = [line for line in setup.items() if table_line(line) not in old_setup]
    remark = "\nThis section comes from a run of its own.\n"
    if differing:
        remark += f"That run differs from the last table in these parts:\n\n{table(SETUP_COLUMNS, differing)}"
    made, by_script = {}, {re.search(r"The script is `tests/bench/(\w+)", text)[1]: text for text in texts}
    for name, section in sections.items():
        text, plots = section_files(name, section)
        by_script[name] = text + remark
        made.update(plots)
    return {**made, PAGE: "\n".join([INTRODUCTION, *by_script.values(), old_setup])}
