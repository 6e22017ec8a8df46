"""hang_or_pause.py KIND: a program without steps, whose last rank hangs or pauses while the others wait for it."""
import concurrent.futures
import ctypes
import itertools
import multiprocessing
import os
import pdb
import signal
import socket
import subprocess
import sys
import threading
import time
import traceback

import ddlaunch


def deadlock():
    lock = threading.Lock()
    lock.acquire()
    lock.acquire()  # line: deadlock


def deadlock_with_many_children():
    for _ in range(140):
        if os.fork() == 0:
            deadlock()
    deadlock()


def deadlock_between_processes():
    """The parent waits for a child whose pipe is full, and two more children wait for locks of multiprocessing."""
    for method in ("fork", "spawn"):
        lock = multiprocessing.get_context(method).Lock()
        lock.acquire()
        if os.fork() == 0:
            lock.acquire()
    subprocess.Popen(["yes"], stdout=subprocess.PIPE).wait()


def await_named_semaphore():
    libc = ctypes.CDLL(None)
    libc.sem_open.restype = ctypes.c_void_p
    libc.sem_wait(ctypes.c_void_p(libc.sem_open(os.environ["SEMAPHORE"].encode(), os.O_CREAT, 0o600, 0)))


def await_orphan_at_lock():
    lock = multiprocessing.get_context("fork").Lock()
    lock.acquire()
    if os.fork() == 0:
        if os.fork() == 0:
            time.sleep(600)
        os._exit(0)
    lock.acquire()


def await_signal():
    event = threading.Event()
    signal.signal(signal.SIGUSR2, lambda *_: event.set())
    event.wait()


def await_outside_peer():
    with socket.create_connection(("127.0.0.1", int(os.environ["PEER_PORT"]))):
        deadlock()


def fail_and_deadlock():
    try:
        raise ValueError("shard 17 is damaged")
    except ValueError:
        traceback.print_exc()
    deadlock()


def tokenise(seconds=600):
    """Uses a tenth of a core."""
    for _ in range(2 * seconds):
        end = time.thread_time() + 0.05
        while time.thread_time() < end:
            sorted(range(100))
        time.sleep(0.45)


def tokenise_then_deadlock():
    tokenise(75)
    print("deadlock", flush=True)
    deadlock()


def await_server():
    client, _server = socket.socketpair()
    concurrent.futures.ThreadPoolExecutor().submit(client.recv, 1).result()


def download():
    server = socket.create_connection(("127.0.0.1", int(os.environ["SERVER_PORT"])))
    while server.recv(1 << 20):
        pass


def debug():
    pdb.Pdb(stdin=os.fdopen(os.openpty()[1]), stdout=sys.stdout).set_trace()


def use_gpu(*states):
    """Tells the stand-in for NVML how busy the GPU and its memory are. Each state but the last lasts 15 s."""
    for number, percents in enumerate(states):
        time.sleep(15 if number else 0)
        with open(os.environ["STAND_IN_PROCESS_FILE"], "w", encoding="ascii") as file:
            file.write(f"0 {os.getpid()} 1000 {percents}")
    deadlock()


def monitor_memory():
    while True:
        with open("/proc/self/smaps", encoding="utf-8") as file:
            file.read()
        time.sleep(1)


def deadlock_beside_monitor():
    threading.Thread(target=monitor_memory, daemon=True).start()
    deadlock()


def scan():
    for number in itertools.count():
        os.path.exists(f"{os.environ['SLOW_FOLDER']}/{number}")


def pose_as_nccl():
    """Looks like a process with a communicator. The test plays its RAS service."""
    with socket.socket(socket.AF_UNIX) as proxy:
        proxy.bind(f"\0nccl-socket-{os.getpid()}")
        print("pid", os.getpid(), flush=True)
        deadlock()


def keep_printing():
    while True:
        print("temperature 71 C " * 100, flush=True)
        time.sleep(0.1)


KINDS = {"deadlock": deadlock, "tokenise": tokenise, "tokenise_then_deadlock": tokenise_then_deadlock,
         "await_server": await_server, "download": download, "debug": debug,
         "idle_gpu": lambda: use_gpu("100 40", "0 0"),
         "busy_gpu": lambda: use_gpu("100 40", "100 0"), "working_gpu": lambda: use_gpu("100 40"),
         "many_children": deadlock_with_many_children, "between_processes": deadlock_between_processes,
         "named_semaphore": await_named_semaphore, "orphan_at_lock": await_orphan_at_lock, "signal": await_signal,
         "orphan_at_pipe": lambda: subprocess.check_output("sleep 600 &", shell=True),
         "outside_peer": await_outside_peer, "fail": fail_and_deadlock, "monitored": deadlock_beside_monitor,
         "blind_gpu": lambda: use_gpu("0 0"), "scan": scan, "nccl": pose_as_nccl}

if __name__ == "__main__":
    for _ in range(int(os.environ.get("BARRIERS", "1"))):
        ddlaunch.barrier()
    print("begun", flush=True)
    if int(os.environ["RANK"]) == int(os.environ["WORLD_SIZE"]) - 1:
        KINDS[sys.argv[1]]()
    elif sys.argv[1] == "deadlock":
        threading.Thread(target=keep_printing, daemon=True).start()
    ddlaunch.barrier()
