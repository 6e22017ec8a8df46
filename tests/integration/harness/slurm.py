"""A real Slurm on this machine (packages slurm-wlm, munge): slurmctld, three slurmd and a munged of their own.

All of it runs as root in namespaces: three nodes n1, n2, n3 on one machine with one address each, or one slurmd on each
host of a Cluster. Nothing is read from or written to /etc/slurm and /etc/munge; every daemon is ended by its pid.
"""
import os
import shutil
import stat
import subprocess
import tempfile
import time
from pathlib import Path

from .namespaces import Holder, run_checked, why_not
from .process import Process, die_with_parent
from .procfs import MARK_VARIABLE, kill_all
from .waiting import TIME_SCALE, wait_until

PROGRAMS = ("munged", "slurmctld", "slurmd", "srun", "sbatch", "scancel", "scontrol")
CONTROLLER_PORT, FIRST_NODE_PORT = 6817, 6818
KILL_WAIT = 2  # seconds between TERM and KILL when Slurm ends a step
CREDENTIAL_LIFETIME = 5  # seconds, the least that Slurm accepts; a requeued job waits as long
FREEZER = Path("/sys/fs/cgroup/freezer")
LOCAL_USE_MAJOR = 60  # Linux gives this device number to no driver of its own
GPUS = 3  # of each node, made of plain files: enough to be counted

CONFIGURATION = """\
ClusterName=test
SlurmctldHost={controller}({controller_address})
SlurmUser=root
SlurmctldPort={controller_port}
AuthType=auth/munge
AuthInfo=socket={folder}/munge/socket,cred_expire={credential_lifetime}
CredType=cred/munge
ProctrackType=proctrack/{proctrack}
SwitchType=switch/none
MpiDefault=none
SelectType=select/cons_tres
{resources}
SchedulerParameters=batch_sched_delay=0,sched_min_interval=0,bf_interval=1
StateSaveLocation={folder}/state
SlurmdSpoolDir={folder}/spool-%n
SlurmctldPidFile={folder}/slurmctld.pid
SlurmdPidFile={folder}/slurmd-%n.pid
ReturnToService=2
KillWait={kill_wait}
SlurmdTimeout=60
PreemptType=preempt/partition_prio
PreemptMode=REQUEUE
JobRequeue=1
GresTypes=gpu
{nodes}
PartitionName=all Nodes=ALL Default=YES MaxTime=60 State=UP OverSubscribe=NO
PartitionName=cancelling Nodes=ALL MaxTime=60 State=UP OverSubscribe=NO PreemptMode=CANCEL
PartitionName=urgent Nodes=ALL MaxTime=60 State=UP OverSubscribe=NO PriorityTier=2
"""


def why_missing(programs, packages):
    """Which of the programs isn't installed, or an empty text."""
    path = os.pathsep.join([*os.get_exec_path(), "/usr/sbin"])
    for program in programs:
        if shutil.which(program, path=path) is None:
            return f"the program {program} is missing (packages {packages})"
    return ""


def why_no_slurm():
    """The reason why it cannot be had here, or an empty text."""
    return why_missing(PROGRAMS, "slurm-wlm, munge") or why_not()


def why_no_freezer():
    """The reason why proctrack/cgroup cannot be had here, or an empty text. Version 2 would need systemd."""
    return "" if os.access(FREEZER / "cgroup.procs", os.W_OK) else "there is no writable freezer of cgroup version 1"


class OneMachine:
    """Namespaces of a single machine on which all nodes live: n1 = 10.79.0.1, n2 = 10.79.0.2, ..."""

    def __init__(self, folder, environment, count):
        self.holder = Holder(["--net", "--uts", "--mount"], environment)
        hosts = folder / "hosts"
        hosts.write_text("127.0.0.1 localhost\n" + "".join(f"10.79.0.{i} n{i}\n" for i in range(1, count + 1)),
                         encoding="ascii")
        inside = self.holder.inside
        run_checked(*inside("ip", "link", "set", "lo", "up"))
        for i in range(1, count + 1):
            run_checked(*inside("ip", "addr", "add", f"10.79.0.{i}/32", "dev", "lo"))
        run_checked(*inside("hostname", "machine"))
        run_checked(*inside("mount", "--bind", hosts, "/etc/hosts", mount=True))
        self.nodes = [(f"n{i}", f"10.79.0.{i}", self.holder) for i in range(1, count + 1)]

    def close(self):
        self.holder.close()


class Slurm:
    """Started at once; ready when all nodes are idle. `hosts`: of a Cluster; else `count` nodes on one machine."""

    RESOURCES = "TaskPlugin=task/none\nSelectTypeParameters=CR_Core"

    def __init__(self, folder, environment, count=3, hosts=None, proctrack="linuxproc", kill_wait=KILL_WAIT):
        self.proctrack, self.kill_wait = proctrack, kill_wait
        self._freezer = None
        self.folder = Path(folder)
        self.environment = {name: value for name, value in environment.items() if name != MARK_VARIABLE}
        self.daemons = {}
        self._started = 0
        self.machine = None if hosts else OneMachine(self.folder, self.environment, count)
        self.nodes = [(h.name, h.ipv4, h.holder) for h in hosts] if hosts else self.machine.nodes
        self.environment["SLURM_CONF"] = str(self.folder / "slurm.conf")
        self.environment["PATH"] = self.environment.get("PATH", "/usr/bin:/bin") + ":/usr/sbin"
        try:
            self._configure()
            self._start_before_controller()
            self._start_daemon("slurmctld", "slurmctld", "-D")
            for i, (name, _, _) in enumerate(self.nodes):
                self._start_daemon(f"slurmd-{name}", "slurmd", "-D", "-N", name, node=i)
            wait_until(self._all_idle, "all nodes of the Slurm cluster are idle", 30)
        except BaseException:
            self.close()
            raise

    def _configure(self):
        for folder in ("munge", "state", *(f"spool-{name}" for name, _, _ in self.nodes)):
            (self.folder / folder).mkdir(mode=0o755)
        nodes = "\n".join(f"NodeName={name} NodeHostname={'machine' if self.machine else name} NodeAddr={address} "
                          f"Port={FIRST_NODE_PORT + i} CPUs=2 RealMemory=100 Gres=gpu:{GPUS}"
                          for i, (name, address, _) in enumerate(self.nodes))
        controller = "machine" if self.machine else self.nodes[0][0]
        text = CONFIGURATION.format(controller=controller, controller_address=self.nodes[0][1], folder=self.folder,
                                    controller_port=CONTROLLER_PORT, kill_wait=self.kill_wait, nodes=nodes,
                                    proctrack=self.proctrack, credential_lifetime=CREDENTIAL_LIFETIME,
                                    resources=self.RESOURCES)
        (self.folder / "slurm.conf").write_text(text, encoding="ascii")
        for i in range(GPUS):
            (self.folder / f"gpu{i}").touch()
        (self.folder / "gres.conf").write_text(f"Name=gpu File={self.folder}/gpu[0-{GPUS - 1}]\n", encoding="ascii")
        key = self.folder / "munge" / "key"
        key.touch(mode=0o600)
        key.write_bytes(os.urandom(128))
        if self.proctrack == "cgroup":
            self._configure_cgroups()

    def _configure_cgroups(self):
        """Slurm sees only a cgroup of this cluster's own, as if that were the whole hierarchy."""
        self._freezer = Path(tempfile.mkdtemp(prefix="ddlaunch-test-", dir=FREEZER))
        view = self.folder / "cgroup" / "freezer"
        view.mkdir(parents=True)
        for holder in {holder for _, _, holder in self.nodes}:
            run_checked(*holder.inside("mount", "--bind", self._freezer, view, mount=True))
        (self.folder / "cgroup.conf").write_text(f"CgroupPlugin=cgroup/v1\nCgroupMountpoint={view.parent}\n",
                                                 encoding="ascii")

    def _start_before_controller(self):
        munge = self.folder / "munge"
        self._start_daemon("munged", "munged", "--foreground", "--force", f"--key-file={munge}/key",
                           f"--socket={munge}/socket", f"--pid-file={munge}/pid", f"--log-file={munge}/log",
                           f"--seed-file={munge}/seed")
        wait_until((munge / "socket").exists, "munged listens", 10)

    def _start_daemon(self, name, *command, node=0):
        """Not under test, so without the test's mark; its children, the steps, die with the test's marks or by us."""
        with open(self.folder / f"{name}.log", "wb") as log:
            self.daemons[name] = subprocess.Popen(self.inside(*command, node=node), stdin=subprocess.DEVNULL, stdout=log,
                                                  stderr=log, env=self.environment, preexec_fn=die_with_parent)

    def inside(self, *command, node=0):
        """The command line that runs the command on a node's machine."""
        return self.nodes[node][2].inside(*[str(word) for word in command], mount=True)

    def run(self, command, track, environment, folder, name=None):
        """Starts srun, sbatch, ... on the first node's machine, as a Process with the test's mark."""
        self._started += 1
        variables = {**environment, "SLURM_CONF": self.environment["SLURM_CONF"], "PATH": self.environment["PATH"]}
        arguments = self.inside(*command)
        arguments.insert(1, f"--wd={folder}")
        return track(Process(arguments, str(folder), name or f"slurm{self._started}", variables))

    def ask(self, *command):
        """What one of Slurm's own programs prints."""
        done = subprocess.run(self.inside(*command), capture_output=True, text=True, env=self.environment, check=False,
                              timeout=30 * TIME_SCALE)
        return done.stdout if done.returncode == 0 else ""

    def _all_idle(self):
        states = self.ask("sinfo", "-h", "-N", "-p", "all", "-o", "%T").split()
        return len(states) == len(self.nodes) and set(states) == {"idle"}

    def job(self, number):
        """What scontrol knows about a job, as {field: text}."""
        words = self.ask("scontrol", "-o", "show", "job", number).split()
        return dict(word.split("=", 1) for word in words if "=" in word)

    def start_requeued(self, number, restarts=1):
        """Waits until the job was requeued that often, and spares it the usual delay."""
        wait_until(lambda: (job := self.job(number)).get("JobState") == "PENDING" and job["Restarts"] == str(restarts),
                   f"job {number} is requeued", 20 + self.kill_wait)
        time.sleep(1)  # a node refuses the job in the second in which it has ended there
        self.ask("scontrol", "update", f"JobId={number}", "StartTime=now")

    def settle(self):
        """Ends all jobs and waits until the nodes are free for the next test."""
        for number in self.ask("squeue", "-h", "-o", "%i").split():
            self.ask("scancel", number)
        wait_until(self._all_idle, "the nodes are idle again", 20)

    def logs(self):
        return "\n".join(f"--- {name}\n{(self.folder / f'{name}.log').read_text(errors='replace')[-3000:]}"
                         for name in self.daemons)

    def close(self):
        for name in reversed(self.daemons):
            daemon = self.daemons[name]
            daemon.terminate()
            try:
                daemon.wait(10)
            except subprocess.TimeoutExpired:
                daemon.kill()
                daemon.wait()
        if self.machine:
            self.machine.close()
        if self._freezer:
            self._remove_cgroups()

    def _remove_cgroups(self):
        for folder, _, _ in os.walk(self._freezer, topdown=False):
            members = Path(folder, "cgroup.procs")
            kill_all(int(pid) for pid in members.read_text(encoding="ascii").split())
            wait_until(lambda members=members: not members.read_text(encoding="ascii"), f"{folder} is empty")
            os.rmdir(folder)


class BindingSlurm(Slurm):
    """Binds a task to the CPUs that it has asked for, and grants memory by the CPU, as most clusters do."""

    RESOURCES = "TaskPlugin=task/affinity\nSelectTypeParameters=CR_Core_Memory\nDefMemPerCPU=10"


class DeviceSlurm(BindingSlurm):
    """Also sets CUDA_VISIBLE_DEVICES, which Slurm does only for GPUs that are device files. No driver has these."""

    def _configure(self):
        super()._configure()
        for i in range(GPUS):
            (self.folder / f"gpu{i}").unlink()
            os.mknod(self.folder / f"gpu{i}", stat.S_IFCHR | 0o666, os.makedev(LOCAL_USE_MAJOR, i))
