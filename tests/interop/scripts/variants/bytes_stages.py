"""Runs two stages, each in its own folder. The second starts from the result of the first."""
import pickle

import ddlaunch
import probe


def run_stage(folder, weight, rate, earlier_steps):
    snapshots = ddlaunch.Snapshots(folder)
    first = 0
    if newest := snapshots.resume():
        first, weight = newest.step, pickle.load(newest.own.open())
    for done in range(first + 1, 13):
        weight -= rate * (weight - done)
        probe.step(earlier_steps + done)
        if snapshots.due(done):
            snapshots.take(done, pickle.dumps(weight))
    snapshots.finish()
    snapshots.close()
    return weight


coarse = run_stage("coarse", 0.0, 0.3, 0)
probe.result(coarse, run_stage("fine", coarse, 0.01, 12))
