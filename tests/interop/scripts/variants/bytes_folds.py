"""Runs three folds through map(), in one folder and each with an identity."""
import pickle
import random

import ddlaunch
import probe


def score_of(fold):
    snapshots = ddlaunch.Snapshots("snapshots", identity=f"fold {fold}")
    newest = snapshots.resume()
    first, (score, noise) = (newest.step, pickle.load(newest.own.open())) if newest else (0, (0.0, random.Random(fold)))
    for done in range(first + 1, 13):
        score += noise.random()
        probe.step(12 * fold + done)
        if snapshots.due(done):
            snapshots.take(done, pickle.dumps((score, noise)))
    snapshots.finish()
    snapshots.close()
    return score


if __name__ == "__main__":
    probe.result(*map(score_of, range(3)))
