"""The programs of docs/guide/cpp.md, built and run by the page's own commands, and the small C examples."""
import os
import re
import shutil
import signal
import sys
from pathlib import Path

import pytest
from harness.builds import checked
from harness.fixtures import ROOT, need
from harness.installed import install_for_python, install_library
from harness.launching import agent, wait_for_workers
from harness.simulated_gpu import on_nccl
from harness.waiting import wait_until

sys.path.append(str(ROOT / "tests/docs"))
from pages import named_block

FITTED = "epoch 10: y = 3.0000 x + 2.0000"


def text_of(name):
    return named_block("docs/guide/cpp.md", name).text


def shape_of(line):
    """A pattern for a line of output, with any numbers."""
    return re.sub(r"\d+", r"\\d+", re.escape(line))


def steps_of(launchers):
    return re.findall(r"step \d+: y = .*", "".join(launcher.out for launcher in launchers))


def test_the_page_shows_the_whole_file():
    assert text_of("program") == (ROOT / "examples/nccl_minimal.cpp").read_text()


@on_nccl("installed")
def test_two_nodes_end_the_same_after_a_kill(gpus, cluster, ddlaunch, tmp_path, mark):
    reader_env = install_for_python(ddlaunch, tmp_path / "prefix")
    (tmp_path / "train.cpp").write_text(text_of("program"))
    (tmp_path / "CMakeLists.txt").write_text(text_of("cmake"))
    checked("bash", "-ec", text_of("build"), cwd=tmp_path, **reader_env)
    hosts, env = cluster(2), {**reader_env, **gpus.environment(exchange=True)}

    def launch():
        return [host.run(["bash", "-ec", f"cd {tmp_path}\n" + text_of("two-nodes")], env=env) for host in hosts]

    undisturbed = [launcher.expect(0, 180) for launcher in launch()]
    shutil.rmtree(tmp_path / "snapshots")
    killed = launch()
    wait_until(lambda: len(steps_of(killed)) >= 2, killed[0].describe, 180)
    os.kill(wait_for_workers(mark, 8)[2], signal.SIGKILL)
    output = "".join(launcher.expect(0, 180).out + launcher.err for launcher in killed)
    assert set(steps_of(killed)) == set(steps_of(undisturbed)) and len(steps_of(undisturbed)) == 4, output
    assert re.search(r"resuming from the snapshot of step [1-9]", output), output
    assert not [line for line in text_of("output").splitlines() if not re.search(shape_of(line), output)], output
    numbers = [[float(number) for number in re.findall(r"[\d.]+", text)]
               for text in (steps_of(killed)[-1], re.search("step 200: .*", text_of("output"))[0])]
    assert numbers[0] == pytest.approx(numbers[1], abs=1e-4)


@pytest.mark.tier("full")
@pytest.mark.release_only
def test_without_a_gpu_and_without_python(run, ddlaunch, tmp_path):
    reader_env = install_library(ddlaunch, tmp_path / "prefix")
    shutil.copy(tmp_path / "prefix/share/ddlaunch/examples/train.cpp", tmp_path)
    (tmp_path / "CMakeLists.txt").write_text(text_of("cmake").replace("nccl", "gloo"))
    checked("bash", "-ec", re.sub(r" -D.*", "", text_of("build")), cwd=tmp_path, **reader_env)
    assert run(agent(ddlaunch, ["./train"])).expect(0, 60).out.splitlines()[-1] == FITTED


@pytest.mark.release_only
def test_the_gloo_example_trains_through_a_kill_and_resumes(run, ddlaunch, tmp_path, mark):
    need("pkg-config")
    prefix = tmp_path / "prefix"
    found = {**install_library(ddlaunch, prefix), "PKG_CONFIG_PATH": str(next(prefix.rglob("pkgconfig")))}
    checked("bash", "-ec", f"c++ -std=c++17 {prefix}/share/ddlaunch/examples/train.cpp -o train "
            "$(pkg-config --cflags --libs ddlaunch) -lgloo -pthread "
            "-Wl,-rpath,$(pkg-config --variable=libdir ddlaunch)", cwd=tmp_path, **found)
    job = run(agent(ddlaunch, ["./train"], "--max-restarts=3", workers_here=4))
    job.wait_for_text("epoch 5:", stream="out", seconds=120)
    before = wait_for_workers(mark, 4)
    os.kill(before[0], signal.SIGKILL)
    alone = run([tmp_path / "train"])
    lines = job.expect(0, 60).out.splitlines()
    assert lines[-1] == FITTED and job.out.count("epoch 1:") == 1, job.describe()
    assert set(lines) == set(alone.expect(0, 60).out.splitlines())
    again = run(agent(ddlaunch, ["./train"], "--resume=latest", workers_here=4))
    assert again.expect(0, 60).out == "", "nothing is left to train"


@pytest.mark.tier("full")
def test_gloo_can_be_named_beside_using_namespace_ddlaunch(tmp_path):
    """As gloo.hpp advises."""
    (tmp_path / "alias.cpp").write_text("""#include <ddlaunch/gloo.hpp>
        using namespace ddlaunch;
        void connect() {
            namespace gloo = ::gloo;
            std::shared_ptr<gloo::Context> context = ddlaunch::gloo::make_context(World::from_environment());
        }""")
    checked("c++", "-std=c++17", "-fsyntax-only", f"-I{ROOT}/include", "alias.cpp", cwd=tmp_path)


@pytest.mark.release_only
@pytest.mark.parametrize("name, expected", [
    ("mean", [f"rank {rank}: seed 42, mean loss 1.5" for rank in range(4)]),
    ("sum", [f"rank {rank}: total 500500, rounds in this process: {rounds}" for rank, rounds in enumerate((2, 1, 2))])])
def test_the_c_examples(run, ddlaunch, tmp_path, name, expected):
    library = Path(ddlaunch).absolute().parent / "src/worker"
    checked("cc", "-std=c99", ROOT / f"examples/plain_c/{name}.c", "-o", name, f"-I{ROOT}/include", f"-L{library}",
            "-lddlaunch_worker", f"-Wl,-rpath,{library}", cwd=tmp_path)
    job = run(agent(ddlaunch, [tmp_path / name], "--max-restarts=1", workers_here=len(expected)))
    assert sorted(job.expect(0, 60).out.splitlines()) == expected
