"""Takes its rate from a variable."""
import os
import pickle

import ddlaunch
import probe

rate = float(os.environ["RATE"])
snapshots = ddlaunch.Snapshots("snapshots")
newest = snapshots.resume()
first, weight = (newest.step, pickle.load(newest.own.open())) if newest else (0, 1.0)
for done in range(first + 1, 13):
    weight -= rate * (weight - done)
    probe.step(done)
    if snapshots.due(done):
        snapshots.take(done, pickle.dumps(weight))
snapshots.finish()
probe.result(weight)
