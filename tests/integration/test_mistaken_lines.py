"""Mistakes on the command line that can be told only by looking at files, or by running the program."""
import shutil
import subprocess
import sys

import pytest


def errors_of(command, folder):
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 2, done.stderr
    return done.stderr


@pytest.mark.parametrize("flag", ["--log-dir", "--rdzv-id", "--role"])
@pytest.mark.parametrize("arguments", [[], ["--lr", "1"], ["data.txt"], ["--data", "data/train"]])
def test_a_flag_that_has_taken_a_compiled_program_is_blamed(ddlaunch, tmp_path, flag, arguments):
    shutil.copy("/bin/true", tmp_path / "train")
    errors = errors_of([ddlaunch, flag, "./train", *arguments], tmp_path)
    assert errors.startswith(f"ddlaunch: {flag}: needs a value") and 'but got "./train"' in errors


def test_a_directory_as_a_value_hides_no_later_mistake(ddlaunch, tmp_path):
    (tmp_path / "logs").mkdir()
    errors = errors_of([ddlaunch, "--log-dir", "./logs", "--lr", "1"], tmp_path)
    assert errors.startswith("ddlaunch: --lr: no such flag")


@pytest.mark.parametrize(("words", "is_ours"), [(["torch.distributed.launch", "train.py"], True),
                                                (["train.py", "--local-rank=${local_rank}"], False)])
def test_only_a_rank_argument_that_ddlaunch_added_is_called_so(ddlaunch, tmp_path, words, is_ours):
    (tmp_path / "train.py").write_text("import argparse\nargparse.ArgumentParser().parse_args()\n")
    errors = errors_of([ddlaunch, "--python", sys.executable, *words], tmp_path)
    assert "unrecognized arguments: --local-rank=0" in errors
    assert ("ddlaunch added --local-rank" in errors) == is_ours
