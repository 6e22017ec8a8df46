"""Reads its rate from a settings file that no argument names."""
import json
import pickle

import ddlaunch
import probe


class Line:
    def __init__(self, settings):
        self.rate = settings["rate"]
        self.slope = 0.0


def main():
    with open("settings.txt") as file:
        line = Line(json.load(file))
    snapshots = ddlaunch.Snapshots("snapshots")
    done = 0
    if newest := snapshots.resume():
        done, line.slope = newest.step, pickle.load(newest.own.open())
    while done < 12:
        done += 1
        line.slope += line.rate * (done - line.slope)
        probe.step(done)
        if snapshots.due(done):
            snapshots.take(done, pickle.dumps(line.slope))
    snapshots.finish()
    probe.result(line.slope)


if __name__ == "__main__":
    main()
