"""Programs with libtorch, which no build makes because they need a PyTorch wheel."""
import os
import re
import subprocess
import sys
from pathlib import Path

from .fixtures import ROOT

sys.path.append(str(ROOT / "tests/docs"))
from pages import named_block


def compile_probe(ddlaunch, torch_python, folder):
    """Compiled by the manual's command, unless C10D_PROBE_BIN names one."""
    if "C10D_PROBE_BIN" in os.environ:
        return os.environ["C10D_PROBE_BIN"]
    source = f'#include "{ROOT}/tests/interop/c10d_probe.cpp"\n'
    return compile_with_libtorch(source, ddlaunch, torch_python, folder)


def compile_with_libtorch(source, ddlaunch, torch_python, folder):
    library = Path(ddlaunch).absolute().parent / "src/worker"
    (folder / "examples").symlink_to(ROOT / "examples")
    (folder / "ddlaunch.pc").write_text(f"Name: ddlaunch\nDescription: as built\nVersion: 0\n"
                                        f"Cflags: -I{ROOT}/include -Wall -Wextra -Wshadow -Wconversion -Werror\n"
                                        f"Libs: -L{library} -Wl,-rpath,{library} -lddlaunch_worker\n")
    (folder / "all.cpp").write_text(source)
    command = named_block("docs/library/cpp.md", "compile").text.replace("examples/libtorch/train.cpp", "all.cpp")
    path = f"{Path(torch_python).parent}:{os.environ['PATH']}"
    subprocess.run(["bash", "-ec", command], cwd=folder, check=True,
                   env={**os.environ, "PATH": path, "PKG_CONFIG_PATH": str(folder)})
    return folder / "train"


def errors(process):
    return [float(error) for error in re.findall(r"error ([\d.]+) after 500 steps", process.out)]
