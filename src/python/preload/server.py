"""The preloader's main loop. It runs the imports, and then forks workers for the agent (see preloader.cpp).

On the control socket, the agent sends:

    "update"      the record of imports has grown
    "round"       a round begins, so the server checks that its imports are still valid
    "fork"        the agent wants a worker, and passes a socket for that worker

The server's messages consist of a word, a newline and a text. At its start it sends "importing" if there is something
to import, and then "ready". After "update" or "round" it sends both only if there is more to import:

    "importing"   the text has the seconds that a round should wait; it is sent again when they change
    "ready"       the text says what is loaded

Before it exits, the server sends one of these words, with the reason as the text:

    "nothing"     preloading is impossible or gains nothing
    "early"       there is nothing to gain yet, but an observed worker may just be slow
    "stale"       something has changed, so the workers must be observed again
    "again N"     a new preloader can succeed without the module at fault; N is given only for a list from --preload,
                  and says how many of its modules were imported successfully

On a worker's socket, the agent sends the worker's arguments, environment, CPUs and memory policy, whether it is the
"leader" or a "member" of its session, its cgroup and its three standard streams. The fork answers with its pid, or with
the reason why it cannot be that worker. The agent then sends the local rank, which lets the worker run.
"""
from __future__ import annotations

import gc
import os
import sys
import time
from _thread import allocate_lock, start_new_thread

from . import (
    PADDING,
    TYPE_CHECKING,
    WORTHWHILE_SECONDS,
    Refusal,
    Settings,
    digest_of,
    hazards,
    inputs,
    leave,
    namespace,
    packages,
    read,
    reason,
    record,
    version_of,
)
from .lead import Lead
from .library import Library
from .observer import Observer
from .replay import Replay
from .worker import Channel, Origin

if TYPE_CHECKING:
    from typing import Any, NoReturn

FORK, ROUND = b"fork", b"round"
# At most this many workers are forked in one batch. None answers until the batch is complete, and the agent does not
# wait long for an answer.
FORKS_AT_ONCE = 16
PRELOADING = "ddlaunch_is_preloading"  # This attribute of `sys` tells ddlaunch/_seed.py that it is not in a worker.
SLOW_STAT_SECONDS = 0.0001
STAT_THREADS = 32


class Stale(Refusal):
    pass


def versions_of(files: list[str]) -> dict[str, Any]:
    """Returns the inode, size and modification time of each file.

    If stat() proves slow, as on a file server, it uses many threads. On a local disk, threads would only add
    contention.
    """
    versions: dict[str, Any] = {}
    waiting = iter(files)

    def work(done: Any) -> None:
        versions.update([(file, version_of(file)) for file in waiting])
        done.release()

    began = time.monotonic()
    for count, file in enumerate(waiting, 1):
        versions[file] = version_of(file)
        if count >= 20 and time.monotonic() - began > count * SLOW_STAT_SECONDS:
            locks = [allocate_lock() for _ in range(STAT_THREADS)]
            before = hazards.threads()
            for lock in locks:
                lock.acquire()
                start_new_thread(work, (lock,))
            for lock in locks:
                lock.acquire()
            while hazards.threads() - before:
                time.sleep(0.001)
    return versions


def keep_temporary_directories(weakref: Any) -> list[str]:
    """Keeps the imports' TemporaryDirectory objects from being removed at exit, and returns their existing paths.

    All forks share these directories, so the first worker to exit would otherwise remove them for the others.
    """
    kept = []
    for finalizer, info in list(vars(weakref.finalize)["_registry"].items()):
        if type(directory := info.weakref()).__name__ == "TemporaryDirectory":
            finalizer.atexit = False
            kept.append(directory.name)
    return [name for name in kept if os.path.isdir(name)]


def unfreeze_for_exit() -> None:
    """An exit handler that makes the frozen, preloaded objects visible to the garbage collector again.

    Python's last collections must see all objects, so that the program's files get closed. Its earlier collection,
    before the modules are removed, need not. So that one is run here while the objects are still frozen, and disabling
    the collector makes Python skip its own. That shortens each restart.
    """
    if namespace(sys.modules.get("ddlaunch._uncaught")).get("shortens_exit"):
        return
    if gc.isenabled():
        gc.collect()
    gc.disable()
    gc.unfreeze()


def program_folder(settings: Settings) -> str:
    """Returns the folder that Python puts first in sys.path for this program."""
    return os.getcwd() if settings.is_module else os.path.dirname(os.path.realpath(settings.target))


class Server:
    def __init__(self, settings: Settings, control: int, most: str) -> None:
        """`most` limits how many modules of a list from --preload are imported. If it is empty, all are.

        The agent sets it after an earlier preloader has had to refuse the next module of the list.
        """
        self.settings, self.descriptor, self.most = settings, control, most
        self.library = Library(settings, self.refuse, self.on_loaded)
        self.lead: Lead | None = None
        # The seconds that the last "importing" message of the current update has told the agent, or None before it.
        self.told_wait: int | None = None
        self.origin = Origin(self.library)
        self.folder = program_folder(settings)
        self.done: list[str] = []  # The modules of the list from --preload that have been imported so far.
        self.record = record.Record([])
        self.record_size = -1
        self.versions: dict[str, Any] = {}
        self.temporary_directories: list[str] = []
        self.output: dict[int, bytes] = {}
        self.summary = ""

    def refuse(self, why: str) -> NoReturn:
        """Tells the agent why a listed module cannot be preloaded, and exits.

        An import cannot be undone, but the agent can start a new preloader that stops before that module.
        """
        if not self.library.tools:
            leave(self.descriptor, f"nothing\nthe start of Python {why}")
        word = f"again {len(self.done)}" if self.done else "nothing"
        leave(self.descriptor, f"{word}\nimport {self.settings.listed[len(self.done)]} {why}")

    def begin(self) -> None:
        self.library.load_site()
        self.origin.show(b"ddl-preload", b"ddl-preload")
        self.control = Channel(self.descriptor, self.library.tools["_socket"])
        if self.settings.listed:
            self.load_list()
        self.library.tools["ctypes"].CDLL(None).fflush(None)
        self.output = {stream: read(f"/proc/self/fd/{stream}") for stream in (1, 2)}
        if not self.settings.listed:
            self.update()
        self.control.send(f"ready\n{self.summary}")

    def load_list(self) -> None:
        own = {name.partition(".")[0] for name in os.listdir(self.folder) if name.endswith(".py")}
        if hidden := own & sys.modules.keys() - {"__main__", "sitecustomize", "usercustomize"}:
            raise Refusal(f"the program has its own module {min(hidden)}")
        sys.path.insert(0, self.folder)
        for name in self.settings.listed[:int(self.most) if self.most else None]:
            self.library.load_listed(name)
            if sys.path[0] != self.folder:
                self.refuse("changes the front of sys.path")
            self.done.append(name)
        del sys.path[0]  # Python adds the program's folder itself once sitecustomize has returned.
        self.summary = ", ".join(self.done)
        self.note_versions([])

    def update(self) -> bool:
        """Imports what has been added to the record. Returns whether it has sent "importing" to the agent."""
        size = (version_of(f"{self.settings.folder}/record") or (0, 0))[1]
        if size <= self.record_size:
            return False
        earlier = self.record
        self.record_size, self.record = size, record.Record.read(self.settings.folder)
        if earlier.ranks and self.record.origin != earlier.origin:
            self.check_replacement(earlier)
        if len(self.record.ranks) < self.settings.observers:
            leave(self.descriptor, "early\nsome workers have imported little")
        self.check_program()
        library = self.library
        choice = library.choice = record.Choice(self.record, self.settings.observers, self.settings.is_library)
        self.lead, self.told_wait = Lead(choice, library.modules), None
        for entry, inner in choice.steps():
            if entry.name not in library.modules:
                self.tell_wait(self.lead)
                library.load_entry(entry, inner)
        if library.spoilt_by:
            leave(self.descriptor, "again\n" + " ".join(library.spoilt_by))
        seconds, summary, cause = choice.outcome(library.modules)
        if seconds < WORTHWHILE_SECONDS / 2:
            raise Refusal(cause or "the imports take little time")
        self.summary = summary + (cause and f"; the rest is imported by each worker, mostly because {cause}")
        self.note_versions(list(self.settings.installed))
        if has_told := self.told_wait is not None:
            self.share_record()
        return has_told

    def on_loaded(self, name: str) -> None:
        if self.lead:
            self.lead.on_loaded(name)
            self.tell_wait(self.lead)

    def tell_wait(self, lead: Lead) -> None:
        seconds = 0 if self.library.spoilt_by else lead.longest_wait()
        if seconds != self.told_wait:
            self.told_wait = seconds
            self.control.send(f"importing\n{seconds}")

    def check_replacement(self, earlier: record.Record) -> None:
        """Exits with "again" if the modules loaded under the record `earlier` do not fit the record that replaces it.

        This happens on a spare node, whose record does not just grow: the job sends it a whole new one.
        """
        try:
            self.check_unchanged()
        except Stale as error:
            leave(self.descriptor, f"again\n{error}")
        if not self.record.continues(earlier, self.library.modules):
            leave(self.descriptor, "again\nthe job's imports have changed")

    def share_record(self) -> None:
        modules = self.library.modules.values()
        read_keys = set().union(*(module.reads for module in modules))
        text = record.Record.read(self.settings.folder).packed(lambda name: name in read_keys or any(
            hazards.variable_of_native_code([name], one.package, one.libraries) for one in modules if one.native))
        with open(f"{self.settings.folder}/shared", "w") as file:
            file.write(text)

    def note_versions(self, more: list[str]) -> None:
        files = {*more, *(namespace(module).get("__file__") for module in list(sys.modules.values()))}
        self.versions.update(versions_of([file for file in files - self.versions.keys() if isinstance(file, str)]))
        self.temporary_directories = keep_temporary_directories(self.library.tools["weakref"])
        gc.freeze()

    def check_program(self) -> None:
        """Raises Stale if a file of the program has changed. A missing file is taken to be a round's temporary file."""
        for file, digest in self.record.program.items():
            if digest_of(file) not in (digest, b""):
                raise Stale(f"{file} has changed")

    def check_unchanged(self) -> None:
        self.check_program()
        for key, value in self.library.watch.files.items():
            if inputs.value(key) != value:
                raise Stale(f"{inputs.text(key)} has changed")
        for directory in [os.readlink("/proc/self/cwd"), *self.temporary_directories]:
            # This also detects a removed working directory, to whose name the kernel appends " (deleted)".
            if not os.path.isdir(directory):
                raise Stale(f"the directory {directory} no longer exists")
        for file, version in versions_of(list(self.versions)).items():
            if version != self.versions[file]:
                raise Stale(f"{file} has changed")
        if program_folder(self.settings) != self.folder:
            raise Stale(f"{self.settings.target} is in another folder now")

    def serve(self) -> None:
        """Serves the agent's messages. It returns only in a child process, which it forks when workers are requested.
        """
        while True:
            if not self.control.comes_next(FORK):
                if self.control.receive()[0] == ROUND:
                    self.check_unchanged()
                if not self.settings.listed and self.update():
                    self.control.send(f"ready\n{self.summary}")
            elif child := os.fork():
                if os.waitpid(child, 0)[1]:
                    raise Refusal("a fork of the preloader has failed")
            else:
                return

    def fork_orphans(self) -> int:
        """Forks a batch of workers. It returns only in each worker, with the descriptor of that worker's socket.

        The calling process exits, so that the agent, which is a subreaper, becomes the workers' parent.
        """
        self.replay = None if self.settings.listed else Replay(self.library, self.library.undo())
        self.library.tools["atexit"].register(unfreeze_for_exit)
        for _ in range(FORKS_AT_ONCE):
            if not self.control.comes_next(FORK, wait=False):
                break
            if (descriptor := self.control.receive()[1]) is not None:
                if os.fork() == 0:
                    self.control.socket.close()
                    return descriptor
                os.close(descriptor)
        os._exit(0)

    def hand_over(self, descriptor: int, parent: int) -> None:
        channel = Channel(descriptor, self.library.tools["_socket"])
        try:
            rank = self.origin.become_worker(channel, parent)
        except BaseException as error:
            leave(descriptor, reason(error))
        channel.socket.close()
        for stream, text in self.output.items():
            try:
                with open(stream, "wb", closefd=False) as file:
                    file.write(text)
            except OSError:
                continue
        del vars(sys)[PRELOADING]
        if packages.SEED_MODULE in sys.modules:
            packages.renew(packages.SEED_MODULE, sys.modules[packages.SEED_MODULE])
        if self.replay:
            self.replay.install()
            if rank < self.settings.observers:
                Observer(self.settings, rank, {entry.name for entry in self.record.ranks[rank]})


def main(folder: str, role: str) -> None:
    """Runs the server. It returns only in a forked worker, in which Python then runs the program."""
    _, control, most = role.split(" ")
    try:
        os.set_inheritable(int(control), False)
        del os.environ[PADDING]
        vars(sys)[PRELOADING] = True
        settings = Settings(folder)
        for name in settings.varying:
            if name != inputs.ARGUMENTS:
                # Define the variable, so that an import that copies the whole environment is seen to read it.
                os.environ.setdefault(name, "0")
        settings.note_start()
        server = Server(settings, int(control), most)
        server.begin()
        server.serve()
        parent = os.getpid()
        descriptor = server.fork_orphans()
    except BaseException as error:
        leave(int(control), f"{'stale' if isinstance(error, Stale) else 'nothing'}\n{reason(error)}")
    server.hand_over(descriptor, parent)
