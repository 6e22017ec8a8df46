"""ddlaunch.Training with DDP, FSDP2, DeepSpeed and Accelerate."""
import collections
import json
import os
import re
import signal
import subprocess
from pathlib import Path

import pytest
from harness.elastic import Job, Log
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.repeats import in_release
from harness.simulated_gpu import on_nccl
from harness.waiting import TIME_SCALE, wait_until

pytestmark = pytest.mark.warm_start("torch")

SCRIPTS = Path(__file__).resolve().parent / "scripts"
RELEASE = pytest.mark.tier("release")


@pytest.fixture
def env(deepspeed_python):
    return {"PYTHONPATH": python_package(), "PYTHON_EXEC": str(deepspeed_python), "OMP_NUM_THREADS": "1",
            "TRAINING_STEPS": "0", "TRAINING_EVERY_STEP": "1"}


@pytest.fixture
def training(request, resumed, python, kind):
    return resumed(request.getfixturevalue(python), [SCRIPTS / "training_train.py", kind])


@RELEASE
@pytest.mark.warm_start("trainers")
@pytest.mark.parametrize(("python", "kind"), [
    ("trainer_python", "accelerate"), ("deepspeed_python", "zero1"), ("deepspeed_python", "zero3"),
    *(("older_python", kind) for kind in ("ddp", "fsdp", "zero1", "zero2", "zero3"))])
def test_the_same_bits_after_faults(training):
    """test_training_faults.py has DDP, FSDP2 and ZeRO-2 with the newest PyTorch."""
    training.survives_faults(3, steps_put_off=1)


@RELEASE
@pytest.mark.parametrize("python", ["deepspeed_python"])
@pytest.mark.parametrize(("kind", "stop"), [("ddp", "sigterm"), ("uneven", "sigterm"), ("zero1", "sigterm"),
                                            ("fsdp", "drain")])
def test_a_planned_stop_loses_no_step(training, stop):
    getattr(training, f"survives_{stop}")()


@RELEASE
def test_partitions_load_only_at_their_world_size_and_in_their_training(run, ddlaunch, env):
    def launch(ranks, *arguments, fail_after=0, exit_code=0):
        command = agent(ddlaunch, [SCRIPTS / "training_partitions.py", *arguments], workers_here=ranks)
        job = run(command, env={**env, "FAIL_AFTER": str(fail_after)}).expect(7 if fail_after else exit_code, 120)
        return [json.loads(line) for line in job.out.splitlines()]

    whole = launch(2)
    launch(2, fail_after=10)
    assert launch(2, "--other-setting", fail_after=1)[0]["step"] == 1
    rest = launch(2, fail_after=12)
    assert rest[0]["step"] >= 9 and rest == whole[-len(rest):]
    assert launch(1, exit_code=67) == []


OWN_READER = """
import os, time, torch, ddlaunch
model = torch.nn.Linear(1, 1)
optimizer = torch.optim.SGD(model.parameters(), 0.001)
rows = iter(torch.arange(1000.0).split(1))
training = ddlaunch.Training("snapshots", model=model, optimizer=optimizer, stall_budget=1e-9)
for step in range(training.step, 1000):
    model(next(rows)).backward()
    optimizer.step()
    optimizer.zero_grad()
    print(step, flush=True)
    time.sleep(0.1 * ("SLOW" in os.environ))
    training.step_done()
"""


def test_a_resume_after_a_planned_stop_reports_lost_data_and_strict_fails(run, ddlaunch, deepspeed_python, tmp_path):
    (tmp_path / "train.py").write_text(OWN_READER)
    env = {"PYTHONPATH": python_package(), "PYTHON_EXEC": deepspeed_python}
    first = run([ddlaunch, "train.py"], env={**env, "SLOW": "1"})
    first.wait_for_text("\n3\n", 120, "out")
    first.signal(signal.SIGTERM)
    first.wait(60)
    strict = run([ddlaunch, "--strict", "--max-restarts=3", "train.py"], env=env).expect(67, 120)
    assert len(strict.out.split()) == 2 and "`model.weight`" in strict.err
    flags = "--allow-inexact", "--redirects=3", "--log-dir=logs", "--result-file=result"
    job = run([ddlaunch, *flags, "train.py"], env=env).expect(0, 120)
    (resume,) = json.loads((tmp_path / "result").read_text())["resumes"]
    assert (resume["check"], resume["step"]) == ("differed", len(first.out.split()))
    assert job.err.count(resume["text"]) == 1 and f"step {resume['step']} differs" in job.err.splitlines()[-1]


def test_without_ddlaunch_nothing_more_is_imported():
    code = ("import sys, ddlaunch; training = ddlaunch.Training('', model=object()); training.step_done(); "
            "assert training.step == 1 and not {'torch', 'ddlaunch.pytorch.training.loop'} & set(sys.modules)")
    subprocess.run([PYTHON, "-c", code], env={"PYTHONPATH": python_package()}, check=True)


@pytest.mark.parametrize("python", ["trainer_python", in_release("older_python")])
def test_loops_of_many_shapes_resume_from_each_of_their_snapshots(request, run, env, python):
    cases = run([request.getfixturevalue(python), SCRIPTS / "training_cases.py"],
                env={**env, "GLOO_SOCKET_IFNAME": "lo"})
    outcomes = json.loads(cases.expect(0, 300).out.splitlines()[-1])  # older Gloo prints a line
    assert outcomes and not any(outcomes.values()), "\n".join(filter(None, outcomes.values()))


DEBUGGED = """
import ddlaunch, torch
torch.manual_seed(0)
model = torch.nn.Linear(1, 1)
model.weight.requires_grad_(False)
training = ddlaunch.Training("snapshots", model=model, frozen_weights="check")
print("begin", training.step, model.bias.item())
for _ in range(training.step, 3):
    model.bias.data += 1
    training.step_done()
training.finish()
print(f"end {training.step} {model.bias.item()}\\n", end="")
raise SystemExit(3)
"""


def test_a_debugged_rank_starts_from_a_snapshot_alone(run, ddlaunch, env, tmp_path):
    (tmp_path / "train.py").write_text(DEBUGGED)
    first = run(agent(ddlaunch, ["train.py"], workers_here=2), env=env).expect(3, 120)
    env.update(DDLAUNCH_DEBUG_SNAPSHOT="3", RANK="1", WORLD_SIZE="2", MASTER_ADDR="127.0.0.1", MASTER_PORT="29500")
    debugged = run([env["PYTHON_EXEC"], "train.py"], env=env).expect(3, 120)
    assert debugged.out.splitlines()[0].replace("begin", "end") in first.out


COUNTING = """
import os, sys, time, ddlaunch, torch
model, data = torch.nn.Linear(1, 1), ddlaunch.Batches(range(10))
training = ddlaunch.Training("snapshots", model=model, stall_budget=1,
                             **({} if sys.argv[1] == "steps" else {"data": data}))

def step():
    if training.step == 27 and not training.resumed:
        os._exit(1)
    time.sleep(0 if training.resumed else 0.1)
    training.step_done()

if sys.argv[1] == "steps":
    for _ in range(32):
        step()
else:
    for _ in range(4 if sys.argv[1] == "epochs" else 4 - data.epoch):
        for _batch in data:
            step()
training.finish()
print(training.step)
"""


@pytest.mark.parametrize("loop", ["steps", "epochs", "remaining"])
def test_a_loop_that_counts_from_0_is_stopped_although_it_reads_its_step(run, ddlaunch, env, tmp_path, loop):
    (tmp_path / "train.py").write_text(COUNTING)
    job = run(agent(ddlaunch, ["train.py", loop], "--max-restarts=1", workers_here=1), env=env)
    if loop == "remaining":
        assert job.expect(0, 120).out == "40\n"
    else:
        assert "counts from 0 again" in job.expect(67, 120).err and not job.out


def test_only_unnamed_objects_that_lose_state_are_reported(run, env, trainer_python):
    outcomes = json.loads(run([trainer_python, SCRIPTS / "unnamed_cases.py"], env=env).expect(0, 120).out)
    assert outcomes and not any(outcomes.values()), "\n".join(filter(None, outcomes.values()))


AVERAGES = """
import copy, os, ddlaunch, torch
model = torch.nn.Linear(1, 1)
on_all, on_one = copy.deepcopy(model), copy.deepcopy(model) if os.environ["RANK"] == "1" else None
training = ddlaunch.Training("snapshots", model=model)
for _ in range(3):
    for average in filter(None, (on_all, on_one)):
        average.bias.data += 1
    training.step_done()
training.finish()
"""


@RELEASE
def test_an_unnamed_module_gets_one_line_whichever_ranks_have_it(run, ddlaunch, env, tmp_path):
    (tmp_path / "train.py").write_text(AVERAGES)
    job = run(agent(ddlaunch, ["train.py"], workers_here=2), env=env).expect(0, 120)
    assert (job.err.count("`on_all`"), job.err.count("`on_one`")) == (1, 1), job.err


SPAWNS = """
import os, sys, ddlaunch, torch, torch.distributed as dist

def train(rank, kind):
    if kind == "overwrites":
        os.environ.update(RANK=str(rank), WORLD_SIZE="2")
    rank = int(os.environ["RANK"]) if kind == "child" else rank
    dist.init_process_group("gloo", f"file://{os.getcwd()}/{kind}", rank=rank, world_size=2)
    training = ddlaunch.Training(f"snapshots-{kind}", total=0)
    training.step_done()
    training.finish()
    dist.destroy_process_group()

for kind in sys.argv[1:]:
    torch.multiprocessing.start_processes(train, (kind,), 1 if kind == "child" else 2, start_method="fork")
"""


@pytest.mark.parametrize("workers, kind, is_refused", [(1, "overwrites", True),
                                                       pytest.param(1, "spawns", True, marks=RELEASE),
                                                       pytest.param(2, "child", False, marks=RELEASE)])
def test_only_ranks_that_the_program_spawns_are_refused(run, ddlaunch, env, tmp_path, workers, kind, is_refused):
    (tmp_path / "train.py").write_text(SPAWNS)
    command = agent(ddlaunch, ["train.py", kind], workers_here=workers)
    job = run(command, env={**env, "GLOO_SOCKET_IFNAME": "lo"}).expect(67 if is_refused else 0, 120)
    assert ("has spawned its 2 ranks itself" in job.err) == is_refused, job.err


def test_traits_tell_folds_and_trials_apart_and_survive_a_restart(run, env, trainer_python):
    outcomes = json.loads(run([trainer_python, SCRIPTS / "trait_cases.py"], env=env).expect(0, 120).out)
    assert outcomes and not any(outcomes.values()), "\n".join(filter(None, outcomes.values()))


def test_fsdp_goes_from_three_nodes_to_two_to_four(cluster, ddlaunch, env, tmp_path):
    hosts, log = cluster(4), Log(tmp_path / "notes")
    job = Job(hosts, ddlaunch, tmp_path, "2:4", workers=1, lease=3 * TIME_SCALE, agents=0,
              program=[SCRIPTS / "training_sizes.py"])

    def await_steps(ranks):
        wait_until(lambda: sum(one["ranks"] == ranks for one in log.lines("step")) >= 5, job.said, 120)

    for index in range(3):
        job.start(index, env=env)
    await_steps(3)
    job.agents[1].signal(signal.SIGKILL)
    await_steps(2)
    for index in (1, 3):
        job.start(index, env=env)
    for one in job.agents.values():
        one.expect(0, 120)

    starts, steps = log.lines("start"), log.lines("step")
    assert [one["ranks"] for one in starts] == [3, 2, 4], job.said()
    assert job.agents[0].err.count(" in memory") == 2, job.said()
    states = {(one["ranks"], one["step"]): one["state"] for one in steps}
    for earlier_ranks, start in ((3, starts[1]), (2, starts[2])):
        assert start["state"] == states[earlier_ranks, start["step"]]
        assert len(set(start["random"])) == start["ranks"]
    epochs = collections.defaultdict(list)
    for kept in {one["step"]: one for one in steps}.values():
        epochs[kept["epoch"]] += kept["samples"]
    assert len(epochs) >= 2 and all(sorted(samples) == list(range(120)) for samples in epochs.values()), epochs


@RELEASE
def test_averages_on_the_first_and_on_the_last_rank_survive_other_world_sizes(run, ddlaunch, env):
    for steps, ranks in enumerate([2, 3, 2, 1, 2], 1):
        command = agent(ddlaunch, [SCRIPTS / "ranks_differ.py", "sizes", str(steps)], "--max-restarts=0",
                        workers_here=ranks)
        job = run(command, env={**env, "GLOO_SOCKET_IFNAME": "lo"}).expect(3, 120)
        lines = [json.loads(line) for line in job.out.splitlines()]
        assert [count for line in lines for count in line["counts"]] == [steps] * 6, job.err
        assert [line["updates"] for line in lines] == [steps] * ranks
        assert job.err.count("resuming from") == (steps > 1) and "`last`" not in job.err, job.err
        assert "`first" not in job.err and "`omitted`" not in job.err, job.err


@RELEASE
@pytest.mark.parametrize("wrapper", ["none", "ddp"])
def test_ranks_that_update_at_different_steps_pass_a_rehearsal_and_a_stop(run, ddlaunch, env, tmp_path, wrapper):
    def start():
        command = agent(ddlaunch, [SCRIPTS / "ranks_differ.py", "skipping", wrapper], "--max-restarts=0", job_id)
        job = run(command, env={**env, "GLOO_SOCKET_IFNAME": "lo"})
        wait_until(lambda: job.out.count('"step"') >= 2, lambda: job.err, 120)
        return job

    job_id = f"--rdzv-id=skipping{os.getpid()}"
    first = start()
    run([ddlaunch, "restart", job_id]).expect(0, 120)
    assert "was exact" in first.err, first.err
    first.signal(signal.SIGTERM)
    first.wait(120)
    second = start()
    (tmp_path / "enough").touch()
    reached = max(json.loads(line).get("step", 0) for line in first.out.splitlines())
    assert min(told(second, "start")) >= reached - 1, first.err + second.err
    assert all("drifted" in line for line in second.err.splitlines() if "warning" in line), second.err
    assert ("drifted" in first.err) == (wrapper == "ddp"), first.err
    assert "different steps" not in first.err and "failed" not in first.err, first.err


@pytest.fixture
def launch(run, ddlaunch, env):
    def start(case, *flags, restarts=0, ranks=1, **variables):
        command = agent(ddlaunch, [SCRIPTS / "training_faults.py", case], f"--max-restarts={restarts}",
                        "--restart-backoff=0", "--crash-loop-window=0", *flags, workers_here=ranks)
        return run(command, env={**env, "GLOO_SOCKET_IFNAME": "lo", **variables})

    return start


def told(job, key):
    lines = map(json.loads, job.expect(0, 120).out.splitlines())
    return [line[key] for line in lines if key in line]


@RELEASE
def test_trainings_in_a_row_survive_a_fault_in_one_and_a_fault_behind_the_last(launch, run, env, tmp_path):
    job = launch("folds", restarts=2)
    assert told(job, "start") in ([0, 0, 6, step, 0, 6, 6, 6] for step in (3, 4)), job.err
    plain = run([env["PYTHON_EXEC"], SCRIPTS / "training_faults.py", "folds"], env=env)
    assert told(job, "result") == told(plain, "result")
    assert [path.suffix for path in tmp_path.glob("snapshots/[!.]*")] == [".finished"] * 3


@pytest.mark.parametrize(("method", "ranks"), [("fork", 2), in_release("spawn", 1)])
def test_each_child_process_gets_its_own_fold(launch, run, env, method, ranks):
    job = launch("children", restarts=1, ranks=ranks, START_METHOD=method)
    assert told(job, "fold").count(1) in (6, 7), job.err
    plain = run([env["PYTHON_EXEC"], SCRIPTS / "training_faults.py", "children"], env={**env, "START_METHOD": "fork"})
    assert told(job, "result") == told(plain, "result")


@RELEASE
@pytest.mark.parametrize("named", [{}, {"IDENTITY": "one"}], ids=["by_command", "by_identity"])
def test_another_shape_is_named_and_leaves_the_snapshots(launch, tmp_path, named):
    def parts():
        return {path: path.read_bytes() for path in tmp_path.glob("snapshots/run*")}

    launch("sole", **named).wait(120)
    before = parts()
    for flags, difference in [((), "tensor shapes"), (("--resume=latest",), "model.weight")]:
        assert difference in launch("sole", *flags, restarts=2, DDLAUNCH_TEST_WIDTH="4", **named).expect(67, 120).err
    assert before and parts() == before


def test_new_state_needs_an_explicit_resume(launch):
    launch("sole").wait(120)
    assert "model.count" in launch("sole", DDLAUNCH_TEST_NEW_STATE="1").expect(67, 120).err
    job = launch("sole", "--resume=latest", restarts=1, DDLAUNCH_TEST_NEW_STATE="1")
    assert told(job, "start") in ([3, 3], [4, 4]) and "`best`, `model.count`" in job.err, job.err


@pytest.mark.fresh_start
@pytest.mark.parametrize(("generator", "verdict"), [
    ("torch", "is only partly confirmed: .* but PyTorch's random state"),
    in_release("python", "was exact")])
def test_a_shifted_random_state_is_reported_although_the_steps_do_not_use_it(launch, generator, verdict):
    job = launch("late_draw", restarts=1, GENERATOR=generator).expect(0, 120)
    assert re.search(verdict, job.err), job.err


@pytest.mark.fresh_start
@on_nccl("installed")
def test_a_training_on_a_gpu_resumes_in_a_fork_of_the_preloader_and_checks_itself(launch, gpus):
    job = launch("gpu", "--preload=torch._dynamo", restarts=1, **gpus.environment())
    assert told(job, "start") == [0, 4] and "was exact" in job.err, job.err
    assert told(job, "result") == told(launch("gpu", **gpus.environment()), "result")  # the fault comes only once


@RELEASE
def test_survivors_of_run_elastic_go_back_to_the_snapshot(launch):
    job = launch("elastic", restarts=2, ranks=2)
    assert told(job, "start") in ([0, 0, 4], [0, 0, 5]) and len(set(told(job, "pid"))) == 1, job.err
    assert told(job, "result") == told(launch("elastic", ranks=2), "result")  # each fault comes only once
