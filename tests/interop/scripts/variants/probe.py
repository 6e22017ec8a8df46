"""Lets test_variants.py watch a program and disturb it. The harness copies this module beside each program.

A snapshot is due at every fourth step and at no other, so the step of each resume is known.
"""
import json
import os
import sys
import time

SNAPSHOT_STRIDE = 4

_snapshots = None  # The object that was last asked whether a snapshot is due.
_has_stepped = False


def step(number):
    """Call this once in each step, before the step's snapshot. Steps count from 1, through all of the trainings."""
    global _has_stepped
    if not _has_stepped:
        _has_stepped = True
        _set_snapshot_steps()
        _log(first_step=number, environment=dict(os.environ))
    if os.path.exists(f"pause.{number}"):
        _snapshots.wait()
        _log(paused_pid=os.getpid())
        time.sleep(3600)


def result(*values):
    """Call this at the program's end. Floats are logged with all of their bits."""
    _log(result=repr([value.tolist() if hasattr(value, "tolist") else value for value in values]))


def _log(**entry):
    with open("probe.log", "ab", buffering=0) as log:
        log.write(json.dumps({"rank": int(os.environ["RANK"]), **entry}).encode() + b"\n")


def _set_snapshot_steps():
    # The class is not imported here, because an unchanged trainer's script must run without the package.
    snapshots_class = sys.modules["ddlaunch._snapshots"].Snapshots
    plain_due = snapshots_class.due

    def due(snapshots, number):
        global _snapshots
        _snapshots = snapshots
        plain_due(snapshots, number)
        return number > 0 and number % SNAPSHOT_STRIDE == 0

    snapshots_class.due = due
