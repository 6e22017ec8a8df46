"""What 5,000 connections from another host cost a running DDP job."""
import contextlib
import os
import signal
import statistics
import sys
import time
from pathlib import Path

from measuring import QUICK, ROOT, finish, hosts, launcher, median, sandbox

CONNECTIONS, SECONDS, STORE_PORT = 5000, 5, 31000
PAIRS = 1 if QUICK else 8
METHOD = f"""A DDP job with Gloo has one worker on each of two hosts, which keep both cores busy. In {PAIRS} periods of
{SECONDS} s, a third host opens {CONNECTIONS:,} idle, slow and garbage connections to the rendezvous port and the
worker store. Each period is compared with the quiet ones before and after it."""
CONTROL = ("The third host has no core of its own, so its program runs at the lowest priority. Each flood is also "
           "aimed at a fourth host, where only the kernel answers. Those rows show what the third host costs by "
           "itself.")

LISTENER = f"""
import signal, socket
ports = [socket.create_server(("", port), backlog={CONNECTIONS}) for port in (29400, {STORE_PORT})]
print("listens", flush=True)
signal.pause()
"""

PROGRAM = """
import time, torch, torch.distributed as dist
dist.init_process_group("gloo")
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Sequential(*[torch.nn.Linear(512, 512) for _ in range(4)]))
optimizer = torch.optim.SGD(model.parameters(), 0.001)
while True:
    optimizer.zero_grad()
    model(torch.randn(256, 512)).square().mean().backward()
    optimizer.step()
    print(time.monotonic(), flush=True)
"""


def step_time(agent, begin, end):
    stamps = [stamp for stamp in map(float, agent.out.split("\n")[:-1]) if begin <= stamp <= end]
    return (stamps[-1] - stamps[0]) / (len(stamps) - 1)


def quiet_period(agent):
    time.sleep(0.5)  # the connections of the period before are closed
    begin = time.monotonic()
    time.sleep(SECONDS)
    return step_time(agent, begin, time.monotonic())


def flooded_period(agent, outsider, target):
    flood = outsider.run(["chrt", "--idle", "0", sys.executable, ROOT / "tests/integration/workers/flood.py", target,
                          CONNECTIONS, SECONDS, 29400, STORE_PORT])
    with contextlib.suppress(FileNotFoundError):  # where the kernel groups by session, that priority counts
        Path(f"/proc/{flood.pid}/autogroup").write_text("19", encoding="ascii")
    time.sleep(SECONDS)
    flood.wait_for_text(f"open {CONNECTIONS}", 60, "out")
    begin, end = float(flood.out.split()[-1]), time.monotonic()
    if end - begin > 1.2 * SECONDS and not QUICK:
        sys.exit(f"the flood took {end - begin:.1f} s instead of {SECONDS}, so it was too weak")
    taken = step_time(agent, begin, end)
    flood.signal(signal.SIGKILL)
    flood.wait()
    return taken


def control_period(agent, outsider, bystander):
    listener = bystander.run([sys.executable, "-c", LISTENER])
    listener.wait_for_text("listens", 30, "out")
    taken = flooded_period(agent, outsider, bystander.name)
    listener.signal(signal.SIGKILL)
    listener.wait()
    return taken


def slowdowns():
    """(flooded / quiet, flooded elsewhere / quiet) of each period."""
    with sandbox() as (folder, environment), hosts(4, folder, environment) as cluster:
        (folder / "train.py").write_text(PROGRAM)
        line = [launcher(), "--nnodes=2", "--rdzv-endpoint=h0", f"--store-port={STORE_PORT}", "--preload=off",
                "--omp=1", f"--python={os.environ['TORCH_PYTHON']}", "train.py"]
        agent, _ = [host.run(line, env={"GLOO_SOCKET_IFNAME": "eth0"}) for host in cluster[:2]]
        agent.wait_for_text("\n", 120, "out")
        quiet, ratios = [quiet_period(agent)], []
        for _ in range(PAIRS):
            flooded = flooded_period(agent, cluster[2], "h0")
            control = control_period(agent, cluster[2], cluster[3])
            quiet.append(quiet_period(agent))
            ratios.append([taken / statistics.mean(quiet[-2:]) for taken in (flooded, control)])
        return ratios


def main():
    flooded, control = zip(*slowdowns(), strict=True)
    rows = [median("Step time, flooded / quiet", list(flooded), "times", at_most=1.05),
            median("Step time, fourth host flooded / quiet", list(control), "times")]
    finish("A flood of connections", METHOD, rows, notes=[CONTROL])


if __name__ == "__main__":
    main()
