"""The peak memory of a group of processes that are forks of one program."""
import array
import mmap
import os

from . import procfs

RESIDENT_FILE_PAGE = 1 << 63 | 1 << 61  # the bits "present" and "file page" of proc_pid_pagemap(5)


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
