"""Takes its share of the work from Slurm's variables."""
import argparse
import os
import pickle

import ddlaunch
import probe


def share_of_task():
    return int(os.environ.get("SLURM_PROCID", 0)), int(os.environ.get("SLURM_NTASKS", 1))


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--submitted")
    print("submitted at", parser.parse_args().submitted)
    index, count = share_of_task()
    assert (index, count) == (ddlaunch.World.from_environment().rank, 2)
    snapshots = ddlaunch.Snapshots("snapshots")
    newest = snapshots.resume()
    first, total = (newest.step, pickle.load(newest.own.open())) if newest else (0, 0.0)
    for done in range(first + 1, 13):
        total += 1 / (done * count + index)
        probe.step(done)
        if snapshots.due(done):
            snapshots.take(done, pickle.dumps(total))
    snapshots.finish()
    probe.result(index, count, total)


if __name__ == "__main__":
    main()
