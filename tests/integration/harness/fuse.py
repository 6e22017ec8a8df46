"""File systems that a thread of the test serves over /dev/fuse. The layouts are those of linux/fuse.h, protocol 7.22.

Mount them before cluster(n), whose hosts get a copy of the mounts.
"""
import contextlib
import ctypes
import errno
import os
import stat
import struct
import threading
import time

import pytest

from .procfs import stat_fields

LOOKUP, GETATTR, SETATTR, UNLINK, OPEN, READ, WRITE = 1, 3, 4, 10, 14, 15, 16
RELEASE, FSYNC, FLUSH, INIT, OPENDIR, READDIR, RELEASEDIR, FSYNCDIR, CREATE = 18, 20, 25, 26, 27, 28, 29, 30, 35
WITHOUT_ANSWER = (2, 36, 42)  # FORGET, INTERRUPT, BATCH_FORGET
ROOT, DIRECT_IO, ATOMIC_O_TRUNC, MNT_DETACH, PF_EXITING = 1, 1, 8, 2, 4


class Mount:
    """One flat folder of files in memory. `files` maps names to their bytes."""

    def __init__(self, path):
        if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
            pytest.skip("mounting needs root and /dev/fuse")
        self.path, self.files, self._names = path, {}, ["", ""]
        self._times = {}
        path.mkdir()
        self._device = os.open("/dev/fuse", os.O_RDWR)
        options = b"fd=%d,rootmode=40000,user_id=0,group_id=0" % self._device
        if ctypes.CDLL(None).mount(b"test", bytes(path), b"fuse", 0, options):
            pytest.skip("FUSE cannot be mounted here")
        threading.Thread(target=self._serve, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        ctypes.CDLL(None).umount2(bytes(self.path), MNT_DETACH)

    def _serve(self):
        while True:
            try:
                request = os.read(self._device, 1 << 20)
            except OSError as error:
                if error.errno == errno.ENODEV:
                    os.close(self._device)
                    return
                continue
            _, operation, number, node, caller = struct.unpack_from("IIQQ8xI", request)
            if operation not in WITHOUT_ANSWER and not self.holds(operation, number, caller):
                self.reply(number, self.answer(operation, node, request[40:]))

    def holds(self, _operation, _number, _caller):
        return False

    def reply(self, number, answer):
        """`answer`: bytes, or an errno."""
        body, error = (b"", answer) if isinstance(answer, int) else (answer, 0)
        with contextlib.suppress(FileNotFoundError):  # the caller has been killed
            os.write(self._device, struct.pack("IiQ", 16 + len(body), -error, number) + body)

    def _attributes(self, node):
        mode, size = (stat.S_IFDIR | 0o755, 0) if node == ROOT else (
            stat.S_IFREG | 0o644, len(self.files.get(self._names[node], b"")))
        return struct.pack("QQ16xQ20xII20x", node, size, self._times.get(self._names[node], 0), mode, 1)

    def _entry(self, name):
        if name not in self._names:
            self._names.append(name)
        node = self._names.index(name)
        return struct.pack("Q32x", node) + self._attributes(node)

    def _listing(self, first, room):
        listing = b""
        for index, name in list(enumerate(sorted(self.files)))[first:]:
            entry = struct.pack("QQII", 2, index + 1, len(name), 8) + name.encode() + bytes(-len(name) % 8)
            if len(listing + entry) > room:
                break
            listing += entry
        return listing

    def answer(self, operation, node, body):
        name = body[16 if operation == CREATE else 0:].split(b"\0")[0].decode(errors="replace")
        if operation == INIT:
            return struct.pack("IIIIHHI", 7, 22, 0, ATOMIC_O_TRUNC, 0, 0, 1 << 17)
        if operation in (LOOKUP, UNLINK) and name not in self.files:
            return errno.ENOENT
        if operation == LOOKUP:
            return self._entry(name)
        if operation == UNLINK:
            del self.files[name]
        if operation == GETATTR:
            return bytes(16) + self._attributes(node)
        if operation == CREATE:
            self.files[name] = bytearray()
            return self._entry(name) + struct.pack("QI4x", 0, DIRECT_IO)
        if operation in (OPEN, OPENDIR):
            return struct.pack("QI4x", 0, DIRECT_IO if operation == OPEN else 0)
        if operation in (READ, READDIR):
            offset, size = struct.unpack_from("8xQI", body)
            return self._listing(offset, size) if operation == READDIR else bytes(
                self.files.get(self._names[node], b"")[offset:offset + size])
        return b"" if operation in (UNLINK, RELEASE, RELEASEDIR, FSYNC, FLUSH) else errno.ENOSYS


class SlowDevice(Mount):
    """Whoever has `device` open cannot finish dying until release(), as if it were freeing a GPU and pinned memory."""

    def __init__(self, path):
        self._lock, self._released, self.closing = threading.Lock(), False, []
        super().__init__(path)
        self.files["gpu"] = b""
        self.device = path / "gpu"

    def holds(self, operation, number, caller):
        with self._lock:
            if is_held := operation == FLUSH and not self._released and int(stat_fields(caller)[6]) & PF_EXITING:
                self.closing.append(number)
            return is_held

    def release(self):
        with self._lock:
            self._released = True
            while self.closing:
                self.reply(self.closing.pop(), b"")

    def __exit__(self, *_):
        self.release()
        super().__exit__()


class ObjectMount(Mount):
    """As Mountpoint for S3 with --allow-delete and --allow-overwrite: a file is written once and in order, until its
    first sync or close, and there is no rename. No time can be set.

    `faults` maps an operation and the end of a name to an errno. `listers` has the process of each listing."""

    def __init__(self, path):
        self._unfinished, self.faults, self.listers = set(), {}, []
        self._caller = 0
        super().__init__(path)

    def holds(self, _operation, _number, caller):
        self._caller = caller
        return False

    def answer(self, operation, node, body):
        name = self._names[node]
        if operation in (CREATE, UNLINK):
            name = body[16 if operation == CREATE else 0:].split(b"\0")[0].decode()
        for (faulty, ending), error in self.faults.items():
            if operation == faulty and name.endswith(ending):
                return error
        if operation == SETATTR or (operation == UNLINK and name in self._unfinished):
            return errno.EPERM
        if operation == READDIR and struct.unpack_from("8xQ", body) == (0,):
            self.listers.append(self._caller)
        elif operation == CREATE:
            self._unfinished.add(name)
        elif operation == OPEN and (flags := struct.unpack_from("I", body)[0]) & os.O_ACCMODE != os.O_RDONLY:
            if not flags & os.O_TRUNC:
                return errno.EPERM
            self.files[name] = bytearray()
            self._unfinished.add(name)
        elif operation in (FSYNC, FLUSH):
            self._unfinished.discard(name)
        elif operation == WRITE:
            offset, size = struct.unpack_from("8xQI", body)
            if name not in self._unfinished or offset != len(self.files[name]):
                return errno.EINVAL
            self.files[name] += body[40:40 + size]
            self._times[name] = int(time.time())
            return struct.pack("I4x", size)
        return super().answer(operation, node, body)
