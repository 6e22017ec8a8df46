"""How long it takes to read all stacks of one native rank, beside gdb."""
import subprocess
import tempfile
import time

from harness.simulated_gpu import SimulatedGpus
from measuring import QUICK, built, finish, launcher, median, ratio, sandbox

METHOD = """One rank of a small C++ trainer with `-g` runs beside NCCL's threads, on a simulated GPU. Each time is that
of a whole command, `ddlaunch status --stacks` or gdb's `thread apply all bt`, and each sample has a new job. The page
cache is warm."""
GDB = ["gdb", "-nx", "-batch", "-iex", "set debuginfod enabled off", "-ex", "thread apply all bt"]


def milliseconds(command, environment):
    begun = time.perf_counter()
    output = subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout
    taken = 1000 * (time.perf_counter() - begun)
    assert "plain_nccl_probe.cpp" in output, output
    return taken


def measure(folder, environment):
    """The times of ddlaunch's first and second look, of gdb, and of gdb without the system's debug files."""
    program = ["sh", "-c", 'echo $$; exec "$0" thread', built("tests/integration/plain_nccl_probe")]
    with subprocess.Popen([launcher(), "--standalone", "--rdzv-id=stacks", *program], env=environment,
                          cwd=tempfile.mkdtemp(dir=folder), stdout=subprocess.PIPE, text=True) as job:
        pid = job.stdout.readline().strip()
        job.stdout.readline()  # its first step
        status = [launcher(), "status", "--stacks", "stacks"]
        commands = [status, status, [*GDB, "-p", pid], [*GDB, "-iex", "set debug-file-directory /dev/null", "-p", pid]]
        times = [milliseconds(command, environment) for command in commands]
        job.terminate()
    return times


def main():
    with sandbox() as (folder, environment):
        environment |= {**SimulatedGpus(folder, "installed").environment(), "NCCL_SOCKET_IFNAME": "lo"}
        first, second, gdb, bare = zip(*(measure(folder, environment) for _ in range(3 if QUICK else 15)), strict=True)
    finish("Reading a native rank's stacks", METHOD, [
        median("ddlaunch", first, "ms"), median("ddlaunch, the second time", second, "ms"), median("gdb", gdb, "ms"),
        median("gdb without the C library's debug files", bare, "ms"),
        ratio("ddlaunch over gdb", first, gdb, at_most=0.1),
        ratio("ddlaunch over gdb without those files", first, bare)])


if __name__ == "__main__":
    main()
