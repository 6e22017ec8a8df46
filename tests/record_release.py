#!/usr/bin/python3 -B
"""Records a release's files and snapshots in tests/data. Run it as root, after tests/run --full:

  tests/record_release.py BUILD

BUILD is the folder "build" in a clone of the release's commit, which integration/harness/releases.py must list.
What is already recorded stays, so remove a program's folder to record it again. A release starts with the
programs of the one before it. To add a program, put it beside those, name it in KINDS of
interop/test_released_snapshots.py, and run this command again.
"""
import ctypes
import os
import re
import shutil
import socket
import sys
import tempfile
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parent / name) for name in ("integration", "interop")]

import test_released_files as files  # noqa: E402
import test_released_snapshots as snapshots  # noqa: E402
from harness.builds import checked  # noqa: E402
from harness.fixtures import ROOT  # noqa: E402
from harness.releases import RELEASES, releases_since  # noqa: E402

CLONE_NEWUTS = 0x04000000


def release_of(build):
    version = checked(build / "ddlaunch", "--version", cwd=build).strip()
    for release in RELEASES:
        if re.search(rf"\(commit {release}[0-9a-f]*\)", version):
            return release
    sys.exit(f"{version} is not in tests/integration/harness/releases.py, or was built with uncommitted changes")


def hide_host_name():
    """The files name their host, so this process and its children call it h0."""
    if ctypes.CDLL(None).unshare(CLONE_NEWUTS) != 0:
        sys.exit("cannot make a namespace for the host's name: run this as root")
    socket.sethostname("h0")


def record_files(build, folder):
    if not (folder / "result.json").exists():
        with tempfile.TemporaryDirectory() as scratch:
            files.record(build, scratch)
            shutil.copytree(scratch, folder, dirs_exist_ok=True)
        folder.chmod(0o755)  # it has got the temporary folder's mode


def record_snapshots(build, release):
    python = os.environ.get("TRAINER_PYTHON") or ROOT / ".venvs/trainer/bin/python"
    records = snapshots.records_of(release)
    if not (records / "programs").exists():
        previous = RELEASES[RELEASES.index(release) - 1]
        shutil.copytree(snapshots.records_of(previous) / "programs", records / "programs")
    for name, kind in snapshots.KINDS.items():
        if release in releases_since(kind.since) and not (records / name).exists():
            print(f"Recording {name}; its second run is meant to fail", flush=True)
            snapshots.record(name, build, python, records)


def refuse_private_paths(build, folder):
    private = [os.fsencode(f"{path}/") for path in (ROOT, build.parent, Path.home())]
    for file in filter(Path.is_file, folder.rglob("*")):
        if any(path in file.read_bytes() for path in private):
            sys.exit(f"{file} names a folder of this machine: do not commit it")


def main():
    if len(sys.argv) != 2 or not Path(sys.argv[1], "ddlaunch").is_file():
        sys.exit(__doc__)
    build = Path(sys.argv[1]).resolve()
    release = release_of(build)
    folder = ROOT / "tests/data/releases" / release
    hide_host_name()
    record_files(build, folder)
    record_snapshots(build, release)
    refuse_private_paths(build, folder)


if __name__ == "__main__":
    main()
