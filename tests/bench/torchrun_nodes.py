"""Plays many of torchrun's nodes in one process, and prints the seconds until all have joined. scale.py runs it.

Each node is a thread with torchrun's own rendezvous handler, its default timeouts, and a connection of its own to the
c10d store at ENDPOINT. Usage: torchrun_nodes.py ENDPOINT NODES
"""
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from torch.distributed.elastic.rendezvous import RendezvousParameters
from torch.distributed.elastic.rendezvous.registry import get_rendezvous_handler


def join(endpoint, nodes):
    """Returns the node's rank, and its handler, which must live until all nodes have joined."""
    parameters = RendezvousParameters("c10d", endpoint, "large", nodes, nodes, local_addr="127.0.0.1", is_host=False)
    handler = get_rendezvous_handler(parameters)
    return handler.next_rendezvous().rank, handler


def main():
    endpoint, nodes = sys.argv[1], int(sys.argv[2])
    began = time.monotonic()
    with ThreadPoolExecutor(nodes) as threads:
        joined = list(threads.map(join, [endpoint] * nodes, [nodes] * nodes))
    seconds = time.monotonic() - began
    if sorted(rank for rank, _ in joined) != list(range(nodes)):
        sys.exit("the nodes have not formed one round")
    print(seconds, flush=True)
    os._exit(0)  # A normal exit would wait for each handler's thread of heartbeats.


if __name__ == "__main__":
    main()
