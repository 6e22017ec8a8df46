"""Secrets stay out of what ddlaunch prints and stores, and the workers' own output keeps them."""
import json
import re
import shutil
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, python_package

OF_RELEASE = Path(__file__).parents[1] / "data" / "secrets_0.6.0"

FAILING = """
import os, sys
raise OSError(f"{os.environ['HF_TOKEN']} {sys.argv[2]} password=made-up-{1 + 2}: No space left on device")
"""


def test_a_quoted_error_has_no_secrets_but_keeps_its_hint(run, ddlaunch, tmp_path):
    (tmp_path / "train.py").write_text(FAILING)
    job = run([ddlaunch, "--events=events", "--result-file=result", "--debug-log=debug", "--log-dir=logs",
               "--redirects=3", "--max-restarts=1", "--restart-backoff=0", "--env=HF_TOKEN=made-up-1", "--no-python",
               PYTHON, "train.py", "--api-key", "made-up-2"]).expect(1, 60)
    files = [tmp_path / "events", tmp_path / "result", tmp_path / "debug", *tmp_path.glob("logs/**/launcher.log")]
    assert len(files) == 5  # Each round has a launcher.log.
    for text in [job.err, *(path.read_text() for path in files)]:
        assert not re.search("made-up-[123]", text) and "OSError: *** *** password=***" in text
    assert "df -h" in job.err
    assert "made-up-1 made-up-2 password=made-up-3" in next(tmp_path.glob("logs/**/stderr.log")).read_text()


@pytest.mark.release_only  # the shared library is built without sanitizers
def test_a_warning_and_a_verdict_of_a_worker_have_no_secrets(run, ddlaunch, tmp_path):
    program = ("import os, ddlaunch\nfrom ddlaunch._lines import warn\n"
               "warn('odd ' + os.environ['HF_TOKEN'])\nddlaunch.do_not_retry('bad ' + os.environ['HF_TOKEN'])\nexit(1)")
    job = run([ddlaunch, "--events=events", "--no-python", PYTHON, "-B", "-c", program],
              env={"PYTHONPATH": python_package(), "HF_TOKEN": "made-up-1"}).expect(67, 60)
    for text in (job.err, (tmp_path / "events").read_text()):
        assert "made-up" not in text and "odd ***" in text and "bad ***" in text


@pytest.mark.release_only
def test_a_released_record_with_secrets_opens_by_its_name_and_is_not_quoted(run, ddlaunch, tmp_path):
    shutil.copytree(OF_RELEASE, tmp_path, dirs_exist_ok=True)
    arguments = (tmp_path / "arguments.txt").read_text().splitlines()
    [record] = tmp_path.glob("snapshots/*.record")
    assert "made-up-1" in record.read_text()

    def launch(*words, flags=()):
        job = run([ddlaunch, "--standalone", f"--python={PYTHON}", *flags, "train.py", *words],
                  env={"PYTHONPATH": python_package(), "PYTHONDONTWRITEBYTECODE": "1"}).expect(0, 60)
        assert "made-up" not in job.err
        return job

    listed = run([ddlaunch, "snapshots", "list", "snapshots", "--json"]).expect(0).out
    assert "made-up" not in listed and len(json.loads(listed)["trainings"]) == 1
    changed = launch(*(word.replace("made-up-1", "made-up-9") for word in arguments))
    assert changed.out == "0\n" and "--wandb_key ***" in changed.err
    assert launch(*arguments, flags=[f"--name={record.stem}"]).out + launch(*arguments).out == "10\n20\n"
    assert not any(b"made-up" in path.read_bytes() for path in tmp_path.glob("snapshots/*"))
