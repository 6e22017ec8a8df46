"""The worker library as a reader of the manual has it: installed in a prefix, from the build under test."""
import os
import shutil
from pathlib import Path

from .builds import checked
from .fixtures import PYTHON, need, python_package


def install_library(ddlaunch, prefix):
    """Installs the library and the launcher in `prefix`, as a tarball does. Returns the PATH that has its bin/."""
    need("cmake")
    launcher = Path(ddlaunch).absolute()
    checked("cmake", "--install", launcher.parent / "src/worker", "--prefix", prefix, cwd=launcher.parent)
    (prefix / "bin").mkdir()
    (prefix / "bin/ddlaunch").symlink_to(launcher)
    return {"PATH": f"{prefix}/bin:{os.environ['PATH']}"}


def install_for_python(ddlaunch, prefix, python=PYTHON):
    """Installs them as `pip install` does: only `python -m ddlaunch --cmakedir` knows where the library is."""
    install_library(ddlaunch, prefix)
    programs = (prefix / "bin").rename(prefix / "programs")
    (programs / "python").write_text(f'#!/bin/sh\nexec "{python}" "$@"\n')
    (programs / "python").chmod(0o755)
    shutil.copytree(Path(python_package()) / "ddlaunch", prefix / "python/ddlaunch")
    return {"PATH": f"{programs}:{os.environ['PATH']}", "PYTHONPATH": str(prefix / "python")}
