"""The memory that some processes use, or those of a host. A host is known by its network namespace."""
import array
import contextlib
import mmap
import os
import re
from pathlib import Path

from measuring import procfs

RESIDENT_FILE_PAGE = 1 << 63 | 1 << 61  # the bits "present" and "file page" of proc_pid_pagemap(5)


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


def file_pages(pid):
    """Yields the device, inode and page number of each page of a file that is resident in this process."""
    with open(f"/proc/{pid}/pagemap", "rb", buffering=0) as pagemap:
        for line in procfs.read(f"/proc/{pid}/maps").splitlines():
            addresses, _, offset, device, inode, *_ = line.split()
            if inode == b"0":
                continue
            begin, end = (int(address, 16) // mmap.PAGESIZE for address in addresses.split(b"-"))
            entries = array.array("Q", os.pread(pagemap.fileno(), 8 * (end - begin), 8 * begin))
            for number, entry in enumerate(entries, int(offset, 16) // mmap.PAGESIZE):
                if entry & RESIDENT_FILE_PAGE == RESIDENT_FILE_PAGE:
                    yield device, inode, number


def peak_bytes(pids):
    """The sum of their peaks. A page of a file counts once, since each fork's VmHWM has the same code again."""
    pages = [page for pid in pids for page in file_pages(pid)]
    repeated = len(pages) - len(set(pages))
    return 1024 * sum(procfs.status_value(pid, "VmHWM") for pid in pids) - repeated * mmap.PAGESIZE
