"""Turns a fork of the preloader into a worker, as if the agent had started a new Python with os::spawn()."""
from __future__ import annotations

import _io
import _signal  # type: ignore[import-not-found]
import os
import sys
import time

from . import PADDING, ROLE, TYPE_CHECKING, Refusal, inputs, packages, read, variables

if TYPE_CHECKING:
    from typing import Any

    from .library import Library

PR_SET_PDEATHSIG = 1
PR_SET_NAME = 15
PR_SET_PTRACER = 0x59616D61
MPOL_BIND = 2
LONGEST_MESSAGE = 1 << 20


class Channel:
    """A socket to the agent."""

    def __init__(self, descriptor: int, sockets: Any) -> None:
        self.sockets = sockets
        self.socket = sockets.socket(fileno=descriptor)
        self.socket.setblocking(True)

    def receive(self) -> tuple[bytes, int | None]:
        """Returns the next message, and the file descriptor that was passed with it or None."""
        message, passed, flags, _ = self.socket.recvmsg(LONGEST_MESSAGE, self.sockets.CMSG_LEN(4))
        if not message or flags & (self.sockets.MSG_TRUNC | self.sockets.MSG_CTRUNC):
            raise Refusal("a message of the agent is incomplete")
        return message, int.from_bytes(passed[0][2], sys.byteorder) if passed else None

    def comes_next(self, message: bytes, wait: bool = True) -> bool:
        try:
            flags = self.sockets.MSG_PEEK | (0 if wait else self.sockets.MSG_DONTWAIT)
            return bool(self.socket.recv(len(message), flags) == message)
        except BlockingIOError:
            return False

    def send(self, text: str) -> None:
        self.socket.send(text.encode(errors="replace"))


def replace_stream(number: int, source: int) -> None:
    """Points the standard stream `number` at the descriptor `source`.

    The stream object is initialised again in place rather than replaced, since log handlers hold references to it.
    """
    os.dup2(source, number)
    os.close(source)
    stream: Any = (sys.__stdin__, sys.__stdout__, sys.__stderr__)[number]
    raw = _io.FileIO(number, "wb" if number else "rb", closefd=False)
    raw.name = stream.name
    stream.__init__(raw if number else _io.BufferedReader(raw), stream.encoding, stream.errors, "\n",
                    stream.line_buffering, stream.write_through)


class Origin:
    """Remembers the preloader's name, arguments and environment at its start, and replaces them with a worker's."""

    def __init__(self, library: Library) -> None:
        self.library, self.settings = library, library.settings
        self.agent = os.getppid()
        self.name = read("/proc/self/comm").rstrip(b"\n")
        self.environment = variables(read("/proc/self/environ"))
        fields = read("/proc/self/stat").rpartition(b")")[2].split()
        self.argument_area = int(fields[45]), int(fields[46])
        self.environment_area = int(fields[47]), int(fields[48])

    @property
    def ctypes(self) -> Any:
        return self.library.tools["ctypes"]

    def find_areas(self) -> None:
        """Finds the memory that holds the process's arguments and environment, if /proc does not say, as in gVisor.

        The C library has a pointer to the first argument, and the environment follows the last argument.
        """
        arguments, environment = read("/proc/self/cmdline"), read("/proc/self/environ")
        start = self.ctypes.c_void_p.in_dll(self.ctypes.CDLL(None), "program_invocation_name").value
        if self.ctypes.string_at(start, len(arguments + environment)) == arguments + environment:
            middle = start + len(arguments)
            self.argument_area, self.environment_area = (start, middle), (middle, middle + len(environment))

    def overwrite(self, start: int, end: int, content: bytes) -> None:
        if start <= 0 or len(content) > end - start:
            raise Refusal("/proc cannot show the worker's arguments and variables")
        self.ctypes.memmove(start, content.ljust(end - start, b"\0"), end - start)

    def show(self, name: bytes, arguments: bytes) -> None:
        self.ctypes.CDLL(None).prctl(PR_SET_NAME, name)
        if not self.argument_area[0]:
            self.find_areas()
        self.overwrite(*self.argument_area, arguments + b"\0")

    def place(self, cpus: list[int], memory: list[int], cgroup: int | None) -> None:
        if cgroup is not None:
            with open(os.open("cgroup.procs", os.O_WRONLY, dir_fd=cgroup), "wb") as members:
                members.write(b"0")
            os.close(cgroup)
        if cpus:
            os.sched_setaffinity(0, cpus)
        if memory:
            set_mempolicy, mode, *nodes = memory
            mask = (self.ctypes.c_uint64 * (max(nodes) // 64 + 1))()
            for node in nodes:
                mask[node // 64] |= 1 << node % 64
            size = self.ctypes.c_ulong(64 * len(mask) + 1)
            if self.ctypes.CDLL(None).syscall(set_mempolicy, mode, mask, size) and mode == MPOL_BIND:
                raise Refusal("the worker's memory cannot be bound")

    def take_arguments(self, block: bytes) -> None:
        self.show(self.name, block)
        words = os.fsdecode(block).split("\0")
        sys.argv[:] = ["-m" if self.settings.is_module else self.settings.target,
                       *words[len(words) - len(self.settings.arguments):]]
        if hasattr(sys, "orig_argv"):
            sys.orig_argv[:] = words

    def take_environment(self, block: bytes) -> None:
        """Sets the worker's environment variables, both in os.environ and in /proc/self/environ.

        The variables that all workers share keep their addresses, and any values that imports from --preload gave them.
        """
        wanted = variables(block)
        replaced = {*self.settings.varying, "PYTHONPATH", PADDING, ROLE}
        common = {name: value for name, value in self.environment.items() if name not in replaced}
        for name in {*wanted, *common} - replaced:
            if wanted.get(name) != common.get(name):
                raise Refusal(f"{name} is not what the imports saw")
        for name in self.settings.varying:
            os.environ.pop(name, None)
            if name in wanted:
                os.environ[name] = wanted[name]
        shown = "".join(f"{name}={value}\0" for name, value in {**common, **wanted}.items())
        self.overwrite(*self.environment_area, os.fsencode(shown))

    def become_worker(self, channel: Channel, parent: int) -> int:
        """Sets this process up as the agent instructs, and returns its local rank once the agent has accepted it.

        `parent` is the pid of the process that has forked this one. It is about to exit, so that the agent adopts this
        one.
        """
        arguments, environment, cpus, memory, role = (channel.receive()[0] for _ in range(5))
        cgroup, *streams = (channel.receive()[1] for _ in range(4))
        os.setsid()
        if role == b"member":
            parent = os.getpid()
            if os.fork():
                os._exit(0)
        self.place([*map(int, cpus.split())], [*map(int, memory.split())], cgroup)
        for number, source in enumerate(streams):
            replace_stream(number, os.open(os.devnull, os.O_RDONLY) if source is None else source)
        for key, answer in self.library.watch.terminals.items():
            if inputs.value(key) != answer:
                raise Refusal(f"an import has asked {inputs.text(key)}, and the answer differs in the worker")
        # After a fork, Python reseeds only the global generator of `random`, so reseed the other unseeded ones.
        for generator in self.library.watch.unseeded:
            generator.seed()
        # Renew the modules that are visible now. replay.py renews the others when the program imports them.
        for name in packages.RENEWALS.keys() & sys.modules.keys() - {packages.SEED_MODULE}:
            packages.renew(name, sys.modules[name])
        for folder in [folder for folder, finder in sys.path_importer_cache.items() if finder is None]:
            del sys.path_importer_cache[folder]  # Forget that this folder was missing, since it may exist by now.
        self.take_arguments(arguments)
        self.take_environment(environment)
        self.settings.note_start()
        while os.getppid() == parent:
            time.sleep(0.003)
        kill = self.ctypes.c_ulong(_signal.SIGKILL)
        if self.ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, kill) or os.getppid() != self.agent:
            raise Refusal("the agent did not become the worker's parent")
        # Allow the agent to trace this process. The call fails harmlessly on a kernel without the Yama security module.
        self.ctypes.CDLL(None).prctl(PR_SET_PTRACER, self.ctypes.c_ulong(self.agent))
        channel.send(str(os.getpid()))
        return int(channel.receive()[0])
