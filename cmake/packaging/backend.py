"""The build backend that pip calls: scikit-build-core, with a toolchain of its own so that Python is all a host needs.

pip builds in another folder each time. The sources are therefore mirrored into the user's cache and built there, and a
second installation compiles only what has changed. docs/internals/testing.md lists the variables.
"""
from __future__ import annotations

import contextlib
import fcntl
import hashlib
import io
import os
import re
import shlex
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import TYPE_CHECKING

import toolchain
from scikit_build_core import build as scikit

if TYPE_CHECKING:
    Settings = dict[str, str | list[str]]

COMMIT_FILE = Path("cmake/commit.txt")
SOURCES = ["CMakeLists.txt", "LICENSE", "*.md", "cmake/**/*", "docs/**/*", "examples/**/*", "include/**/*",
           "src/**/*"]
DEBIAN_PACKAGES = {
    "CLI/CLI.hpp": "libcli11-dev", "asio.hpp": "libasio-dev", "nlohmann/json.hpp": "nlohmann-json3-dev",
    "spdlog/spdlog.h": "libspdlog-dev", "curl/curl.h": "libcurl4-openssl-dev", "openssl/ssl.h": "libssl-dev",
    "hwloc.h": "libhwloc-dev", "yaml-cpp/yaml.h": "libyaml-cpp-dev", "elfutils/libdwfl.h": "libdw-dev",
}
# What environment modules and conda set for the host's compiler would tie the packages to this host.
FOR_THE_HOSTS_COMPILER = re.compile(r"CC|CXX|(C|CXX|CPP|LD)FLAGS|CPATH|C(PLUS)?_INCLUDE_PATH|(LD_)?LIBRARY_PATH|"
                                    r"LD_RUN_PATH|COMPILER_PATH|GCC_EXEC_PREFIX|CMAKE_(?!BUILD_PARALLEL_LEVEL).*")


def is_portable() -> bool:
    choice = os.environ.get("DDLAUNCH_TOOLCHAIN") or "portable"
    if choice not in ("portable", "system"):
        sys.exit(f"ddlaunch: DDLAUNCH_TOOLCHAIN is \"{choice}\"; it may be portable or system")
    return choice == "portable"


def host_has(header: str) -> bool:
    compiler = shlex.split(os.environ.get("CXX") or "c++") + shlex.split(os.environ.get("CXXFLAGS", ""))
    try:
        return subprocess.run([*compiler, "-E", "-x", "c++", "-"], capture_output=True, text=True,
                              input=f"#if !__has_include(<{header}>)\n#error\n#endif\n").returncode == 0
    except OSError:
        return False


def missing_packages() -> str:
    return " ".join(package for header, package in DEBIAN_PACKAGES.items() if not host_has(header))


def get_requires_for_build_wheel(config_settings: Settings | None = None) -> list[str]:
    if is_portable():
        return ["py-rattler>=0.25,<0.31"] if toolchain.SUBDIR else []  # 0.25 is the last for Python 3.8 and 3.9
    if missing := missing_packages():
        sys.exit(f"ddlaunch: this host lacks g++ 16 or some libraries; on Debian: apt-get install {missing}")
    return scikit.get_requires_for_build_wheel(config_settings)


def prepare_metadata_for_build_wheel(metadata_directory: str, config_settings: Settings | None = None) -> str:
    without_cmake: Settings = {**(config_settings or {}), "wheel.cmake": "false"}  # which is not fetched yet
    return scikit.prepare_metadata_for_build_wheel(metadata_directory, without_cmake)


def commit_of(source: Path) -> bytes:
    """What COMMIT_FILE must hold in a copy of the sources that has no .git; see cmake/Commit.cmake."""
    if (source / ".git").exists():
        with contextlib.suppress(OSError, subprocess.CalledProcessError):
            return subprocess.check_output(["git", "describe", "--always", "--dirty", "--abbrev=40", "--exclude=*"],
                                           cwd=source)
    return (source / COMMIT_FILE).read_bytes()


def build_sdist(sdist_directory: str, config_settings: Settings | None = None) -> str:
    name: str = scikit.build_sdist(sdist_directory, config_settings)
    path = Path(sdist_directory) / name
    with tarfile.open(fileobj=io.BytesIO(path.read_bytes())) as old, tarfile.open(path, "w:gz") as new:
        for member in old:
            if Path(member.name).parts[1:] == COMMIT_FILE.parts:
                commit = commit_of(Path.cwd())
                member.size = len(commit)
                new.addfile(member, io.BytesIO(commit))
            else:
                new.addfile(member, old.extractfile(member) if member.isfile() else None)
    return name


def cache_folder() -> Path:
    recipe = b"".join(Path(__file__).with_name(name).read_bytes() for name in ("toolchain.py", "portable.cmake"))
    home = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache").resolve()
    return home / "ddlaunch" / f"{toolchain.MACHINE}-{hashlib.sha256(recipe).hexdigest()[:12]}"


def mirror_sources(source: Path, target: Path) -> None:
    """A file whose content is unchanged keeps its time."""
    def files(top: Path) -> set[Path]:
        return {path.relative_to(top) for pattern in SOURCES for path in top.glob(pattern) if path.is_file()}

    wanted = files(source)
    for name in files(target) - wanted:
        (target / name).unlink()
    for name in wanted:
        content = commit_of(source) if name == COMMIT_FILE else (source / name).read_bytes()
        copy = target / name
        if not copy.exists() or copy.read_bytes() != content:
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_bytes(content)


def enter_toolchain(folder: Path) -> None:
    try:
        toolchain.provide(folder)
    except toolchain.Unavailable as error:
        missing = missing_packages()
        sys.exit(f"ddlaunch: cannot fetch a compiler ({error}); name a mirror of conda-forge in "
                 "DDLAUNCH_CONDA_CHANNEL, or use your own g++ 16 with DDLAUNCH_TOOLCHAIN=system" +
                 (f" after: apt-get install {missing}" if missing else ""))
    for name in filter(FOR_THE_HOSTS_COMPILER.fullmatch, list(os.environ)):
        del os.environ[name]
    programs = folder / "tools" / "bin"
    os.environ.update(PATH=f"{programs}:{os.environ.get('PATH', os.defpath)}", CMAKE_EXECUTABLE=f"{programs}/cmake")


def build_wheel(wheel_directory: str, config_settings: Settings | None = None,
                metadata_directory: str | None = None) -> str:
    if not is_portable():
        return scikit.build_wheel(wheel_directory, config_settings)
    cache = cache_folder()
    source, build = cache / "source", cache / "build"
    try:
        cache.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        sys.exit(f"ddlaunch: cannot make {cache}: {error.strerror}; set XDG_CACHE_HOME to a folder with 2 GB free")
    with open(cache / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        os.umask(0o022)  # of the files in the packages
        enter_toolchain(cache / "toolchain")
        mirror_sources(Path.cwd(), source)
        # Options of an earlier build must go. Its objects must not, as they would when scikit-build-core has moved.
        for name in ("CMakeCache.txt", ".skbuild-info.json"):
            (build / name).unlink(missing_ok=True)
        wheel = scikit.build_wheel(wheel_directory, {
            **(config_settings or {}),
            "build-dir": str(build),
            "cmake.source-dir": str(source),
            "cmake.toolchain-file": str(source / "cmake/packaging/portable.cmake"),
            "cmake.define.DDLAUNCH_PORTABLE": str(cache / "toolchain"),
            "wheel.tags": f"py3-none-manylinux_{toolchain.GLIBC.replace('.', '_')}_{toolchain.MACHINE}",
        })
        if folder := os.environ.get("DDLAUNCH_CPACK_DIR"):  # set by ./build
            subprocess.run(["cpack", "-D", f"CPACK_OUTPUT_FILE_PREFIX={folder}"], cwd=build, check=True)
    return wheel
