"""A service mesh's sidecar: takes the connections that nftables redirects to it, and passes them on from argv[1]."""
import contextlib
import socket
import struct
import sys
import threading

SO_ORIGINAL_DST = 80


def copy(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_WR)


listener = socket.create_server(("", 15006))
print("listening", file=sys.stderr, flush=True)
while True:
    outer, _ = listener.accept()
    original = outer.getsockopt(socket.SOL_IP, SO_ORIGINAL_DST, 16)
    inner = socket.socket()
    inner.bind((sys.argv[1] if sys.argv[1] != "own" else socket.inet_ntoa(original[4:8]), 0))
    if inner.connect_ex((socket.inet_ntoa(original[4:8]), struct.unpack_from("!2xH", original)[0])):
        outer.close()
        continue
    for ends in ((outer, inner), (inner, outer)):
        threading.Thread(target=copy, args=ends, daemon=True).start()
