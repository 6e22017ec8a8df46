#!/usr/bin/env python3
"""Makes status-page.png and timeline.svg of docs/images from a real job on three hosts.

The job loses a sick node to its spare, and then has a slow rank. Needs root, Chromium, Debian's PyTorch and a build.
"""
import shutil
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tests/integration"), str(ROOT / "tests/bench")]
from harness.browser import Browser  # noqa: E402
from harness.launching import agent  # noqa: E402
from measuring import hosts, launcher, python_package, sandbox  # noqa: E402

IMAGES = ROOT / "docs/images"
URL = "http://127.0.0.1:9400/"
PROGRAM = """
import socket, time
import ddlaunch, torch
import torch.distributed as dist

def load_batch(step):
    if (socket.gethostname(), dist.get_rank()) == ("h1", 3) and step >= first_step + 150:
        raise OSError("cannot read data/3-41.bin")
    time.sleep(0.4 if step > 400 and dist.get_rank() == 2 else 0.1)
    return torch.full((1, 8), step / 1000)

dist.init_process_group("gloo")
model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(8, 1))
optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer)
first_step = training.step
while True:
    optimizer.zero_grad()
    model(load_batch(training.step)).square().sum().backward()
    optimizer.step()
    training.step_done()
"""


def start_agent(host):
    command = agent(launcher(), ["train.py"], "--status-page=9400", "--max-restarts=5", "--rdzv-id=run7",
                    f"--events={host.name}.jsonl", nodes="2", endpoint="h0:29400")
    return host.run(command, env={"PYTHON_EXEC": "/usr/bin/python3", "PYTHONPATH": str(python_package())})


def picture_the_page(cluster, browser):
    """Returns the agents, which still run."""
    agents = [start_agent(cluster[0]), start_agent(cluster[1])]
    agents[0].wait_for_text(URL)
    browser.resize(1180, 600)
    browser.open(URL)
    browser.wait_for(".fact", "4 of 4")
    agents.append(start_agent(cluster[2]))
    for selector, text in ("#history", "round 2"), ("#history", "round 3"), ("#banner", "wait for rank 2"):
        browser.wait_for(selector, text)
    browser.save_picture(IMAGES / "status-page.png")
    return agents


def main():
    with sandbox() as (folder, environment), hosts(3, folder, environment) as cluster:
        (folder / "train.py").write_text(PROGRAM, encoding="utf-8")
        browser = Browser(cluster[0], folder)
        try:
            agents = picture_the_page(cluster, browser)
        finally:
            browser.close()
        cluster[0].run([launcher(), "stop", "run7"]).expect(0)
        for one in agents:
            one.wait()
        cluster[0].run([launcher(), "timeline", "h0.jsonl", "h1.jsonl", "h2.jsonl"]).expect(0)
        shutil.copy(folder / "timeline.svg", IMAGES)


if __name__ == "__main__":
    main()
