"""flood.py HOST COUNT SECONDS PORT...: opens COUNT idle, slow and garbage connections within SECONDS.

It then prints "open", their number and when it began, and holds those that are left until it is ended. It shares the
cores of the job that it floods, so it does what it can beforehand."""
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
kinds = itertools.islice(itertools.cycle(itertools.product([*idle, *slow, None], ports)), count)
address = socket.gethostbyname(host)
planned = [(socket.socket(), port, noise.randbytes(1000) if first is None else first) for first, port in kinds]
for one, _, _ in planned:
    one.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, struct.pack("ll", 5, 0))  # also limits connect()
opened, trickling, began = 0, [], time.monotonic()
for number, (one, port, first) in enumerate(planned):
    with contextlib.suppress(OSError):
        one.connect((address, port))
        opened += 1
        one.send(first)
        if first in slow:
            trickling.append(one)
    if number % BATCH == BATCH - 1:
        for chosen in noise.sample(trickling, min(BATCH, len(trickling))):
            with contextlib.suppress(OSError):
                chosen.send(b"x")
        time.sleep(max(0.0, began + seconds * (number + 1) / count - time.monotonic()))
print(f"open {opened} {began}", flush=True)  # in one write, also when Python is unbuffered
time.sleep(600)
