"""A pytest plug-in that selects the cases of one run of tests/run. Without its variables, every case runs.

  DDLAUNCH_TEST_TIER          default, full or release: leave out the cases of higher tiers
  DDLAUNCH_TEST_LOWEST_TIER   leave out the cases of lower tiers, which another stage runs
  DDLAUNCH_TEST_PHASE         together: leave out the cases marked `alone`; alone: run only those

A case belongs to the highest of: the tier of its `tier` marks, and `full` if it uses a fixture that needs root.
"""
import os

import pytest

TIERS = ("default", "full", "release")
ROOT_FIXTURES = {"cluster", "slurm_cluster", "small", "small_disk", "frozen"}


def tier_of(item):
    tiers = [mark.args[0] for mark in item.iter_markers("tier")]
    if ROOT_FIXTURES & set(item.fixturenames):
        tiers.append("full")
    return max(tiers, key=TIERS.index, default="default")


class Selection:
    def __init__(self):
        self.tier = os.environ.get("DDLAUNCH_TEST_TIER", TIERS[-1])
        self.lowest_tier = os.environ.get("DDLAUNCH_TEST_LOWEST_TIER", TIERS[0])
        self.phase = os.environ.get("DDLAUNCH_TEST_PHASE")
        self.collected = 0
        self.left_out = []  # the tier of each case that belongs to a higher one

    def is_in_phase(self, item):
        return self.phase is None or (self.phase == "alone") == bool(item.get_closest_marker("alone"))

    def is_in_higher_tier(self, item):
        return TIERS.index(tier_of(item)) > TIERS.index(self.tier)

    def is_in_tier(self, item):
        return TIERS.index(self.lowest_tier) <= TIERS.index(tier_of(item)) <= TIERS.index(self.tier)

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, config, items):
        self.collected = len(items)
        if self.phase != "alone":  # the other phase has counted them
            self.left_out = [tier_of(item) for item in items if self.is_in_higher_tier(item)]
        selected = [item for item in items if self.is_in_tier(item) and self.is_in_phase(item)]
        config.hook.pytest_deselected(items=[item for item in items if item not in selected])
        items[:] = selected

    def pytest_terminal_summary(self, terminalreporter):
        for tier in sorted(set(self.left_out)):
            terminalreporter.write_line(f"LEFT OUT [{self.left_out.count(tier)}] for --{tier}")
