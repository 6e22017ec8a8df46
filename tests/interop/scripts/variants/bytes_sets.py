"""Depends on the order of a set of strings, and on a flag."""
import argparse
import zlib

import ddlaunch
import probe

parser = argparse.ArgumentParser()
parser.add_argument("--salt", type=int)
options = parser.parse_args()
vocabulary = [*{f"word{number}" for number in range(12)}]

snapshots = ddlaunch.Snapshots("snapshots")
newest = snapshots.resume()
first, checksum = (newest.step, int(bytes(newest.own.data))) if newest else (0, options.salt)
for done, word in enumerate(vocabulary[first:], first + 1):
    checksum = zlib.crc32(word.encode(), checksum)
    probe.step(done)
    if snapshots.due(done):
        snapshots.take(done, str(checksum).encode())
snapshots.finish()
probe.result(checksum)
