"""Draws the goodput benchmark's chart as SVG. Pure."""
import itertools
from xml.sax.saxutils import escape

LEFT, TOP, PLOT_WIDTH, PLOT_HEIGHT = 55, 60, 660, 300  # in pixels, of the area of the lines
OURS, OTHERS, GRID = "#0969da", "#8c959f", "#d8dee4"
LINE_COLOURS = OTHERS, OURS, "#1a7f37", "#bc4c00", "#8250df"
TICK_SECONDS, TICK_STEPS = 120, 250


def picture(width, height, title, parts):
    return "\n".join([(f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
                       'font-family="sans-serif" font-size="13">'),
                      '<rect width="100%" height="100%" fill="white"/>',
                      f'<text x="10" y="22" font-weight="bold">{escape(title)}</text>', *parts, "</svg>\n"])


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
