"""Marks for cases that repeat a check with other inputs. `tests/run --release` runs them, and `--full` does not."""
import pytest


def in_release(*values, **options):
    """A case of `parametrize` that only the release tier runs."""
    return pytest.param(*values, marks=pytest.mark.tier("release"), **options)


def mostly_in_release(cases, *, in_full):
    """All cases for `parametrize`, of which the full tier runs only those of `in_full`.

    Give a case with several parameters as a tuple."""
    assert all(case in cases for case in in_full), "the full tier would lose a check"
    return [case if case in in_full else in_release(*(case if type(case) is tuple else [case])) for case in cases]
