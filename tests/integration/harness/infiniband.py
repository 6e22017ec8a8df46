"""An InfiniBand adapter with one port, in the /sys of a test host.

A worker uses the adapter mlx5_N by holding a file named uverbsN open, as NCCL does with the one in /dev/infiniband."""
import subprocess

from .namespaces import run_checked
from .waiting import wait_until


class Adapter:
    def __init__(self, host, number=0):
        self._host = host
        self._port = f"/sys/class/infiniband/mlx5_{number}/ports/1"
        verbs = f"/sys/class/infiniband_verbs/uverbs{number}"
        self._ibdev = f"{verbs}/ibdev"
        run_checked(*self._shell(f"mountpoint -q /sys/class || mount -t tmpfs -o strictatime none /sys/class && "
                                 f"mkdir -p {self._port}/counters {verbs} && echo mlx5_{number} > {self._ibdev} && "
                                 f"touch -a -d @0 {self._ibdev}"))
        self.set_port("4: ACTIVE")

    def _shell(self, command):
        return self._host.holder.inside("sh", "-c", command, mount=True)

    def set_port(self, state, downs=0):
        run_checked(*self._shell(f"cd {self._port} && echo {state} > state && echo {downs} > counters/link_downed"))

    def wait_until_seen_in_use(self):
        """The launcher reads `ibdev` only for a file that a worker holds, and after that the port."""
        ibdev, state = f"$(stat -c %.9X {self._ibdev} | tr -d .)", f"$(stat -c %.9X {self._port}/state | tr -d .)"
        was_read = self._shell(f"named={ibdev}; [ $named -gt 0 ] && [ {state} -ge $named ]")
        wait_until(lambda: subprocess.run(was_read, check=False).returncode == 0, "the adapter is seen in use", 30, 0.3)
