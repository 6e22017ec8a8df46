"""How long it takes to read all stacks of one native rank, beside gdb."""
import resource
import shlex
import subprocess
import tempfile
import time
from pathlib import Path

from measuring import QUICK, built, finish, launcher, median, ratio, sandbox

# isort: split
from harness.simulated_gpu import SimulatedGpus

METHOD = """The trainer is one rank of a small C++ program with `-g`, beside NCCL's threads on a simulated GPU; `sleep`
is the least that gdb can have to read. Each sample has a new job. The reader's time is all that its process has spent
on a CPU, loading libdw included; gdb's is the same for `thread apply all bt`. `status --stacks` also waits 250 ms to
measure the workers' use of CPUs. The page cache is warm, and the C library's debug files are installed."""
GDB = ["gdb", "-nx", "-batch", "-iex", "set debuginfod enabled off", "-ex", "thread apply all bt", "-p"]


def run(command, environment, expected):
    """Its milliseconds on a CPU, and in all."""
    begun, before = time.perf_counter(), sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert expected in done.stdout, done
    return 1000 * (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before), 1000 * (time.perf_counter() - begun)


def time_of_reader(agent):
    children = Path(f"/proc/{agent}/task/{agent}/children").read_text().split()
    (reader,) = [pid for pid in children if Path(f"/proc/{pid}/comm").read_text() == "ddl-stacks\n"]
    return int(Path(f"/proc/{reader}/schedstat").read_text().split()[0]) / 1e6


def measure(script, expected, folder, environment):
    """The times of the reader, of gdb, and of the whole `status`. `script` prints a line when it is ready."""
    with subprocess.Popen([launcher(), "--standalone", "/bin/sh", "-c", f"echo $$; {script}"], env=environment,
                          cwd=tempfile.mkdtemp(dir=folder), stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True) as job:
        try:
            pid = job.stdout.readline().strip()
            job.stdout.readline()
            time.sleep(0.1)
            _, whole = run([launcher(), "status", "--stacks"], environment, expected)
            return time_of_reader(job.pid), run([*GDB, pid], environment, expected)[0], whole
        finally:
            job.terminate()


def compare(name, runs, *arguments):
    ours, gdb, whole = zip(*(measure(*arguments) for _ in range(1 if QUICK else runs)), strict=True)
    return [median(f"{name}, ddlaunch's reader", ours, "ms"), median(f"{name}, gdb", gdb, "ms"),
            ratio(f"{name}, reader / gdb", ours, gdb, at_most=0.1),
            median(f"{name}, the whole `status --stacks`", whole, "ms")]


def main():
    trainer = f"exec {shlex.quote(built('tests/integration/plain_nccl_probe'))} thread"
    with sandbox() as (folder, environment):
        with_gpu = {**environment, **SimulatedGpus(folder, "installed").environment(), "NCCL_SOCKET_IFNAME": "lo"}
        rows = [*compare("Trainer", 9, trainer, "plain_nccl_probe.cpp", folder, with_gpu),
                *compare("`sleep`", 9, "echo; exec sleep 100", "nanosleep", folder, environment)]
    finish("Reading a native rank's stacks", METHOD, rows)


if __name__ == "__main__":
    main()
