"""examples/from_mpi: an NCCL program before and after porting, built by its Makefile and run on the real NCCL."""
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from harness.fixtures import ROOT, need
from harness.installed import install_library
from harness.simulated_gpu import build_folder, on_nccl

sys.path.append(str(ROOT / "tests/docs"))
from pages import named_block

EXPECTED = ["rank 0: gradient 2, mean loss 0.5", "rank 1: gradient 2, mean loss 0.5"]


def text_of(name):
    return (ROOT / "examples/from_mpi" / name).read_text()


@pytest.fixture
def cuda_home(tmp_path):
    """The NCCL and the CUDA runtime that the build found, laid out as a toolkit."""
    cache = dict(re.findall(r"^(NCCL_\w+):\w+=(.*)", (build_folder() / "CMakeCache.txt").read_text(), re.MULTILINE))
    home = tmp_path / "cuda"
    for folder in ("include", "lib64"):
        (home / folder).mkdir(parents=True)
    headers = {path.name: path for key in ("NCCL_CUDA_INCLUDE_DIR", "NCCL_INCLUDE_DIR")
               for path in Path(cache[key]).iterdir()}
    for name, path in headers.items():
        (home / "include" / name).symlink_to(path)
    for name, key in (("libnccl.so", "NCCL_LIBRARY"), ("libcudart.so", "NCCL_CUDART_LIBRARY")):
        (home / "lib64" / name).symlink_to(cache[key])
    return home, [str(Path(cache[key]).parent) for key in ("NCCL_LIBRARY", "NCCL_CUDART_LIBRARY")]


@pytest.fixture
def shell(gpus, cluster, ddlaunch, cuda_home, tmp_path):
    """shell(commands): the lines that they print in the reader's folder, with the library as built."""
    need("make")
    need("pkg-config")
    install_library(ddlaunch, tmp_path / "prefix")
    (tmp_path / "Makefile").write_text(text_of("Makefile"))
    for name in ("train.c", "train.cu"):
        (tmp_path / name).write_text(text_of("train.c"))
    home, libraries = cuda_home
    simulation = gpus.environment(exchange=True)
    env = {**simulation, "LD_LIBRARY_PATH": ":".join([simulation["LD_LIBRARY_PATH"], *libraries]),
           "PATH": f"{Path(ddlaunch).absolute().parent}:{os.environ['PATH']}", "CUDA_HOME": str(home),
           "PKG_CONFIG_PATH": str(next(tmp_path.glob("prefix/**/pkgconfig")))}

    def lines(commands):
        process = cluster(1)[0].run(["bash", "-ec", f"cd {tmp_path}\n{commands}"], env=env).expect(0, 180)
        return sorted(re.findall(r"rank \d: .*", process.out))

    return lines


@on_nccl("installed")
def test_before(shell, tmp_path):
    need("mpicc.mpich")
    (tmp_path / "before.c").write_text(text_of("before.c"))
    assert shell("mpicc.mpich before.c -o before -I$CUDA_HOME/include -L$CUDA_HOME/lib64 -lnccl -lcudart\n"
                 "UCX_TLS=sm,self mpiexec.mpich -n 2 ./before") == EXPECTED


@on_nccl("installed")
def test_after(shell):
    assert shell(named_block("docs/library/cpp.md", "run").text) == EXPECTED


@pytest.mark.tier("release")
@on_nccl("installed")
def test_after_with_nvcc(shell):
    need("nvcc")
    assert shell("make train_nvcc CUDA_HOME=$(dirname $(command -v nvcc))/..\n"
                 "ddlaunch --nproc-per-node=2 ./train_nvcc") == EXPECTED


@pytest.mark.parametrize("language, standard", [("c", "c99"), ("c++", "c++14")])
@on_nccl("installed")
def test_header_gives_no_warning(gpus, cuda_home, language, standard):
    subprocess.run(["cc", f"-x{language}", f"-std={standard}", "-Wall", "-Wextra", "-Wpedantic", "-Werror",
                    "-fsyntax-only", f"-I{ROOT}/include", "-isystem", cuda_home[0] / "include", "-"],
                   input=text_of("train.c"), text=True, check=True)
