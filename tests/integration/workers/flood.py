"""flood.py HOST COUNT SECONDS PORT...: opens COUNT idle, slow and garbage connections within SECONDS.

It then prints "open", and holds those that are left until it is ended."""
import contextlib
import itertools
import random
import resource
import socket
import struct
import sys
import time

AGENT = bytes.fromhex("dd4c4101")
STORE = bytes.fromhex("00cef7853c")
BATCH = 50

host, count, seconds, ports = sys.argv[1], int(sys.argv[2]), float(sys.argv[3]), [int(p) for p in sys.argv[4:]]
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
noise = random.Random(1)
idle = [b"", STORE]
slow = [AGENT[:1], AGENT + struct.pack("<I", 200_000), bytes.fromhex("dd4c4102") + b"E\x16\x03\x01\x10\x00",
        STORE + b"\x01" + struct.pack("<Q", 8000)]
kinds = itertools.cycle(itertools.product([*idle, *slow, None], ports))
held, trickling, began = [], [], time.monotonic()
for number in range(count):
    first, port = next(kinds)
    with contextlib.suppress(OSError):
        held.append(socket.create_connection((host, port), 5))
        held[-1].send(noise.randbytes(1000) if first is None else first)
        if first in slow:
            trickling.append(held[-1])
    if number % BATCH == BATCH - 1:
        for one in noise.sample(trickling, min(BATCH, len(trickling))):
            with contextlib.suppress(OSError):
                one.send(b"x")
        time.sleep(max(0.0, began + seconds * (number + 1) / count - time.monotonic()))
print("open", len(held), flush=True)
time.sleep(600)
