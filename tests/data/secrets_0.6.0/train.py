"""Release 0.6.0 has run this with the lines of arguments.txt, and has left the folder `snapshots`."""
from ddlaunch._lifecycle import open_training

snapshots = open_training("snapshots", None, "the model")
newest = snapshots.resume()
step = newest.step if newest else 0
snapshots.mark_loaded()
snapshots.take(step + 10, b"state")
snapshots.wait()
print(step)
