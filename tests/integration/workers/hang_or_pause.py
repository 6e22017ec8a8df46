"""hang_or_pause.py KIND: a program without steps, whose last rank hangs or pauses while the others wait for it."""
import concurrent.futures
import os
import pdb
import socket
import sys
import threading
import time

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


def use_gpu(percents):
    """Tells the stand-in for NVML how busy the GPU and its memory are."""
    with open(os.environ["STAND_IN_PROCESS_FILE"], "w", encoding="ascii") as file:
        file.write(f"0 {os.getpid()} 1000 {percents}")
    deadlock()


def keep_printing():
    while True:
        print("temperature 71 C " * 100, flush=True)
        time.sleep(0.1)


KINDS = {"deadlock": deadlock, "tokenise": tokenise, "tokenise_then_deadlock": tokenise_then_deadlock,
         "await_server": await_server, "download": download, "debug": debug, "idle_gpu": lambda: use_gpu("0 0"),
         "busy_gpu": lambda: use_gpu("100 0"), "working_gpu": lambda: use_gpu("100 40"),
         "many_children": deadlock_with_many_children}

if __name__ == "__main__":
    ddlaunch.barrier()
    print("begun", flush=True)
    if int(os.environ["RANK"]) == int(os.environ["WORLD_SIZE"]) - 1:
        KINDS[sys.argv[1]]()
    elif sys.argv[1] == "deadlock":
        threading.Thread(target=keep_printing, daemon=True).start()
    ddlaunch.barrier()
