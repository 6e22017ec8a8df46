"""A place with little memory, by the kernel's memory controller."""
import os
import time
from pathlib import Path

import pytest

from .procfs import read

LIMIT = 256 << 20  # for launcher and workers together


def memory_hierarchy():
    """(mount point, version) of the memory controller, or None."""
    for line in read("/proc/self/mountinfo").decode().splitlines():
        place, _, kind = line.partition(" - ")
        mounted, (name, _, options) = place.split()[4], kind.split()[:3]
        if name == "cgroup" and "memory" in options.split(","):
            return mounted, 1
        if name == "cgroup2" and "memory" in read(f"{mounted}/cgroup.subtree_control").decode().split():
            return mounted, 2
    return None


@pytest.fixture
def small(run):
    """Makes a command line run in a group with little memory.

    With `container_sees`, it runs as under Enroot: in the subgroup "task", with a cgroup namespace, and with that group
    or "." mounted in place of the hierarchy."""
    hierarchy = memory_hierarchy()
    if hierarchy is None or not os.access(hierarchy[0], os.W_OK):
        pytest.skip("no memory controller that may be used here (needs root)")
    mounted, version = hierarchy
    group = f"{mounted}/ddlaunch-test-{os.getpid()}-{time.monotonic_ns()}"
    os.mkdir(group)
    limits = {"memory.limit_in_bytes": LIMIT, "memory.swappiness": 0} if version == 1 else {
        "memory.max": LIMIT, "memory.swap.max": 0}
    for name, value in limits.items():
        if os.path.exists(f"{group}/{name}"):
            with open(f"{group}/{name}", "w", encoding="ascii") as file:
                file.write(str(value))
    enter = f'echo $$ > {group}/cgroup.procs && exec "$@"'
    processes = []

    def start(command, container_sees=None):
        shell = ["/bin/sh", "-c", enter]
        if container_sees:
            os.mkdir(f"{group}/task")
            if version == 2:
                Path(group, "cgroup.subtree_control").write_text("+memory", encoding="ascii")
            shell = ["env", f"SLURM_MEM_PER_NODE={LIMIT >> 20}", "unshare", "--mount", "/bin/sh", "-ec",
                     f"echo $$ > {group}/task/cgroup.procs; mount --bind {group}/{container_sees} {mounted}; "
                     'exec unshare --cgroup "$@"']
        processes.append(run([*shell, "sh", *command]))
        return processes[-1]

    yield start
    for process in processes:
        process.wait(10)
    for folder, _, _ in os.walk(group, topdown=False):
        os.rmdir(folder)
