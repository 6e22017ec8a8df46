"""Tests that hold for any NCCL: test_nccl.py runs them on the stand-in, and tests/gpu on real devices."""
import re

import pytest

from .launching import agent
from .survivors import survives


class OnOneDevice:
    """A subclass gives the fixtures `programs`, (nccl_probe, nccl_elastic), and `one_device`, their environment."""

    @pytest.mark.parametrize("ranks", [2, 4])
    def test_ranks_share_it(self, run, ddlaunch, programs, one_device, ranks):
        process = run(agent(ddlaunch, [programs[0], "steps", 5], workers_here=ranks), env=one_device).expect(0, 120)
        assert process.out.count("5 sums, device 0") == ranks, process.describe()

    def test_again_after_a_timeout_and_under_one_name(self, run, ddlaunch, programs, one_device):
        process = run(agent(ddlaunch, [programs[0], "again"], workers_here=3), env=one_device).expect(0, 120)
        assert sorted(re.findall(r"made after (\d) timeouts", process.out)) == ["0", "2", "2"], process.describe()

    def test_a_round_aborts_its_communicators(self, run, ddlaunch, programs, one_device, tmp_path):
        process = survives(run, ddlaunch, tmp_path, [programs[0], "rounds", 4], faults=4, ranks=3, env=one_device)
        assert process.out.count("done after 4 restarts") == 3, process.describe()

    def test_the_elastic_example(self, run, ddlaunch, programs, one_device):
        alone = run([programs[1], 20], env=one_device).expect(0, 120)
        shared = run(agent(ddlaunch, [programs[1], 20], workers_here=2), env=one_device).expect(0, 120)
        losses = [float(loss) for loss in re.findall(r"loss ([\d.]+) after 20", alone.out + shared.out)]
        assert losses == pytest.approx([losses[0]] * 3, abs=1e-4)
