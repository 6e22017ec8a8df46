from harness.fixtures import *  # noqa: F401,F403  (pytest finds fixtures by name)
from harness.native import build_native, without_ptrace  # noqa: F401
from harness.preloading import project  # noqa: F401
from harness.snapshots import probes  # noqa: F401
