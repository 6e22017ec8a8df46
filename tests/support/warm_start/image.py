"""Stores the memory of a forked Python in a file, and lets other processes continue from it.

An image is the file PATH.pages with the pages that the process has written, and PATH.json with its mappings.
"""
import ctypes
import itertools
import json
import mmap
import os
import pickle
import signal
import struct

# A process that restores an image keeps this much at the top of its stack, where its arguments and variables lie.
KEPT_STACK_BYTES = 120_000
# No image maps this area, so what is written there survives the restore.
SCRATCH, SCRATCH_BYTES = 0x110000000000, 16 << 20
STATE_OFFSET, STACK_OFFSET, STACK_BYTES = 8 << 20, 15 << 20, 1 << 20
# If a whole image went to the disk at once, the fsync() calls of other tests would have to wait for it.
MAX_UNSYNCED_BYTES = 32 << 20
MAP_FIXED, MAP_NORESERVE = 0x10, 0x4000
IS_IN_MEMORY, IS_OF_FILE = 0xC0, 0x20  # These bits of /proc/PID/pagemap are in the last byte of a page's entry.
PROTECTIONS = {"r": mmap.PROT_READ, "w": mmap.PROT_WRITE, "x": mmap.PROT_EXEC}
WRITABLE = mmap.PROT_READ | mmap.PROT_WRITE

libc = ctypes.CDLL(None)
libc.mmap.argtypes = [ctypes.c_long] * 6


def mappings_of(pid):
    with open(f"/proc/{pid}/maps") as lines:
        for line in lines:
            span, rights, offset, _, _, *name = line.rstrip("\n").split(maxsplit=5)
            start, end = (int(address, 16) for address in span.split("-"))
            yield {"start": start, "end": end, "rights": rights, "offset": int(offset, 16), "name": "".join(name)}


def written_spans(page_map, mapping):
    """Yields the start and length of each run of pages that neither are zero nor come from the mapped file."""
    first, count = mapping["start"] // mmap.PAGESIZE, (mapping["end"] - mapping["start"]) // mmap.PAGESIZE
    states = os.pread(page_map, 8 * count, 8 * first)[7::8]
    address = mapping["start"]
    for is_written, pages in itertools.groupby(bool(one & IS_IN_MEMORY and not one & IS_OF_FILE) for one in states):
        length = len(list(pages)) * mmap.PAGESIZE
        if is_written:
            yield address, length
        address += length


def write(pid, path):
    mappings, synced_bytes = [], 0
    with (open(f"/proc/{pid}/mem", "rb", 0) as memory, open(f"/proc/{pid}/pagemap", "rb", 0) as page_map,
          open(f"{path}.pages", "wb") as pages):
        for mapping in mappings_of(pid):
            if mapping["name"].startswith("[v"):  # The kernel's own code and data are the same in each process.
                continue
            if mapping["name"].endswith(" (deleted)"):
                raise RuntimeError(f"an import has left the mapping {mapping['name']}")
            if mapping["name"] == "[stack]":
                mapping["end"] -= KEPT_STACK_BYTES // mmap.PAGESIZE * mmap.PAGESIZE
            mapping["written"] = []
            for start, length in written_spans(page_map.fileno(), mapping):
                mapping["written"].append((start, length, pages.tell()))
                pages.write(os.pread(memory.fileno(), length, start))
            if pages.tell() > synced_bytes + MAX_UNSYNCED_BYTES:
                os.fdatasync(pages)
                synced_bytes = pages.tell()
            mappings.append(mapping)
    with open(f"{path}.new", "w") as file:
        json.dump(mappings, file)
    os.rename(f"{path}.new", f"{path}.json")


def store(library, path):
    """Stores a fork of this process, and exits. In each process that restores it, returns that process's state."""
    ctypes.pythonapi.PyOS_BeforeFork()
    if child := library.fork_and_pause():
        ctypes.pythonapi.PyOS_AfterFork_Parent()
        os.waitpid(child, os.WUNTRACED)
        write(child, path)
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
        os._exit(0)
    ctypes.pythonapi.PyOS_AfterFork_Child()
    blocked, process_state = pickle.loads(ctypes.string_at(SCRATCH + STATE_OFFSET, 4 * KEPT_STACK_BYTES))
    libc.munmap(ctypes.c_long(SCRATCH), ctypes.c_long(SCRATCH_BYTES))
    signal.pthread_sigmask(signal.SIG_SETMASK, blocked)
    return process_state


def calls_that_restore(library, path):
    """Yields the system calls that restore an image, each with its arguments and the result that it must have."""
    brk, map_, protect, advise, read, close = (ctypes.c_long * 6).in_dll(library, "kCallNumbers")
    with open(f"{path}.json") as file:
        mappings = json.load(file)
    pages = os.open(f"{path}.pages", os.O_RDONLY)
    names = {mapping["name"] for mapping in mappings}
    files = {name: os.open(name, os.O_RDONLY) for name in names if name.startswith("/")}
    for mapping in mappings:
        start, length = mapping["start"], mapping["end"] - mapping["start"]
        rights = sum(PROTECTIONS.get(letter, 0) for letter in mapping["rights"])
        first_rights = WRITABLE if mapping["written"] else rights
        if mapping["name"] in files:
            flags = MAP_FIXED | mmap.MAP_PRIVATE
            yield map_, (start, length, first_rights, flags, files[mapping["name"]], mapping["offset"]), start
        elif mapping["name"] == "[heap]":
            yield brk, (mapping["end"],), mapping["end"]
            yield advise, (start, length, mmap.MADV_DONTNEED), 0
        elif mapping["name"] != "[stack]":
            flags = MAP_FIXED | mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | MAP_NORESERVE
            yield map_, (start, length, first_rights, flags, -1, 0), start
            yield advise, (start, length, mmap.MADV_HUGEPAGE), 0
        for address, count, offset in mapping["written"]:
            # Only the heap is mapped from the image, which is faster. Other pages are read, because other allocators
            # than the C library's count on zeros after MADV_DONTNEED, where a mapped file would show its content again.
            if mapping["name"] == "[heap]":
                yield map_, (address, count, WRITABLE, MAP_FIXED | mmap.MAP_PRIVATE, pages, offset), address
            else:
                yield read, (pages, address, count, offset), count
        if first_rights != rights:
            yield protect, (start, length, rights), 0
    for descriptor in (pages, *files.values()):
        yield close, (descriptor,), 0
    yield -1, (), 0


def restore(library, path, process_state):
    """Replaces this process's memory, so that it continues in store()."""
    calls = b"".join(struct.pack("8l", number, *(*arguments, *[0] * 6)[:6], result)
                     for number, arguments, result in calls_that_restore(library, path))
    packed = pickle.dumps((signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals()), process_state))
    libc.mmap(SCRATCH, SCRATCH_BYTES, WRITABLE, MAP_FIXED | mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS, -1, 0)
    ctypes.memmove(SCRATCH, calls, len(calls))
    ctypes.memmove(SCRATCH + STATE_OFFSET, packed, len(packed))
    library.restore(*map(ctypes.c_long, (SCRATCH, SCRATCH + STACK_OFFSET, STACK_BYTES)))
