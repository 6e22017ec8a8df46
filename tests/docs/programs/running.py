"""A job that trains until it is stopped. It makes the file `ready` after five seconds, enough for a snapshot."""
import itertools
import time
from pathlib import Path

import ddlaunch

snapshots = ddlaunch.Snapshots("snapshots")
snapshots.resume()
for step in itertools.count():
    if snapshots.due(step):
        snapshots.take(step, b"state")
    time.sleep(0.05)
    if step == 100:
        Path("ready").touch()
