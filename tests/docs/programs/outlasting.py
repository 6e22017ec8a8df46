"""Makes the file `ready`, and runs until there is a file `logged_out`."""
import time
from pathlib import Path

Path("ready").touch()
while not Path("logged_out").exists():
    time.sleep(0.05)
