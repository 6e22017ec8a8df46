import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / folder) for folder in ("integration", "docs")]

from harness.fixtures import *  # noqa: E402,F403  (pytest finds fixtures by name)
