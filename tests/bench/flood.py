"""What 5,000 connections from another host cost a running DDP job."""
import os
import signal
import statistics
import sys
import time

from measuring import QUICK, ROOT, finish, hosts, launcher, median, sandbox

CONNECTIONS, SECONDS, STORE_PORT = 5000, 5, 31000
PAIRS = 1 if QUICK else 8
METHOD = f"""A DDP job with Gloo has one worker on each of two hosts, which keep both cores busy. In {PAIRS} periods of
{SECONDS} s, a third host opens {CONNECTIONS:,} idle, slow and garbage connections to the rendezvous port and the
worker store. Each period is compared with the quiet ones before and after it. The third host shares the cores."""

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


def flooded_period(agent, outsider):
    begin = time.monotonic()
    flood = outsider.run([sys.executable, ROOT / "tests/integration/workers/flood.py", "h0", CONNECTIONS, SECONDS,
                          29400, STORE_PORT])
    time.sleep(SECONDS)
    flood.wait_for_text(f"open {CONNECTIONS}", 60, "out")
    taken = step_time(agent, begin, time.monotonic())
    flood.signal(signal.SIGKILL)
    flood.wait()
    return taken


def slowdowns(variables):
    with sandbox() as (folder, environment), hosts(3, folder, environment) as cluster:
        (folder / "train.py").write_text(PROGRAM)
        line = [launcher(), "--nnodes=2", "--rdzv-endpoint=h0", f"--store-port={STORE_PORT}", "--preload=off", "--omp=1",
                f"--python={os.environ['TORCH_PYTHON']}", "train.py"]
        agent, _ = [host.run(line, env={"GLOO_SOCKET_IFNAME": "eth0", **variables}) for host in cluster[:2]]
        agent.wait_for_text("\n", 120, "out")
        quiet, ratios = [quiet_period(agent)], []
        for _ in range(PAIRS):
            flooded = flooded_period(agent, cluster[2])
            quiet.append(quiet_period(agent))
            ratios.append(flooded / statistics.mean(quiet[-2:]))
        return ratios


def main():
    cases = {"without a token": {}, "with a token": {"DDLAUNCH_TOKEN": os.urandom(16).hex()}}
    finish("A flood of connections", METHOD,
           [median(f"Step time, flooded / quiet, {name}", slowdowns(variables), "times", at_most=1.05)
            for name, variables in cases.items()])


if __name__ == "__main__":
    main()
