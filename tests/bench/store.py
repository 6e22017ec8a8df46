"""The store's throughput beside PyTorch's server and beside a loop that does nothing but answer."""
import contextlib
import ctypes
import os
import random
import resource
import struct
import subprocess
import sys
from operator import truediv
from pathlib import Path

import guards
from measuring import QUICK, built, clean_environment, finish, launcher, median

# isort: split
from harness import procfs

RUNS, MILLISECONDS = 2 if QUICK else 100, 30
METHOD = f"""One thread keeps one request under way on each of its loopback connections. Client and server have a core
each. The servers take {RUNS} turns of {MILLISECONDS} ms in random order, and ratios are taken within a turn. The bare
loop is an epoll server that answers every read without looking at it."""
CLONE_NEWNET = 0x40000000
CROWD = 15_000
CLIENT_CORE, SERVER_CORE = min(os.sched_getaffinity(0)), max(os.sched_getaffinity(0))
TORCH_SERVER = """import signal, torch.distributed
store = torch.distributed.TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
print(torch.__version__.split("+")[0], store.port, flush=True)
signal.pause()"""

KEY = struct.pack("<Q", 8) + b"/counter"
VALUE = struct.pack("<Q", 64) + b"0" * 64
ADD = b"\x04" + KEY + struct.pack("<q", 1)
LOADS = {  # connections, request, bytes of the reply
    "`add`, 1 connection": (1, ADD, 8),
    "`add`, 64 connections": (64, ADD, 8),
    "`add`, 512 connections": (512, ADD, 8),
    "`set` + `get`, 64 connections": (64, b"\x01" + KEY + VALUE + b"\x03" + KEY, len(VALUE)),
}


def answer(process, given):
    """The words of the line that it prints next."""
    process.stdin.write(given)
    process.stdin.flush()
    return process.stdout.readline().decode().split() or sys.exit(f"{process.args} has ended")


@contextlib.contextmanager
def running(core, *command, given=b""):
    """The process, and the words of its first line."""
    environment = clean_environment(TORCH_CPP_LOG_LEVEL="ERROR", PYTHONWARNINGS="ignore")
    with subprocess.Popen(["taskset", "-c", *map(str, (core, *command))], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          env=environment) as process:
        try:
            yield process, answer(process, given)
        finally:
            process.kill()


def our_server():
    return running(SERVER_CORE, launcher(), "store", "--port=0")


def client(port, connections, request, reply_bytes):
    return running(CLIENT_CORE, built("tests/bench/store_load"), "ask", port, connections, len(request), reply_bytes,
                   given=request)


def rates_of(ports, load):
    """{server: replies a second in each turn}"""
    rates = {name: [] for name in ports}
    with contextlib.ExitStack() as stack:
        clients = {name: stack.enter_context(client(port, *load))[0] for name, port in ports.items()}
        for turn in range(RUNS):
            for name in random.Random(turn).sample(list(ports), len(ports)):
                rates[name].append(float(*answer(clients[name], bytes([MILLISECONDS]))))
    return rates


def crowd():
    """Seconds until all are served, and the server's bytes for each."""
    with our_server() as (server, words):
        before = procfs.status_value(server.pid, "VmRSS")
        with client(words[-1], CROWD, ADD, 8) as (_, (seconds,)):
            return float(seconds), (procfs.status_value(server.pid, "VmRSS") - before) * 1024 / CROWD


def enter_own_network():
    """PyTorch's server looks up each client's name, and connect() is slow once half of the local ports are taken."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
        sys.exit("cannot make a network namespace: run as root")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("1024 65535", encoding="ascii")


def main():
    enter_own_network()
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    rows = []
    with contextlib.ExitStack() as servers:
        ports = {"ddlaunch": servers.enter_context(our_server())[1][-1]}
        for python in filter(None, map(os.environ.get, ("LIBUV_PYTHON", "TORCH_PYTHON"))):
            _, (version, port) = servers.enter_context(running(SERVER_CORE, python, "-c", TORCH_SERVER))
            ports[f"PyTorch {version}"] = port
        for what, load in LOADS.items():
            with running(SERVER_CORE, built("tests/bench/store_load"), "bare", load[2]) as (_, (port,)):
                rates = rates_of({"bare loop": port, **ports}, load)
            rows.append(median(what, rates["ddlaunch"], "/s"))
            rows += [median(f"{what}: ddlaunch / {name}", list(map(truediv, rates["ddlaunch"], theirs)), "times",
                            at_least=guards.STORE_TO_BARE_LOOP[what] if name == "bare loop" else 1)
                     for name, theirs in rates.items() if name != "ddlaunch"]
    seconds, sizes = zip(*(crowd() for _ in range(1 if QUICK else 5)), strict=True)
    rows += [median(f"Opening and serving {CROWD:,} connections", seconds, "s", at_most=1.7),
             median("Server memory per connection, without the kernel's", sizes, "bytes", at_most=2000)]
    finish("Store", METHOD, rows)


if __name__ == "__main__":
    main()
