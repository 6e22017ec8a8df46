"""Sources and compilations in a test's folder, arranged so that ccache finds them again in another run or clone.

ccache makes paths relative only below CCACHE_BASEDIR, so tests reach all sources through pytest's temporary folder.
Without the variables of tests/run, nothing is cached.
"""
import os
import subprocess
from pathlib import Path

import pytest

from .fixtures import ROOT

LAUNCHER_VARIABLES = {"cc": "CMAKE_C_COMPILER_LAUNCHER", "c++": "CMAKE_CXX_COMPILER_LAUNCHER"}


@pytest.fixture(scope="module", autouse=True)
def ccache_basedir(tmp_path_factory):
    """Sets CCACHE_BASEDIR for each test file that imports this fixture."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("CCACHE_BASEDIR", str(tmp_path_factory.getbasetemp()))
        yield


def ccache_variables(folder):
    """Returns the variables that make ccache work under another HOME, for sources below the folder."""
    if os.environ.get(LAUNCHER_VARIABLES["c++"]) != "ccache":
        return {}
    settings = {name: value for name, value in os.environ.items()
                if name.startswith("CCACHE_") or name in LAUNCHER_VARIABLES.values()}
    cache = checked("ccache", "--get-config", "cache_dir", cwd=folder).strip()
    return {**settings, "CCACHE_DIR": cache, "CCACHE_BASEDIR": str(folder)}


def checked(*command, cwd, **environment):
    done = subprocess.run([str(word) for word in command], cwd=cwd, capture_output=True, text=True, check=False,
                          env={**os.environ, **environment})
    assert done.returncode == 0, f"{command}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def released_sources(commit, folder, *paths):
    """Unpacks these paths of a release, or all of it, and returns the folder."""
    archive = folder / "release.tar"
    if subprocess.run(["git", "archive", "-o", archive, commit, *paths], cwd=ROOT, check=False).returncode != 0:
        pytest.skip(f"needs a git clone with the commit {commit}")
    checked("tar", "-xf", archive, cwd=folder)
    archive.unlink()
    return folder


def configured_release(commit, folder, *options):
    """Unpacks a release, configures its folder "build" with these options of CMake, and returns the folder."""
    checked("cmake", "-GNinja", "-B", "build", "-DDDLAUNCH_TESTS=OFF", "-DDDLAUNCH_EXAMPLES=OFF", *options,
            cwd=released_sources(commit, folder))
    return folder


def built(tree, target):
    checked("ninja", "-C", "build", "-j", len(os.sched_getaffinity(0)), target, cwd=tree)
    return tree / "build" / target


def current_sources(folder):
    """This clone, as the symbolic link "ddlaunch" in the folder."""
    link = folder / "ddlaunch"
    if not link.is_symlink():
        link.symlink_to(ROOT)
    return link


def compiled(compiler, source, *flags, cwd):
    """Returns the object file. The caller links it, because ccache does not cache a command that also links."""
    launcher = os.environ.get(LAUNCHER_VARIABLES[compiler])
    output = f"{Path(source).stem}.o"
    checked(*(launcher.split(";") if launcher else []), compiler, *flags, "-c", source, "-o", output, cwd=cwd)
    return cwd / output
