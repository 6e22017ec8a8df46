"""What run_elastic does to torch.distributed when a round is broken. Imports nothing of it: a program without PyTorch
has no use for it.

PyTorch cannot abort an operation of its Gloo backend (in 2.13 abort() does nothing there) nor a wait for a key of
TCPStore. Both fail at once when their connections end, so these are shut down. Gloo's have no name to find them by:
they are taken to be those that are younger than the round and that some epoll set watches, as Gloo's thread does.
"""
from __future__ import annotations

import contextlib
import os
import re
import socket
import sys
import threading
import traceback
from collections.abc import Iterator
from typing import Any

_leaving = threading.RLock()


def _descriptors(kind):
    """{descriptor: name with its inode} of this process's open files of that kind."""
    found = {}
    for number in os.listdir("/proc/self/fd"):
        try:
            name = os.readlink(f"/proc/self/fd/{number}")
        except OSError:  # closed meanwhile
            continue
        if name.startswith(kind):
            found[int(number)] = name
    return found


def _watched():
    """The descriptors in all epoll sets of this process."""
    found = set()
    for number in _descriptors("anon_inode:[eventpoll]"):
        try:
            with open(f"/proc/self/fdinfo/{number}") as info:
                found.update(map(int, re.findall(r"^tfd:\s*(\d+)", info.read(), re.MULTILINE)))
        except OSError:
            pass
    return found


def _distributed():
    """torch.distributed, if this program has imported it and has a process group."""
    module = sys.modules.get("torch.distributed")
    return module if module and module.is_available() and module.is_initialized() else None


class Connections:
    """Those that a round makes: to be made before the training function is entered."""

    def __init__(self, store_port):
        self.left = threading.Event()  # nobody is in the training function
        self.left.set()
        self._store_port = store_port
        self._older = set(_descriptors("socket:").values())

    def sever_until_left(self):
        """For another thread than the training function's, which may be about to make further connections."""
        self.sever()
        while not self.left.wait(0.05):
            self.sever()

    def sever(self):
        """Every blocked operation of torch.distributed fails, in whatever thread."""
        watched = _watched()
        for number, name in _descriptors("socket:").items():
            if name not in self._older:
                self._shut_down(number, number in watched)
        if (distributed := _distributed()) and distributed.get_backend() != "gloo":
            leave()

    def _shut_down(self, number, watched):
        try:
            one = socket.socket(fileno=number)
        except OSError:
            return
        try:
            if one.family in (socket.AF_INET, socket.AF_INET6):
                peer_port = one.getpeername()[1]
                if watched or peer_port == self._store_port:
                    one.shutdown(socket.SHUT_RDWR)
        except OSError:  # it listens, or is not connected any more
            pass
        finally:
            one.detach()  # it belongs to somebody else


def forget_rank_prefix() -> None:
    """Each init_process_group() wraps sys.excepthook to put its rank before a traceback's lines."""
    hook = sys.excepthook
    if getattr(hook, "__name__", "") == "_distributed_excepthook" and not _distributed():
        cells = dict(zip(hook.__code__.co_freevars, hook.__closure__ or ()))  # noqa: B905 (strict needs Python 3.10)
        if "old_hook" in cells:
            sys.excepthook = cells["old_hook"].cell_contents


def _is_destroying_elsewhere() -> bool:
    return any(frame.f_code.co_name == "destroy_process_group"
               for thread, innermost in sys._current_frames().items() if thread != threading.get_ident()
               for frame, _ in traceback.walk_stack(innermost))


@contextlib.contextmanager
def _holding_back_shutdowns(c10d: Any) -> Iterator[None]:
    """An abort releases the program, which may then call destroy_process_group(). Both free the same communicator."""
    owner, name = (c10d, "_shutdown_backend") if hasattr(c10d, "_shutdown_backend") else (c10d.ProcessGroup, "shutdown")
    shut_down = vars(owner).get(name)

    def after_the_abort(group: Any) -> None:
        with _leaving:
            if shut_down:
                shut_down(group)

    if shut_down:
        setattr(owner, name, after_the_abort)
    try:
        yield
    finally:
        if shut_down:
            setattr(owner, name, shut_down)


def _select_a_device_in_use() -> None:
    """A new thread has device 0 selected, and PyTorch's abort would make a context there in every survivor."""
    torch = sys.modules["torch"]
    with contextlib.suppress(AttributeError, RuntimeError):  # an older release, or a failed device
        if torch.cuda.is_initialized() and not torch._C._cuda_hasPrimaryContext(torch.cuda.current_device()):
            for device in filter(torch._C._cuda_hasPrimaryContext, range(torch.cuda.device_count())):
                torch.cuda.set_device(device)


def leave():
    """Ends all process groups, so that init_process_group() can be called again."""
    with _leaving:
        if distributed := _distributed():
            # It does not wait for the peers of NCCL groups; PyTorch before 2.6 has only the other one.
            end = getattr(distributed.distributed_c10d, "_abort_process_group", distributed.destroy_process_group)
            with _holding_back_shutdowns(distributed.distributed_c10d):
                if _is_destroying_elsewhere():
                    return
                _select_a_device_in_use()
                try:
                    end()
                except RuntimeError:
                    # The abort queues the collectives that another thread calls meanwhile, and then fails to run them.
                    end()
        elif c10d := sys.modules.get("torch.distributed.distributed_c10d"):
            # An init_process_group() that was broken off has counted its group, whose number is in the names of its
            # keys: fresh processes would look for others.
            c10d._group_count = 0
