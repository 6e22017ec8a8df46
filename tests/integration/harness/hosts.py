"""Hosts with a real sshd each, and a starter on the first of them."""
import os
import shutil

from . import ssh
from .procfs import assert_nothing_left, from_starter, pids
from .waiting import wait_until

AS_ROOT = {"OMPI_ALLOW_RUN_AS_ROOT": "1", "OMPI_ALLOW_RUN_AS_ROOT_CONFIRM": "1"}
REACHED_BY = {
    "ssh": lambda config: ([f"--ssh-port={ssh.PORT}", f"--launcher-args=-F '{config}'"], {}),
    "pdsh": lambda config: (["--launcher=pdsh", f"--ssh-port={ssh.PORT}"], {"PDSH_SSH_ARGS_APPEND": f"-F {config}"}),
    "mpirun": lambda config: (["--launcher=mpirun", f"--launcher-args=--mca plm_rsh_args '-F {config} -p {ssh.PORT}'"],
                              AS_ROOT),
    "mpirun.mpich": lambda config: (["--launcher=mpirun"], {"HYDRA_LAUNCHER_EXTRA_ARGS": f"-F {config} -p {ssh.PORT}"}),
}


class Hosts:
    """h0, h1, …; the first two have a daemon, or `reached` of them. `launcher`: what reaches them."""

    def __init__(self, cluster, ddlaunch, tmp_path, mark, launcher="ssh", reached=2):
        self.cluster = cluster
        self.mark = mark
        self.daemons = ssh.Sshd(cluster, list(cluster)[:reached])
        self.hostfile = tmp_path / "hosts"
        self.hostfile.write_text("# two hosts\nh0 slots=2\nh1 slots=2\n")
        flags, self.environment = REACHED_BY[launcher](self.daemons.config)
        if launcher.startswith("mpirun."):  # of several that are installed
            stand_in = tmp_path / "bin" / "mpirun"
            stand_in.parent.mkdir()
            stand_in.write_text(f'#!/bin/sh\nexec {shutil.which(launcher)} "$@"\n')
            stand_in.chmod(0o755)
            self.environment["PATH"] = f"{stand_in.parent}:{os.environ['PATH']}"
        self.command = [ddlaunch, f"--hostfile={self.hostfile}", *flags]

    def start(self, *words, env=None):
        return self.cluster[0].run([*self.command, *words], env={**self.environment, **(env or {})}, name="starter")

    def sessions(self):
        """Agents and sessions of theirs; sshd rewrites its environment, so it is told by its command."""
        return from_starter(host.holder for host in self.cluster)

    def assert_nothing_left(self, seconds=5.0):
        wait_until(lambda: not self.sessions(), "no agent is left", seconds)
        daemons = {daemon.pid for daemon in self.daemons.daemons}
        self.daemons.close()
        assert_nothing_left(self.mark, seconds)
        assert not daemons & set(pids())
