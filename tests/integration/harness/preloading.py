"""Telling forks of the preloader from workers that were started as usual."""
import json

from .procfs import marked, read


def preloaded(events):
    """For each worker in that file of events, in the order of their starts: 1 for a fork, else 0."""
    lines = read(events).split(b"\n")[:-1]
    return [event["preloaded"] for event in map(json.loads, lines) if event["event"] == "worker_exec"]


def preloaders(mark):
    return [pid for pid in marked(mark) if read(f"/proc/{pid}/comm") == b"ddl-preload\n"]
