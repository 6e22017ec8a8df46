"""Runs pytest for one CTest test, with the cases that tiers.py selects.

Exits with 77 (CTest: skipped) when all selected cases were skipped. A file that collects nothing fails.
"""
import contextlib
import ctypes
import os
import signal
import sys

try:
    import pytest
except ImportError:
    print("skipped: pytest is missing for this Python (package python3-pytest)")
    sys.exit(77)

from tiers import Selection

CLONE_NEWNS = 0x20000
MS_BIND, MS_REC, MS_SLAVE = 0x1000, 0x4000, 0x80000
libc = ctypes.CDLL(None, use_errno=True)


class Outcomes:
    def __init__(self):
        self.passed = 0
        self.skips = 0

    def pytest_runtest_logreport(self, report):
        if report.skipped and not hasattr(report, "wasxfail"):
            self.skips += 1
        elif report.when == "call" and report.passed:
            self.passed += 1


def leave_session():
    """Linux shares the cores out by session (sched(7), autogroup). In CTest's, this process and the servers it starts
    would split one share with all compilers, while each worker under test has a share of its own."""
    with contextlib.suppress(PermissionError):  # started by a shell
        os.setsid()
        pr_set_pdeathsig = 1
        libc.prctl(pr_set_pdeathsig, signal.SIGINT)  # Ctrl-C now reaches only CTest


def mount(source, target, kind="", flags=0):
    if libc.mount(source.encode(), target.encode(), kind.encode(), ctypes.c_ulong(flags), None) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), target)


def mount_own_shm():
    """Mounts a private /dev/shm, because killed agents and NCCL ranks leave files. It vanishes with its last process.

    Without root, the tests use the host's /dev/shm, and the fixture `track` lets each agent's guard clean up."""
    try:
        if libc.unshare(CLONE_NEWNS) != 0:
            return
        mount("none", "/", flags=MS_REC | MS_SLAVE)  # or the mounts below would appear outside, too
    except OSError:
        return
    # Tests that run side by side share the machine's ports, so their launchers must share the locks on them.
    locks = f"/dev/shm/ddlaunch-ports-{os.getuid()}"
    os.makedirs(locks, 0o700, exist_ok=True)
    shared_locks = os.open(locks, os.O_DIRECTORY | os.O_NOFOLLOW)
    mount("tmpfs", "/dev/shm", "tmpfs")
    os.mkdir(locks)
    mount(f"/proc/self/fd/{shared_locks}", locks, flags=MS_BIND)
    os.close(shared_locks)


def keep_bytecode_in_build():
    """Lets all test files share the compiled harness. Not under sudo, where root would own the files."""
    build = os.path.dirname(os.environ.get("DDLAUNCH_BIN", ""))
    if build and "SUDO_UID" not in os.environ:
        sys.pycache_prefix = os.path.join(os.path.abspath(build), "tests/bytecode")
        sys.dont_write_bytecode = False


def main():
    keep_bytecode_in_build()
    os.environ["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = "1"  # The machine's plug-ins would only slow each start.
    leave_session()
    mount_own_shm()
    outcomes, selection = Outcomes(), Selection()
    code = int(pytest.main(["-q", "-rs", "-p", "no:cacheprovider", *sys.argv[1:]], plugins=[outcomes, selection]))
    if code == pytest.ExitCode.NO_TESTS_COLLECTED and selection.collected:
        return 0  # all of them belong to another tier, phase or build
    if code == 0 and outcomes.skips and not outcomes.passed:
        return 77
    return code


if __name__ == "__main__":
    sys.exit(main())
