"""A batch job that runs tests/interop/plain_trainer.cpp on a real Slurm, and the ways to disturb that job.

h0 is Slurm's controller, and the job has two of h1 to h3."""
import re

from . import procfs
from .waiting import wait_until

STEPS, MILLISECONDS_PER_STEP, RANKS = 1000, 200, 4


class Training:
    """`start` runs a command of Slurm, and `arguments` are for sbatch. The job runs in `folder`."""

    def __init__(self, slurm, hosts, start, folder, arguments):
        self.slurm, self.hosts, self.start, self.folder = slurm, hosts, start, folder
        self.log, self.record = folder / "log", folder / "printed"
        self.restarts = 0
        folder.mkdir(exist_ok=True)
        (folder / "slow").touch()
        self.job = start(["sbatch", "--parsable", "-N2", "-x", "h0", "-o", self.log, "-D", folder,
                          *arguments]).expect(0).out.strip()

    def describe(self):
        return f"{self.log.read_text()[-4000:] if self.log.exists() else ''}\n{self.slurm.logs()}"

    def runs(self):
        """For each run so far: the step at which it began, and the steps that rank 0 has made in it."""
        text = self.record.read_text() if self.record.exists() else ""
        parts = re.split(r"^rank 0 begins at (\d+)$", text, flags=re.M)
        return [(int(first), [int(step) for step in re.findall(r"^rank 0 step (\d+)", lines, re.M)])
                for first, lines in zip(parts[1::2], parts[2::2], strict=True)]

    def nodes(self):
        return self.slurm.ask("scontrol", "show", "hostnames", self.slurm.job(self.job)["NodeList"]).split()

    def await_steps(self):
        wait_until(lambda: len(runs := self.runs()) > self.restarts and len(runs[-1][1]) >= 3, self.describe, 60)

    def await_requeue(self):
        self.restarts += 1
        wait_until(lambda: self.slurm.job(self.job)["Restarts"] == str(self.restarts), self.describe, 90, every=0.1)
        self.slurm.start_requeued(self.job, self.restarts)

    def finish(self):
        (self.folder / "slow").unlink()
        wait_until(lambda: self.slurm.job(self.job)["JobState"] == "COMPLETED", self.describe, 120, every=0.1)

    def bits(self):
        return set(re.findall(r"^rank \d+ step \d+ bits \d+$", self.record.read_text(), re.M))

    def send_sigterm(self):
        self.slurm.ask("scancel", "--signal=TERM", self.job)

    def requeue_by_hand(self):
        self.slurm.ask("scontrol", "requeue", self.job)

    def preempt(self):
        self.start(["srun", "-p", "urgent", "-w", "h[1-3]", "--exclusive", "true"]).expect(0, 60)

    def come_near_the_limit(self):
        self._shorten_this_run("TimeLimit=2")

    def reach_the_limit(self):
        self._shorten_this_run("EndTime=now+1")

    def _shorten_this_run(self, setting):
        """Slurm looks at time limits every 30 s."""
        self.slurm.ask("scontrol", "update", f"JobId={self.job}", setting)
        wait_until(lambda: self.slurm.job(self.job)["JobState"] == "PENDING", self.describe, 90, every=0.1)
        self.slurm.ask("scontrol", "update", f"JobId={self.job}", "TimeLimit=30")

    def kill_node(self, place):
        """Pulls the cable of the job's first or second node, and kills all its processes. Returns its name."""
        name = self.nodes()[place]
        (host,) = [host for host in self.hosts if host.name == name]
        network = procfs.network_of(host.holder.pid)
        host.link("down")
        procfs.kill_all(pid for pid in procfs.pids() if procfs.network_of(pid) == network and pid != host.holder.pid)
        return name

    def mark_down(self, node):
        """Spares the test Slurm's wait for SlurmdTimeout."""
        self.slurm.ask("scontrol", "update", f"NodeName={node}", "State=DOWN", "Reason=killed")
