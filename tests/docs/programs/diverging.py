"""Each launch trains 100 further steps, and leaves a snapshot. The batch of step 250 makes the loss NaN."""
import math
import sys

import ddlaunch

snapshots = ddlaunch.Snapshots("snapshots")
newest = snapshots.resume()
first, loss = (newest.step, float(bytes(newest.own.data))) if newest else (0, 1.0)
for step in range(first, first + 100):
    if step != 250:
        loss *= 0.99
    elif "--skip-bad-batch" not in sys.argv:
        loss = math.nan
snapshots.take(first + 100, str(loss).encode())
print(f"step {first + 100}: loss {loss:.3f}")
