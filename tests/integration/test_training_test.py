"""`ddlaunch test --training` without PyTorch: its C++ training, on the host and on simulated GPUs."""
import os
import signal

import pytest
from harness.procfs import marked
from harness.simulated_gpu import on_nccl
from harness.training_test import NATIVE, TORCH, checks_in
from harness.waiting import wait_until

WITHOUT_TORCH = ["test", "--training", "--python=/bin/true"]

pytestmark = pytest.mark.release_only


@pytest.fixture
def scratch(tmp_path):
    (tmp_path / "scratch").mkdir()
    return tmp_path / "scratch"


def test_its_description_of_the_machine_has_what_a_report_from_a_gpu_needs(run, ddlaunch, tmp_path):
    (tmp_path / "venv/lib/python3.11/site-packages/transformers-5.1.dist-info").mkdir(parents=True)
    (tmp_path / "venv/bin").mkdir()
    (tmp_path / "venv/bin/python").symlink_to("/bin/true")
    settings = dict.fromkeys(["PYTORCH_CUDA_ALLOC_CONF", "CUDA_DEVICE_MAX_CONNECTIONS", "NVTE_FLASH_ATTN",
                              "FI_PROVIDER", "DDLAUNCH_STRICT"], "1")
    secrets = dict.fromkeys(["DDLAUNCH_TOKEN", "DDLAUNCH_CHECKPOINT_KEY"], "hush")
    variables = {**settings, **secrets, "PYTHON_EXEC": str(tmp_path / "venv/bin/python")}
    out = run([ddlaunch, "env"], env=variables).expect(0, 60).out
    assert all(f" {name}=1\n" in out for name in settings) and "hush" not in out, out
    assert "transformers 5.1" in out and f"pages of {os.sysconf('SC_PAGE_SIZE') // 1024} KiB" in out, out


@pytest.mark.tier("full")
def test_without_a_gpu_it_says_what_it_leaves_out(run, ddlaunch, scratch):
    variables = {"TMPDIR": str(scratch), "CUDA_VISIBLE_DEVICES": "", "DDL_RESUME": "never"}
    process = run([ddlaunch, *WITHOUT_TORCH], env=variables).expect(0, 120)
    checks = checks_in(process.out)
    assert checks["nodes"] == {"test": "passed"}, process.out
    assert (checks[NATIVE]["bytes"], checks[NATIVE]["GPU"]) == ("passed", "left out"), process.out
    assert checks[TORCH] == {"all checks": "left out"}, process.out
    assert process.out.startswith("ddlaunch ") and TORCH in process.out.splitlines()[-1]
    assert not process.err and not list(scratch.iterdir())


@pytest.mark.tier("full")
def test_an_interrupted_test_leaves_nothing(run, ddlaunch, scratch, mark):
    process = run([ddlaunch, *WITHOUT_TORCH], env={"TMPDIR": str(scratch)})
    wait_until(lambda: list(scratch.glob("ddlaunch-test.*/state")), "the training has begun", 60)
    process.signal(signal.SIGTERM)
    process.expect(128 + signal.SIGTERM)
    wait_until(lambda: not marked(mark), "its job has ended")
    assert not list(scratch.glob("ddlaunch-test.*"))


def test_a_training_that_cannot_start_fails_the_test(run, ddlaunch):
    process = run([ddlaunch, *WITHOUT_TORCH], env={"TMPDIR": "/proc/absent"}).expect(1, 60)
    assert checks_in(process.out)[NATIVE]["restart"] == "FAILED" and "/proc/absent" in process.out


@pytest.mark.tier("release")
@on_nccl("installed")
@pytest.mark.parametrize("fault", ["async_copy_error", "no_pinning"])
def test_slower_copies_from_one_of_the_gpus_fail_the_test(cluster, ddlaunch, gpus, fault):
    """The job itself only warns, and resumes with the right bytes."""
    (host,) = cluster(1)
    gpus.inject(host, 1, fault)
    process = host.run([ddlaunch, *WITHOUT_TORCH], env=gpus.environment(count=2, exchange=True)).expect(1, 180)
    checks = checks_in(process.out)[NATIVE]
    assert (checks["snapshots"], checks["bytes"]) == ("FAILED", "passed") and "GPU" not in checks, process.out


@on_nccl("installed", full=())
def test_a_copy_with_a_wrong_bit_fails_the_test(cluster, ddlaunch, gpus):
    (host,) = cluster(1)
    gpus.inject(host, 0, "wrong_copy")
    process = host.run([ddlaunch, *WITHOUT_TORCH], env=gpus.environment(count=1, exchange=True)).expect(1, 180)
    assert checks_in(process.out)[NATIVE]["bytes"] == "FAILED", process.out


@pytest.mark.tier("release")
def test_a_python_that_crashes_fails_the_test(run, ddlaunch):
    process = run([ddlaunch, "test", "--training", "--python=/bin/false"], env={"CUDA_VISIBLE_DEVICES": ""})
    assert "/bin/false failed" in process.expect(1, 120).out, process.describe()
