"""examples/nccl_training.cpp on the real NCCL goes from 3 nodes to 2 to 4. Its state lies in simulated device memory.

The directory is read-only, so every load comes from memory."""
import collections
import json
import re
import signal

from harness import procfs
from harness.launching import agent
from harness.simulated_gpu import on_nccl
from harness.snapshots import mount, new_job
from harness.waiting import wait_until

SAMPLES, STEPS_IN_EPOCH = 100, 9
Step = collections.namedtuple("Step", "generation world_size number checksums samples")


def steps_of(processes):
    lines = re.findall(r"generation (\d+), rank \d+ of (\d+): step (\d+), checksums (.*), samples(.*)\n",
                       "".join(process.out for process in processes))
    return [Step(int(generation), int(size), int(number), checksums, list(map(int, samples.split())))
            for generation, size, number, checksums, samples in lines]


@on_nccl("installed")
def test_three_nodes_then_two_then_four(gpus, cluster, ddlaunch, tmp_path, mark):
    hosts, example, env = cluster(4), gpus.program("examples/nccl_training"), gpus.environment(exchange=True)
    env = {**env, "DDL_ALLOW_INEXACT": "1"}  # for the read-only directory
    (tmp_path / "snapshots").mkdir()
    for host in hosts:
        mount(host, "-t", "tmpfs", "-o", "ro", "none", tmp_path / "snapshots")
    job = new_job(hosts, ddlaunch, tmp_path, "2:4", workers=1, program=["--no-python", example, 10**9, 50])
    agents = [job.start(index, env=env) for index in range(3)]

    def train_on(nodes, after):
        """Waits for an epoch at this size beyond the step `after`, and returns the last step."""
        def numbers():
            return {step.number for step in steps_of(agents) if step.world_size == nodes and step.number > after}

        wait_until(lambda: len(numbers()) > STEPS_IN_EPOCH, job.said, 120, 0.1)
        return max(numbers())

    def snapshot_step():
        status = json.loads(hosts[0].run([ddlaunch, "status", "--json"]).expect(0).out)
        return (status.get("snapshot") or {}).get("step") or 0

    last = train_on(3, after=0)
    wait_until(lambda: snapshot_step() > last - STEPS_IN_EPOCH, job.said, 120, 0.3)
    agents[1].signal(signal.SIGKILL)
    last = train_on(2, after=last)
    agents += [job.start(index, env=env) for index in (1, 3)]
    train_on(4, after=last)
    job.end()

    steps = steps_of(agents)
    count = max(step.number for step in steps) + 1
    alone = steps_of([hosts[0].run([example, count, 0], env=env).expect(0, 120)])
    assert {(step.number, step.checksums) for step in steps} == {(step.number, step.checksums) for step in alone}
    assert len({step.checksums for step in alone}) == count

    last_generation = {step.number: step.generation for step in sorted(steps)}
    counted = [step for step in sorted(steps) if step.generation == last_generation[step.number]]
    sizes = {step.generation: str(step.world_size) for step in counted}
    print("world sizes:", *sizes.values())
    assert re.fullmatch("2?323?4", "".join(sizes.values())), "the work at each size counts\n" + job.said()
    for epoch in range((count - 1) // STEPS_IN_EPOCH):
        used = [sample for step in counted if step.number // STEPS_IN_EPOCH == epoch for sample in step.samples]
        assert sorted(used) == list(range(SAMPLES)), epoch
    procfs.assert_nothing_left(mark)


@on_nccl("installed")
def test_a_driver_that_refuses_all_our_copies_changes_no_step(gpus, cluster, ddlaunch):
    """The copies fail from the start: those of the initial state, of the check, and of each snapshot."""
    host, env = cluster(1)[0], gpus.environment(exchange=True)
    program = ["--no-python", gpus.program("examples/nccl_training"), 50, 50]
    for gpu in (0, 1):
        gpus.inject(host, gpu, "copy_error", 1)
    job = host.run(agent(ddlaunch, program, "--max-restarts=0", workers_here=2), env=env).expect(0, 120)
    assert "could not take" in job.err and "cuMemcpyDtoH" in job.err, job.err
    alone = host.run([program[1], 50, 0], env=env).expect(0, 120)
    expected = {(step.number, step.checksums) for step in steps_of([alone])}
    assert len(expected) == 50 and {(step.number, step.checksums) for step in steps_of([job])} == expected
