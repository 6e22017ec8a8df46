"""The one rule by which the page and the README round a figure of the data file. Pure.

The last digit that is shown has the place of the first digit of the figure's margin, which is half of its interval. So
3.91 with an interval from 3.66 to 4.25 becomes 3.9. A figure without an interval keeps two digits. No figure gets
digits that the data file lacks.
"""
from dataclasses import dataclass
from decimal import ROUND_CEILING, ROUND_HALF_UP, Decimal


def parse_number(text):
    return Decimal(text.replace(",", ""))


def rounded(value, place, direction=ROUND_HALF_UP):
    """`place` is the power of ten of the last digit."""
    return value.quantize(Decimal(1).scaleb(max(place, value.as_tuple().exponent)), direction)


@dataclass
class Figure:
    value: Decimal
    unit: str
    interval: tuple[Decimal, Decimal] | None

    @classmethod
    def parse(cls, result, interval):
        """Takes the cells of a row, such as "3.91 ms" and "3.66 to 4.25"."""
        value, _, unit = result.partition(" ")
        return cls(parse_number(value), unit, tuple(map(parse_number, interval.split(" to "))) if interval else None)

    @property
    def place(self):
        if self.interval is None:
            return self.value.adjusted() - 1
        low, high = self.interval
        return ((high - low) / 2).adjusted() if high > low else self.value.as_tuple().exponent

    @property
    def shown_value(self):
        return rounded(self.value, self.place)

    def __str__(self):
        """A figure that cannot be told from zero is given by its upper bound."""
        if self.interval and self.interval[0] <= 0 < self.interval[1]:
            high = self.interval[1]
            bound = rounded(high, high.adjusted(), ROUND_CEILING).normalize()
            return f"under {bound:,f} {self.unit}".strip()
        return f"{self.shown_value:,f} {self.unit}".strip()
