"""Turns a fork of the preloader into what os::spawn() and a fresh interpreter would have made."""
from __future__ import annotations

import ctypes
import io
import os
import signal
import socket
import sys
import time
from typing import Any

from . import PADDING, Refusal, Settings, read, variables
from .watch import Watch

PR_SET_PDEATHSIG = 1
PR_SET_NAME = 15
MPOL_BIND = 2
LONGEST_MESSAGE = 1 << 20
libc = ctypes.CDLL(None)


def receive(channel: socket.socket) -> tuple[bytes, int | None]:
    """A message, and the descriptor that came with it."""
    message, passed, flags, _ = channel.recvmsg(LONGEST_MESSAGE, socket.CMSG_LEN(4))
    if not message or flags & (socket.MSG_TRUNC | socket.MSG_CTRUNC):
        raise Refusal("a message of the agent is incomplete")
    return message, int.from_bytes(passed[0][2], sys.byteorder) if passed else None


def overwrite(start: int, end: int, content: bytes) -> None:
    if start <= 0 or len(content) > end - start:
        raise Refusal("/proc cannot show the worker's arguments and variables")
    ctypes.memmove(start, content.ljust(end - start, b"\0"), end - start)


def place(cpus: list[int], memory: list[int], cgroup: int | None) -> None:
    if cgroup is not None:
        with open(os.open("cgroup.procs", os.O_WRONLY, dir_fd=cgroup), "w") as members:
            members.write("0")
        os.close(cgroup)
    if cpus:
        os.sched_setaffinity(0, cpus)
    if memory:
        set_mempolicy, mode, *nodes = memory
        mask = (ctypes.c_uint64 * (max(nodes) // 64 + 1))()
        for node in nodes:
            mask[node // 64] |= 1 << node % 64
        if libc.syscall(set_mempolicy, mode, mask, ctypes.c_ulong(64 * len(mask) + 1)) and mode == MPOL_BIND:
            raise Refusal("the worker's memory cannot be bound")


def replace_stream(number: int, source: int) -> None:
    """The object stays, as log handlers hold it. What it knew of the former file goes."""
    os.dup2(source, number)
    os.close(source)
    stream: Any = (sys.__stdin__, sys.__stdout__, sys.__stderr__)[number]
    raw = io.FileIO(number, "wb" if number else "rb", closefd=False)
    raw.name = stream.name
    stream.__init__(raw if number else io.BufferedReader(raw), stream.encoding, stream.errors, "\n",
                    stream.line_buffering, stream.write_through)


def renew_identity(watch: Watch) -> None:
    """What each interpreter draws for itself. Python reseeds the functions of `random` on its own."""
    for generator in watch.unseeded:
        generator.seed()
    if numpy := sys.modules.get("numpy.random.mtrand"):
        was_seeded = numpy._rand._bit_generator._seed_seq is None
        if not was_seeded:
            numpy.seed()
    # PyTorch draws 64 bits. A seed of 32 bits is one that an import has chosen.
    if (torch := getattr(sys.modules.get("torch"), "default_generator", None)) and torch.initial_seed() >> 32:
        torch.seed()
    if multiprocessing := sys.modules.get("multiprocessing.process"):
        multiprocessing.current_process().authkey = os.urandom(32)
    if threading := sys.modules.get("threading"):
        threading.main_thread()._native_id = threading.get_native_id()


class Origin:
    """The process as it was executed, before any import."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.agent = os.getppid()
        self.name = read("/proc/self/comm").rstrip(b"\n")
        self.environment = variables(read("/proc/self/environ"))
        fields = read("/proc/self/stat").rpartition(b")")[2].split()
        self.argument_area = int(fields[45]), int(fields[46])
        self.environment_area = int(fields[47]), int(fields[48])

    def show(self, name: bytes, arguments: bytes) -> None:
        libc.prctl(PR_SET_NAME, name)
        overwrite(*self.argument_area, arguments + b"\0")

    def take_arguments(self, block: bytes) -> None:
        self.show(self.name, block)
        words = [os.fsdecode(word) for word in block.split(b"\0")]
        sys.argv[1:] = words[len(words) - len(sys.argv[1:]):]
        if hasattr(sys, "orig_argv"):
            sys.orig_argv[:] = words

    def take_environment(self, block: bytes) -> None:
        """Common variables keep their addresses, and the values that imports gave them."""
        wanted = variables(block)
        replaced = {*self.settings.varying, "PYTHONPATH", PADDING}
        common = {name: value for name, value in self.environment.items() if name not in replaced}
        for name in {*wanted, *common} - replaced:
            if wanted.get(name) != common.get(name):
                raise Refusal(f"{name} is not what the imports saw")
        for name in self.settings.varying:
            del os.environ[name]
            if name in wanted:
                os.environ[name] = wanted[name]
        shown = "".join(f"{name}={value}\0" for name, value in {**common, **wanted}.items())
        overwrite(*self.environment_area, os.fsencode(shown))

    def become_worker(self, channel: socket.socket, parent: int, watch: Watch) -> None:
        """Returns when the agent has taken this process as its worker. `parent` is about to exit."""
        arguments, environment, cpus, memory = (receive(channel)[0] for _ in range(4))
        cgroup, *streams = (receive(channel)[1] for _ in range(4))
        os.setsid()
        place([*map(int, cpus.split())], [*map(int, memory.split())], cgroup)
        for number, source in enumerate(streams):
            replace_stream(number, os.open(os.devnull, os.O_RDONLY) if source is None else source)
            if number in watch.taken_for_files and os.isatty(number):
                raise Refusal("an import has asked for a terminal, and only the worker has one")
        renew_identity(watch)
        for folder in [folder for folder, finder in sys.path_importer_cache.items() if finder is None]:
            del sys.path_importer_cache[folder]  # it may exist by now
        self.take_arguments(arguments)
        self.take_environment(environment)
        while os.getppid() == parent:
            time.sleep(0.003)
        if libc.prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL)) or os.getppid() != self.agent:
            raise Refusal("the agent did not become the worker's parent")
        channel.send(b"%d" % os.getpid())
        receive(channel)
