"""An exception that leaves run_elastic is reported with the place of its throw."""
import signal
import subprocess
from pathlib import Path

import pytest
from harness.fixtures import ROOT
from harness.launching import agent
from harness.native import WORKERS, place

SOURCE = "throwing_probe.cpp"
ABORT = 128 + signal.SIGABRT

pytestmark = pytest.mark.release_only  # a build with a sanitizer has no shared library


@pytest.fixture(scope="module", params=["-O0", "-O2"])
def probe(request, ddlaunch, tmp_path_factory):
    library = Path(ddlaunch).absolute().parent / "src/worker"
    program = tmp_path_factory.mktemp("throwing") / "train"
    subprocess.run(["c++", "-std=c++17", "-g", request.param, f"-I{ROOT}/include", WORKERS / SOURCE, "-o", program,
                    f"-L{library}", f"-Wl,-rpath,{library}", "-lddlaunch_worker"], check=True)
    return program


def stack_in(report):
    """The frames of the report's crash, each with its newline."""
    lines = report.partition("where it crashed:\n")[2].splitlines(keepends=True)
    indent = "ddlaunch:     "
    return [line[len(indent):] for line in lines if line.startswith(indent)]


@pytest.mark.parametrize("flag", ["--crash-stacks=auto", "--crash-stacks=trace"])
def test_the_stack_is_that_of_the_throw(flag, run, ddlaunch, probe):
    report = run(agent(ddlaunch, [probe], flag, workers_here=1)).expect(ABORT).err
    assert "cleaned up" in report
    throw, call, run_elastic, main = stack_in(report)
    assert throw == place("compute_loss", SOURCE, "throw")
    assert call.endswith(place("operator()", SOURCE, "call"))
    assert run_elastic.startswith("ddlaunch::run_elastic")
    assert main == place("main", SOURCE, "run")


def test_a_caller_catches_it_and_a_later_crash_has_its_own_place(run, ddlaunch, probe):
    report = run(agent(ddlaunch, [probe, "catch"], workers_here=1)).expect(ABORT).err
    assert "caught 7 rows" in report
    assert stack_in(report) == ["abort (libc.so.6)\n", place("main", SOURCE, "abort")]
