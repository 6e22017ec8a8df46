"""Rank 1 dies of a SIGKILL that ddlaunch has not sent."""
import os
import signal

if os.environ["RANK"] == "1":
    os.kill(os.getpid(), signal.SIGKILL)
