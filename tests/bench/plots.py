"""Draws the benchmarks' charts as SVG. Pure."""
import itertools
import math
from xml.sax.saxutils import escape

LINE, BAR_WIDTH, CHARACTER = 26, 380, 7.5  # pixels
LEFT, TOP, PLOT_WIDTH, PLOT_HEIGHT = 55, 60, 660, 300  # of the area of a chart's lines
OURS, OTHERS, GRID = "#0969da", "#8c959f", "#d8dee4"
LINE_COLOURS = OTHERS, OURS, "#1a7f37", "#bc4c00", "#8250df"
TICK_SECONDS, TICK_STEPS = 120, 250


def picture(width, height, title, parts):
    return "\n".join([(f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
                       'font-family="sans-serif" font-size="13">'),
                      '<rect width="100%" height="100%" fill="white"/>',
                      f'<text x="10" y="22" font-weight="bold">{escape(title)}</text>', *parts, "</svg>\n"])


def bar_lengths(values):
    """From 0 to 1, and whether the scale is logarithmic: it is where the shortest bar could not be seen otherwise."""
    least, most = min(values), max(values)
    if least > 0 and most / least > 200:
        return [math.log(2 * value / least, 2 * most / least) for value in values], True
    return [value / (most or 1) for value in values], False


def bar_plot(chart, labels):
    """`labels` has the text at the end of each bar."""
    bars = sorted(chart["bars"].items(), key=lambda bar: bar[1])
    lengths, logarithmic = bar_lengths([value for _, value in bars])
    left = round(20 + CHARACTER * max(map(len, chart["bars"])))
    title = chart["title"] + (" (logarithmic scale)" if logarithmic else "")
    parts = []
    for index, ((name, _), length) in enumerate(zip(bars, lengths, strict=True)):
        top, width = 36 + LINE * index, round(BAR_WIDTH * length)
        colour = OURS if name.startswith("ddlaunch") else OTHERS
        parts += [f'<text x="{left - 8}" y="{top + 14}" text-anchor="end">{escape(name)}</text>',
                  f'<rect x="{left}" y="{top}" width="{width}" height="19" fill="{colour}"/>',
                  f'<text x="{left + width + 6}" y="{top + 14}">{escape(labels[name])}</text>']
    return picture(left + BAR_WIDTH + 100, LINE * len(bars) + 44, title, parts)


def line_plot(chart):
    """`chart["lines"]` has the points (seconds, steps) of each label, and `chart["marks"]` has (seconds, label)."""
    most_seconds, most_steps = map(max, zip(*itertools.chain(*chart["lines"].values()), strict=True))

    def x(seconds):
        return round(LEFT + PLOT_WIDTH * seconds / most_seconds)

    def y(steps):
        return round(TOP + PLOT_HEIGHT * (1 - steps / most_steps))

    parts = [f'<text x="{x(seconds)}" y="{y(0) + 20}" text-anchor="middle">{seconds // 60} min</text>'
             for seconds in range(0, round(most_seconds) + 1, TICK_SECONDS)]
    for steps in range(0, most_steps + 1, TICK_STEPS):
        parts += [f'<path d="M{LEFT} {y(steps)}h{PLOT_WIDTH}" stroke="{GRID}"/>',
                  f'<text x="{LEFT - 8}" y="{y(steps) + 4}" text-anchor="end">{steps:,}</text>']
    for seconds, label in chart["marks"]:
        parts += [f'<path d="M{x(seconds)} {TOP - 18}V{y(0)}" stroke="{GRID}"/>',
                  f'<text x="{x(seconds) + 4}" y="{TOP - 8}" font-size="11">{escape(label)}</text>']
    for (label, points), colour in zip(chart["lines"].items(), itertools.cycle(LINE_COLOURS)):
        corners = " ".join(f"{x(seconds)},{y(steps)}" for seconds, steps in points)
        parts += [f'<polyline points="{corners}" fill="none" stroke="{colour}" stroke-width="2"/>',
                  f'<text x="{x(most_seconds) + 6}" y="{y(points[-1][1]) + 4}" fill="{colour}">{escape(label)}</text>']
    return picture(LEFT + PLOT_WIDTH + 110, TOP + PLOT_HEIGHT + 32, chart["title"], parts)
