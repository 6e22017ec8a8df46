"""examples/libtorch, built by the commands of docs/guide/cpp.md with the newest PyTorch wheel and a CUDA toolkit."""
import re
import shutil

import pytest
from harness.builds import checked
from harness.fixtures import ROOT, need
from harness.installed import install_for_python
from harness.libtorch import errors, named_block

pytestmark = [pytest.mark.tier("release"), pytest.mark.release_only,
              pytest.mark.parametrize("torch_python", ["newest"], indirect=True)]


def test_the_recipe_builds_and_runs_the_example(run, ddlaunch, torch_python, tmp_path):
    need("nvcc")
    env = install_for_python(ddlaunch, tmp_path / "prefix", torch_python)
    for name in ("train.cpp", "CMakeLists.txt"):
        shutil.copy(ROOT / "examples/libtorch" / name, tmp_path)
    job = run(["bash", "-ec", named_block("docs/guide/cpp.md", "libtorch-build").text], env=env).expect(0, 900)
    first, second = errors(job)
    assert first == second < 0.2, job.describe()

    loaded = checked("ldd", "build/train", cwd=tmp_path)
    assert "/nvidia/nccl/" in re.search(r"libnccl\.so.*", loaded)[0], "PyTorch's NCCL, and not the toolkit's"
    without_gpu = run(["build/train", "nccl"], env={"CUDA_VISIBLE_DEVICES": ""}).expect(134, 60)
    assert "NCCL group world (rank 0 of 1): counting the devices: " in without_gpu.err
