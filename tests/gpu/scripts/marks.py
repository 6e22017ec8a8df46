"""Lets the scripts of this folder note their progress in marks.jsonl, which the tests and the benchmark read.

The state of this module is global on purpose, since snapshots must not restore it.
"""
import json
import os
import signal
import time

IS_ON_CPU = "GPU_TESTS_ON_CPU" in os.environ
STEPS_AFTER_A_RESUME = 8

_first_step = _last_step = 0
_snapshot_steps = set()


def mark(what, **more):
    with open("marks.jsonl", "a") as file:
        file.write(json.dumps({"t": time.time(), "what": what, "pid": os.getpid(), **more}) + "\n")


def wait_for_gpu():
    """Waits for the current stream only, because a wait for the device would include a snapshot's copy."""
    import torch
    if not IS_ON_CPU:
        torch.cuda.current_stream().synchronize()


def make_context():
    """Returns this rank's device."""
    import torch
    device = torch.device("cpu") if IS_ON_CPU else torch.device("cuda", int(os.environ["LOCAL_RANK"]))
    if IS_ON_CPU:
        torch.set_num_threads(1)
    else:
        torch.cuda.set_device(device)
    torch.zeros(1, device=device).item()
    mark("context")
    return device


def mark_loaded(step, model):
    """From now on, a call of the model's state_dict() is taken for the beginning of a snapshot or a save."""
    global _first_step, _last_step
    _first_step = _last_step = step
    wait_for_gpu()
    mark("loaded", step=step)
    model.register_state_dict_pre_hook(_mark_snapshot)


def _mark_snapshot(*_):
    if _last_step > _first_step and _last_step not in _snapshot_steps:
        _snapshot_steps.add(_last_step)
        mark("snapshot", step=_last_step)


def mark_step(step):
    """Call this when `step` steps are done, and before that step's snapshot."""
    global _last_step
    _last_step = step
    wait_for_gpu()
    mark("step", step=step)


def stage_a_kill():
    """Call this after mark_step(). It returns whether the training should end, which is soon after a resume.

    In the first round, the last rank kills itself when the newest snapshot has been followed by the steps that a
    resume compares. A kill from outside could hit the moment after a further snapshot.
    """
    if os.environ["TORCHELASTIC_RESTART_COUNT"] != "0":
        return _last_step >= _first_step + STEPS_AFTER_A_RESUME
    time.sleep(0.1)  # This leaves the GPU to other tests.
    is_last_rank = int(os.environ["RANK"]) == int(os.environ["WORLD_SIZE"]) - 1
    if is_last_rank and len(_snapshot_steps) >= 2 and _last_step >= max(_snapshot_steps) + 3:
        time.sleep(0.5)
        os.kill(os.getpid(), signal.SIGKILL)
    return False


mark("start")
