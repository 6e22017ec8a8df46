"""<ddlaunch/libtorch.hpp> with the libtorch of the newest PyTorch wheel."""
import os
import re
import signal

import pytest
from harness.fixtures import ROOT
from harness.launching import agent
from harness.libtorch import compile_with_libtorch, named_block
from harness.simulated_gpu import on_nccl

pytestmark = [pytest.mark.release_only, pytest.mark.parametrize("torch_python", ["newest"], indirect=True)]


@pytest.fixture(scope="module")
def probe(ddlaunch, torch_python, tmp_path_factory):
    source = f'#include "{ROOT}/tests/interop/libtorch_training_probe.cpp"\n'
    source += named_block("docs/guide/cpp.md", "libtorch").text
    source += named_block("docs/library/cpp.md", "loader").text
    folder = tmp_path_factory.mktemp("libtorch")
    return os.environ.get("LIBTORCH_TRAINING_BIN") or compile_with_libtorch(source, ddlaunch, torch_python, folder)


def digests(process, when):
    """{(rank, name): digest} of the last round."""
    return {(int(rank), name): value for rank, name, value in re.findall(rf"{when} (\d) (\w+) (\w+)", process.out)}


def expect_same_bits(run, ddlaunch, program, ranks, env=None):
    undisturbed = run(agent(ddlaunch, program, workers_here=ranks), env=env).expect(0, 120)
    # To get a snapshot of a known step, the program finishes early, and trains on after its restart.
    flags = "--max-restarts=1", "--allow-inexact"
    killed = run(agent(ddlaunch, [*program, "die"], *flags, workers_here=ranks), env=env).expect(0, 120)
    assert "resume from step 5 " in killed.err, killed.describe()
    assert digests(killed, "end") == digests(undisturbed, "end") != {}


@pytest.mark.parametrize("program, ranks", [("all", 2), ("manual", 1), ("loader", 2), ("loader-at-end", 1)])
def test_the_same_bits_after_a_kill(run, ddlaunch, probe, program, ranks):
    expect_same_bits(run, ddlaunch, [probe, program], ranks)


@on_nccl("installed")
def test_the_same_bits_on_a_gpu(gpus, cluster, ddlaunch, probe):
    expect_same_bits(cluster(1)[0].run, ddlaunch, [probe, "cuda"], 1, gpus.environment())


def test_a_new_rank_gets_the_model_and_a_random_stream_of_its_own(run, ddlaunch, probe):
    saved = digests(run(agent(ddlaunch, [probe, "all", "die"])).expect(128 + signal.SIGKILL, 120), "end")
    grown = run(agent(ddlaunch, [probe, "all"], workers_here=3)).expect(0, 120)
    loaded, ended = digests(grown, "begin"), digests(grown, "end")
    assert saved.items() < loaded.items()
    assert loaded[2, "buffers"] == saved[0, "buffers"] != saved[1, "buffers"]
    assert loaded[2, "random"] not in [*saved.values(), *digests(grown, "fresh").values()]
    assert ended[2, "weights"] == ended[0, "weights"]


def test_another_optimizer_is_refused_at_the_start(run, probe):
    assert "`optimizer` is a torch::optim::LBFGS" in run([probe, "lbfgs"]).expect(128 + signal.SIGABRT, 60).err
