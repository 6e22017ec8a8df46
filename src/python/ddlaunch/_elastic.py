"""run_elastic: the training function is entered again, in the same process, when a peer has died."""
from __future__ import annotations

import contextlib
import ctypes
import functools
import gc
import itertools
import os
import sys
import traceback

from . import _torch
from ._library import OK, Abort, Error, Train, library, message_buffer, text_of
from ._torch_results import results
from ._uncaught import first_member
from ._world import World


class Round:
    """One entry of the training function. After that has left, the calls raise Error."""

    _present: Round | None = None  # the round whose function is running

    def __init__(self, handle):
        self._handle = handle
        self._store = None
        self._callbacks = []  # ctypes frees a callback that nobody holds
        self._until_left = contextlib.ExitStack()  # closes what the package has opened for this round
        self.world = World.of(library.ddl_round_world(handle).contents)

    def store(self, timeout=None):
        """A connection to the job's store, made at the first call; its calls fail as soon as the round is broken."""
        if self._store is None:
            self._store = self.world.connect_store(timeout)
        return self._store

    @property
    def broken(self):
        handle = self._live()
        results.report()
        return library.ddl_round_broken(handle) != 0

    def check(self):
        """Raises Error if the round is broken, or if PyTorch has aborted an NCCL group.

        An aborted NCCL collective returns garbage without an error. So in each step synchronise, call this in the
        thread of run_elastic, and only then update the state. A process that does not is restarted when its round
        breaks. Gloo's aborted collectives raise, so they need no such order.

        A program that does call it is restarted too in these cases:

        - Some steps have no check.
        - An optimizer's step or a save comes between a collective and its check.
        - The model has buffers, which DDP overwrites in each step unless it gets broadcast_buffers=False.
        - The round breaks in the first step of a DDP wrapper, or in the first two steps of the process. Little is lost
          then.

        The job then resumes from its last snapshot or checkpoint. An update that is written by hand cannot be seen, so
        a loop that checks only at its top would offer garbage through state_source.

        When a round breaks, all ranks of a node hear of it before any aborts. That order does not hold between nodes,
        nor for a rank that aborts on its own timeout or error. There a check can pass although a peer's aborted kernel
        has sent garbage.

        Once the round is broken, save() and save_shard() raise, so that no garbage is stored. A process that can stay
        may call them again after check() has raised.
        """
        handle = self._live()
        results.report()
        if library.ddl_round_check(handle) != OK:
            raise Error(library.ddl_last_error().decode(errors="replace"))

    def on_broken(self, abort):
        """`abort()` is called once, in another thread, when the round is broken: it must make what blocks the training
        function fail. torch.distributed needs none."""
        callback = Abort(lambda _: abort())
        self._callbacks.append(callback)
        if library.ddl_round_on_broken(self._live(), callback, None) != OK:
            raise MemoryError

    def checkpoint_written(self):
        """A good moment to take in nodes that wait (--scale-up=at-checkpoint)."""
        library.ddl_round_checkpoint_written(self._live())

    def _live(self):
        if self._handle is None:
            raise Error("this round is over")
        return self._handle


def copy_environment():
    """Into os.environ, which does not see what C code has changed since Python started."""
    entries = ctypes.POINTER(ctypes.c_char_p).in_dll(ctypes.CDLL(None), "environ")
    for entry in iter(functools.partial(next, map(entries.__getitem__, itertools.count())), None):
        name, _, value = os.fsdecode(entry).partition("=")
        if os.environ.get(name) != value:
            os.environ[name] = value


def chain_of(error: BaseException | None) -> list[BaseException]:
    """The exception and those that led to it, earliest first. A group stands for its first member."""
    chain: list[BaseException] = []
    while error is not None and not any(first_member(error) is known for known in chain):
        chain.insert(0, first_member(error))
        error = chain[0].__cause__ or chain[0].__context__
    return chain


def note_failure(handle: int, error: BaseException) -> int:
    """What the C library is to get from a function that has left by `error`."""
    chain = chain_of(error)
    # Connections and collectives fail with these types; a NameError is this process's own.
    own = not any(isinstance(one, (RuntimeError, OSError)) for one in chain)
    if own and not isinstance(error, Exception):
        return 0  # sys.exit() need not be a failure
    text = "".join(line for one in chain for line in traceback.format_exception_only(type(one), one))
    return int(library.ddl_round_failed(handle, text.encode(errors="replace"), own))


def flush_output() -> None:
    """A process whose state is in doubt is killed."""
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(AttributeError, OSError, ValueError):  # replaced or closed
            stream.flush()


class _Run:
    """What the C library calls in each round, and the exception by which the function has left the last one."""

    def __init__(self, function):
        self.function, self.error, self.entered = function, None, False
        self.round = None

    def enter(self, handle, _context):
        """1: it has failed, perhaps by a peer's death. 0: the end, unless the round is broken."""
        if self.error is not None and not isinstance(self.error, Exception):
            return 0  # sys.exit() and Ctrl-C are meant, broken round or not
        self.error = KeyboardInterrupt()  # what remains if Ctrl-C comes between the lines here
        try:
            self.round = None
            if self.entered:
                gc.collect()  # the model and the groups of the broken round hold each other
            gc.freeze()  # so that the next time only what this round has made is looked through
            self.entered = True
            self._enter(handle)
            self.error = None
        except BaseException as error:
            self.error = error
        return 0 if self.error is None else note_failure(handle, self.error)

    def _enter(self, handle):
        copy_environment()
        _torch.forget_rank_prefix()
        entered = self.round = Round(handle)  # its callbacks live until the library has left the round
        connections = _torch.Connections(entered.world.master_port)
        entered.on_broken(connections.sever_until_left)
        entered.on_broken(results.before_abort)  # the last one is called first
        results.begin_round()
        Round._present = entered
        connections.left.clear()
        left_well, process = False, os.getpid()
        try:
            if not library.ddl_foreign_nccl_round_broken():  # already: another peer has died since the last one
                self.function(entered)
                left_well = not library.ddl_foreign_nccl_round_broken()
        finally:
            connections.left.set()
            if not left_well and os.getpid() == process:  # a child of fork() shares its parent's sockets
                results.before_abort()
                connections.sever()
                _torch.leave()
                flush_output()
            Round._present = None
            entered._until_left.close()
            results.end_round()
            entered._handle = None


def run_elastic(function):
    """Calls function(round), and again in the same process when a peer has died, until it returns.

    Under ddlaunch a process that loses a peer keeps its memory: what blocks the function fails, it leaves by an
    exception, torch.distributed's groups are ended, os.environ gets the new place, and the function is called again.
    Make a Training inside the function to restore the state, or broadcast it from round.world.state_source. Update
    state only after a collective has succeeded, so that each survivor holds a complete step. Under another launcher, or
    without one, the function is called once.

    With a Training, survivors go back to the snapshot too, so nothing needs a broadcast. Call no collective before
    run_elastic, because a replacement process would find its peers past that point. FSDP, DeepSpeed and Megatron hold
    on to their process groups, so they need normal restarts.

    Call it in the main thread, one at a time. It starts one thread until it returns, and keeps what exists before the
    function is called out of Python's garbage collection (gc.freeze) until then.

    An exception is passed on unless the round is broken; SystemExit and KeyboardInterrupt always are. A RuntimeError or
    OSError may mean a dead peer, so it first waits up to 10 s for that news. If you wrap such an error, keep its text.

    A survivor is restarted with a warning if it dies meanwhile, if it does not leave the function in time, or if its
    CUDA context has failed, as after an illegal address, an ECC error or the loss of a peer's memory over NVLink. That
    uses up no further restart. It has this long to leave:

    - After a failure: 2 s, or up to 30 s while it writes or if it handles SIGTERM. --restart-grace replaces that time,
      and it is then at least 1 s.
    - When its node has lost the coordinator: 0.15 s, because the others may continue without it. If a new coordinator
      is elected within that time, the normal time applies, within the node's lease.

    Leaving the function ends what belongs to the round:

    - Sections and heartbeat limits that were set in the round are cleared, and no on_broken callback is started any
      more.
    - After a failure, connections to the round's store are lost, also their clones. To abort Gloo, every TCP connection
      is shut down that was opened inside the function and that epoll watches.
    - The environment is replaced before the next round. Other threads may read it meanwhile, but must not change it.
    """
    run, reason = _Run(function), message_buffer()
    status = library.ddl_run_elastic(Train(run.enter), None, reason, len(reason))
    if run.entered:
        gc.unfreeze()
    if run.error is not None:
        raise run.error
    if status != OK:
        raise Error(text_of(reason))
