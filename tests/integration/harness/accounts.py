"""Hosts on which programs run as ordinary users."""
import os
import shutil
from pathlib import Path

from .fixtures import python_package

UIDS = {"root": 0, "ann": 200_001, "bob": 200_002, "carl": 200_003}


class SharedHosts:
    """Each host has a /dev/shm of its own. All share a folder that every user can write to, with the launcher, the
    Python package and a home for each user."""

    def __init__(self, hosts, ddlaunch, folder):
        self.hosts, self.folder = hosts, Path(folder)
        self.folder.chmod(0o1777)
        self.ddlaunch = shutil.copy(ddlaunch, folder)
        for user, uid in UIDS.items():
            (self.folder / user).mkdir(0o700)
            os.chown(self.folder / user, uid, uid)
        for host in hosts:
            host.mount_own_shm()

    def add_python_package(self):
        shutil.copytree(Path(python_package()) / "ddlaunch", self.folder / "ddlaunch_python/ddlaunch")

    def run(self, index, user, *command, env=None):
        become = ["setpriv", f"--reuid={UIDS[user]}", f"--regid={UIDS[user]}", "--clear-groups"]
        variables = {"TMPDIR": str(self.folder), "USER": user, "HOME": str(self.folder / user),
                     "PYTHONPATH": str(self.folder / "ddlaunch_python"), **(env or {})}
        forget = [f"--unset=XDG_{name}" for name in ("RUNTIME_DIR", "CONFIG_HOME", "CACHE_HOME", "STATE_HOME")]
        return self.hosts[index].run([*become, "env", f"--chdir={self.folder}", *forget, *command], env=variables)
