"""The memory that some processes use, or those of a host. A host is known by its network namespace."""
import contextlib
import os
import re
from pathlib import Path

from measuring import procfs


def processes(hosts):
    """{host: pids}"""
    by_network = {procfs.network_of(host.holder.pid): [] for host in hosts}
    for pid in procfs.pids():
        by_network.get(procfs.network_of(pid), []).append(pid)
    return dict(zip(hosts, by_network.values(), strict=True))


def shared_bytes(host, pids):
    """The memory files that they have open, and all of the host's own /dev/shm."""
    files = {}
    for pid in pids:
        with contextlib.suppress(OSError):
            for path in list(Path(f"/proc/{pid}/fd").iterdir()):
                with contextlib.suppress(OSError):
                    if os.readlink(path).startswith("/memfd:"):
                        file = path.stat()
                        files[file.st_ino] = 512 * file.st_blocks
    shm = os.statvfs(f"/proc/{host.holder.pid}/root/dev/shm")
    return sum(files.values()) + (shm.f_blocks - shm.f_bfree) * shm.f_frsize


def private_bytes(pids):
    """Anonymous memory. Pages that forks share count once."""
    texts = b"".join(procfs.read(f"/proc/{pid}/smaps_rollup") for pid in pids)
    return 1024 * sum(map(int, re.findall(rb"Pss_Anon: *(\d+)", texts)))
