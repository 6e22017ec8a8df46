"""The manifests of examples/kubernetes, applied as they are to a real Kubernetes. DDLAUNCH_FAULT_FIRST is the seed."""
import itertools
import os
import random
import subprocess
import sys
import time
from pathlib import Path

import pytest
from harness.fixtures import ROOT
from harness.kubernetes import (EXAMPLES, LABEL, PATIENCE, TOOLS, ExampleJob, Kubernetes, why_no_kubernetes,
                                why_no_tools)
from harness.repeats import in_release

sys.path.append(str(ROOT / "tests/docs"))
from pages import named_block

SCRIPTS = Path(__file__).resolve().parent / "scripts"
WITHOUT_TORCH = SCRIPTS / "train_without_torch.py"
FETCH = """import sys, urllib.request
answer = urllib.request.urlopen(sys.argv[1])
print("status", answer.status)
print(answer.read().decode())"""
HEAD = 0
ROUNDS_PER_TERM = 1_000_000
namespace_numbers = itertools.count()

newest_torch = pytest.mark.parametrize("torch_python", ["newest"], indirect=True)
short_dns_cache = pytest.mark.parametrize("lab", [2], indirect=True, ids=["dns2"])
usual_dns_cache = pytest.mark.parametrize("lab", [30], indirect=True, ids=["dns30"])


@pytest.fixture(scope="module")
def labs():
    """The running lab by the seconds of its DNS cache; one at a time."""
    running = {}
    yield running
    for one in running.values():
        one.close()


@pytest.fixture
def lab(request, labs, tmp_path_factory, ddlaunch, torch_python):
    if reason := why_no_kubernetes():
        pytest.skip(reason)
    if request.param not in labs:
        while labs:
            labs.popitem()[1].close()
        labs[request.param] = Kubernetes(tmp_path_factory.mktemp("kubernetes"), ddlaunch, torch_python, request.param)
        labs[request.param].wait_until_ready()
    return labs[request.param]


@pytest.fixture
def apply(lab, tmp_path):
    """apply(name, script): the Job of that manifest, with the script as its train.py. Pods' logs stay in tmp_path."""
    jobs = []

    def start(name, script, has_token=True):
        lab.build_image(script)
        jobs.append(ExampleJob(lab, name, f"team{next(namespace_numbers)}"))
        applied = jobs[-1].apply(has_token)
        assert name != "fixed" or applied == named_block("docs/guide/kubernetes.md", "applied").text
        return jobs[-1]

    yield start
    for job in jobs:
        for pod, lines in job.logs().items():
            (tmp_path / f"{pod}.log").write_text("\n".join(lines))
        print(job.describe())
        job.delete()


def assert_completes_without_a_counted_failure(job, seconds=PATIENCE):
    end = job.wait_for_end(seconds)
    assert end["type"] == "Complete", end
    assert not job.status().get("failed")


def assert_one_world_at_a_time(worlds):
    for world in worlds:
        lines = [(rank, text) for _, rank, text in world.lines]
        assert len(set(lines)) == len(lines), f"round {world.generation} has a rank twice"
    for earlier, later in itertools.pairwise(worlds):
        assert earlier.lines[-1][0] < later.lines[0][0], f"rounds {earlier.generation} and {later.generation} overlap"


def assert_each_world_resumes(worlds):
    """At the last step that rank 0 has logged, or at the next checkpoint if it was stopped before it could log that."""
    saved = 0
    for world in worlds:
        (start,) = set(map(int, world.said("starts after step ").values()))
        assert start in (saved, saved + 5), f"round {world.generation}"
        saved = int(world.said("step ").get(0, str(start)).split()[0])


def lose(job, size, fault, index):
    """Returns once a new world of the full size trains."""
    before = job.worlds()[-1]
    fault(index)
    return job.wait_for_world(size, after=before)


@newest_torch
@short_dns_cache
@pytest.mark.parametrize(("name", "size", "evicted", "killed", "has_token"), [
    in_release("fixed", 8, HEAD, 5, True), ("elastic", 4, 2, HEAD, True), in_release("elastic", 4, 2, HEAD, False)])
def test_a_job_survives_an_eviction_and_a_kill(apply, name, size, evicted, killed, has_token):
    job = apply(name, WITHOUT_TORCH, has_token)
    job.wait_for_world(size)
    lose(job, size, job.evict, evicted)
    lose(job, size, job.kill, killed)

    job.wait_for_output(f'"world_size":{size},', 1, "ddlaunch", "status", "--json")
    other = f"http://{name}-3.{name}:9400"
    job.wait_for_output(f"\nddlaunch_world_size {size}\n", 1, "python", "-c", FETCH, f"{other}/metrics")
    metrics = job.kubectl("exec", job.pod(1)["metadata"]["name"], "--", "python", "-c", FETCH, f"{other}/metrics")
    assert job.pod(1)["metadata"]["labels"][f"{LABEL}controller-uid"] not in metrics, "that is the job's token"
    job.wait_for_output("status 200\n", 1, "python", "-c", FETCH, f"{other}/healthz")

    (job.volume / "finish").touch()
    assert_completes_without_a_counted_failure(job)
    assert_one_world_at_a_time(job.worlds())


@newest_torch
@short_dns_cache
def test_an_error_of_one_worker_fails_the_job_and_is_described(apply):
    job = apply("elastic", WITHOUT_TORCH)
    job.wait_for_world(4)
    rounds = len(job.worlds())
    (job.volume / "fail.2").touch()
    end = job.wait_for_end()
    assert (end["type"], end["reason"]) == ("Failed", "PodFailurePolicy")
    assert "exit code 1 " in job.kubectl("describe", "job", "elastic")
    assert "ValueError: shard 17 has no labels" in job.kubectl("describe", "pods")
    assert len(job.logs()) == 4, "a pod was replaced"
    assert len(job.worlds()) == rounds


@pytest.mark.tier("release")
@pytest.mark.alone
@newest_torch
@usual_dns_cache
def test_pytorch_on_8_pods_survives_20_evictions_and_20_kills(apply):
    seed = int(os.environ.get("DDLAUNCH_FAULT_FIRST", "1"))
    chance = random.Random(seed)
    job = apply("fixed", EXAMPLES / "train.py")
    faults = [(fault, index) for fault in (job.evict, job.kill)
              for index in [HEAD] * 3 + chance.choices(range(1, 8), k=17)]
    chance.shuffle(faults)
    job.wait_for_world(8)
    for number, (fault, index) in enumerate(faults, 1):
        began = time.monotonic()
        world = lose(job, 8, fault, index)
        print(f"seed {seed}, fault {number}: {fault.__name__} pod {index}; "
              f"round {world.generation} trains after {time.monotonic() - began:.0f} s", flush=True)
    assert_completes_without_a_counted_failure(job, 3 * PATIENCE)

    worlds = job.worlds()
    assert_one_world_at_a_time(worlds)
    assert_each_world_resumes(worlds)
    assert len(worlds[-1].said("done")) == 8
    assert len(job.logs()) == 8 + len(faults), "a pod without a fault was replaced"
    assert [world.generation % ROUNDS_PER_TERM for world in worlds] == list(range(1, len(faults) + 2))


@pytest.mark.tier("release")
@newest_torch
def test_the_example_resumes_with_another_number_of_ranks(run, ddlaunch, tmp_path, torch_python):
    def train(ranks, steps):
        return run([ddlaunch, "--standalone", f"--nproc-per-node={ranks}", "--python", torch_python,
                    EXAMPLES / "train.py", f"--checkpoint={tmp_path}/model.pt", "--pause=0", f"--steps={steps}"],
                   env={"CUDA_VISIBLE_DEVICES": ""}).expect(0, PATIENCE).out

    assert "rank 0/1: step 7 " in train(1, 7)
    assert train(2, 12).count(": starts after step 7\n") == 2


def test_the_manuals_two_commands_fit_the_examples():
    build, apply = (line.split() for line in named_block("docs/guide/kubernetes.md", "first-job").commands())
    dockerfile = ROOT / build[build.index("-f") + 1]
    assert f"image: {build[build.index('-t') + 1]}\n" in (ROOT / apply[-1]).read_text()
    copied = [line.split()[1] for line in dockerfile.read_text().splitlines() if line.startswith("COPY ")]
    assert all((ROOT / source).exists() for source in copied if not source.startswith("--from"))


def test_the_manifest_for_kubeflow_trainer_fits_its_schema():
    if reason := why_no_tools():
        pytest.skip(reason)

    def check(manifest):
        return subprocess.run([TOOLS / "bin" / "python", SCRIPTS / "check_trainer_schema.py"], input=manifest,
                              capture_output=True, text=True, check=False)

    manifest = (EXAMPLES / "trainer.yaml").read_text()
    checked = check(manifest)
    assert checked.stdout.split() == ["TrainingRuntime", "TrainJob"], checked.stderr
    assert "unknown field" in check(manifest.replace("onExitCodes", "onExitCode")).stderr
