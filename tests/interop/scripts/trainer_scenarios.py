"""Many trainings of snapshot_FRAMEWORK.py in one process, since importing a framework takes longer than any of them.

A failure is an exception, and the next call stands for the next launch. Arguments: FRAMEWORK [a scenario's name…]
A finished training is recognised only at the same place in the program, so one loop makes the calls that reopen it.
"""
import contextlib
import functools
import gc
import glob
import importlib
import itertools
import json
import os
import sys
import traceback
from pathlib import Path

import ddlaunch
import next_launch
import step_log
import trainer_cases
from ddlaunch import _lines
from ddlaunch.pytorch.trainers.training import replaced

FRAMEWORK = sys.argv[1]
WANTED = sys.argv[2:]
IS_TRAINER = FRAMEWORK == "trainer"
LIGHTNING_HOOKS = ["averaging subclass logged", "ema validators", "swa epochs exporting", "unfreezing",
                   "replacing peeking noise", "pruning", "configure precision=bf16-mixed", "opening"]
TOP = Path.cwd()
script = importlib.import_module(f"snapshot_{FRAMEWORK}")
names = itertools.count()
gc.freeze()  # DeepSpeed collects garbage at each start


class Folder:
    def __init__(self, words=""):
        self.words, self.path = words, TOP / f"folder{next(names)}"
        self.path.mkdir(exist_ok=True)
        self.notes = set()

    def train(self, words=""):
        """The first step that was made."""
        os.chdir(self.path)
        log = Path(f"steps.{step_log.RANK}")
        log.write_text("")
        os.environ["TRAINING_LOG"] = str(log)
        trainer_cases.choose(f"snapshots=all {self.words} {words}".split())
        next_launch.begin()
        sys.argv[1:] = [word for word in words.split() if word.startswith(("lr=", "accumulation="))]
        with contextlib.suppress(trainer_cases.Failure, SystemExit):
            script.main()
        ddlaunch.barrier()
        notes = [json.loads(line) for line in log.read_text().splitlines()]
        self.notes |= {(str(note["step"]).zfill(3), note["digest"]) for note in notes}
        return notes[0]["step"]

    def checkpoints(self):
        return sorted(str(path.relative_to(self.path)) for name in ("checkpoint-*", "*.ckpt")
                      for path in self.path.rglob(name))

    def expect_an_undisturbed_run(self):
        reference = Folder(self.words)
        reference.train("reference")
        assert self.notes == reference.notes, sorted(self.notes ^ reference.notes)[:4]
        assert self.checkpoints() == reference.checkpoints(), (self.checkpoints(), reference.checkpoints())
        assert (self.path / "saves").read_text() == (reference.path / "saves").read_text()


def expect(actual, expected):
    assert actual == expected, (actual, expected)


def resumes_at_every_step(words):
    job, steps = Folder(words), range(2, 13)
    firsts = [job.train(f"fail={place}") for place in (*(f"step{step}" for step in steps), "end", "never")]
    # A stateful loader allows no snapshot before an epoch's first batch.
    expect(firsts, [1, *(step - (words == "stateful" and step % 5 == 1) for step in steps), "end"])
    job.expect_an_undisturbed_run()


def resumes_once(words):
    job = Folder(words)
    expect([job.train("fail=step8"), job.train()], [1, 8])
    job.expect_an_undisturbed_run()


def resumes_in_each_epoch(words):
    job = Folder(words)
    firsts = [job.train(f"fail={place}") for place in ("step3", "step8", "step11", "end", "never")]
    expect(firsts, [1, 3, 8, 11, "end"])
    job.expect_an_undisturbed_run()


def sharded_checkpoints_count_if_whole(words):
    job = Folder(f"{words} accumulation=1")
    expect([job.train("fail=step10"), job.train("fail=step10")], [1, 9])
    ddlaunch.barrier()
    if step_log.RANK == 0:
        (last_file,) = [*job.path.rglob("meta.pt"), *job.path.rglob("latest")]
        last_file.unlink()
    expect(job.train(), 1)


def a_second_fault_keeps_a_checkpoints_random_state():
    job, reference = Folder(), Folder()
    for folder in (job, reference):
        folder.train("snapshots=none fail=step6")
    expect([job.train("fail=step5"), job.train("fail=step6"), reference.train("fail=step6")], [5, 5, 5])
    expect(job.notes, reference.notes)


def an_early_stop_is_not_undone():
    job = Folder("early")
    expect([job.train(f"fail={place}") for place in ("step6", "end", "never")], [1, 6, "end"])
    assert len(job.notes) < step_log.STEPS
    job.expect_an_undisturbed_run()


def another_stop_is_continued():
    job = Folder()
    expect([job.train("stop=7"), job.train()], [1, 7])


def a_stop_at_a_checkpoint_is_not_continued_from_the_best_model():
    job = Folder()
    expect([job.train("stop=8"), job.train("fail=step9"), job.train()], [1, 9, 9])


def another_trainings_best_model_is_not_loaded():
    job, lines = Folder(), []
    job.train("fail=step11")
    job.train("lr=0.02 fail=step11")
    with replaced(_lines, "_tell", lambda line, is_warning: lines.append(line)):
        expect(job.train("stop=11"), 11)
    assert any("best checkpoint" in line for line in lines), lines


def a_resume_from_a_checkpoint_keeps_the_csv_rows():
    job = Folder("csv snapshots=none epochs")
    expect([job.train("fail=step8"), job.train()], [1, 6])
    expect(len((job.path / "logs/version_0/metrics.csv").read_text().splitlines()), 1 + 3)


def another_training_starts_anew():
    job = Folder()
    expect([job.train("fail=step7"), job.train("fail=step3 lr=0.02"), job.train("accumulation=3")], [1, 1, 1])


def without_snapshots_only_its_own_checkpoints_count():
    job = Folder("snapshots=none")
    job.train("lr=0.02")
    expect([job.train("fail=step2"), job.train("fail=step7"), job.train()], [1, 1, 5])


def a_named_checkpoint_wins_until_its_training_has_snapshots():
    job = Folder()
    job.train("fail=step11")
    older = "out/checkpoint-4" if IS_TRAINER else glob.glob("lightning_logs/*/checkpoints/*step=4.ckpt")[0]
    expect([job.train(f"fail=step7 resume={older}"), job.train(f"resume={older}")], [5, 7])


def the_newest_checkpoint_stands_for_the_newest_state():
    job = Folder()
    job.train("fail=step11")
    expect(job.train("fail=step12 resume=" + ("out/checkpoint-8" if IS_TRAINER else "last")), 11)


def a_later_checkpoint_wins_over_snapshots():
    job = Folder()
    job.train("fail=step3")
    job.train("snapshots=none fail=step11")
    expect(job.train(), 9 if IS_TRAINER else 10)


def no_step_follows_the_snapshot_of_a_stop():
    """Only Lightning handles SIGTERM."""
    job = Folder("accumulation=1")
    job.train("sigterm=3")
    expect((len(job.notes), job.train()), (3, 4))


def main():
    variants = ["noise scaler", "noise workers epochs", "stream noise"]
    variants += ["adapters"] if IS_TRAINER else ["stateful", "generator manual bar", "workers persistent"]
    scenarios = {words: lambda words=words: resumes_at_every_step(words) for words in variants}
    once = ["tuning"] if IS_TRAINER else ["tuning", "stream limited", "growing", "manual alternating"]
    scenarios.update({words: lambda words=words: resumes_once(words) for words in once})
    scenarios.update({one.__name__: one for one in (
        an_early_stop_is_not_undone, another_stop_is_continued, another_training_starts_anew,
        without_snapshots_only_its_own_checkpoints_count, a_named_checkpoint_wins_until_its_training_has_snapshots,
        the_newest_checkpoint_stands_for_the_newest_state, a_later_checkpoint_wins_over_snapshots)})
    if IS_TRAINER:
        scenarios["second fault"] = a_second_fault_keeps_a_checkpoints_random_state
        scenarios["stop at a checkpoint"] = a_stop_at_a_checkpoint_is_not_continued_from_the_best_model
        if "replaced best model" in WANTED:  # It ends the job, unless that allows inexact resumes.
            scenarios["replaced best model"] = another_trainings_best_model_is_not_loaded
    else:
        scenarios["csv"] = a_resume_from_a_checkpoint_keeps_the_csv_rows
        scenarios["sigterm"] = no_step_follows_the_snapshot_of_a_stop
        scenarios.update({words: lambda words=words: resumes_in_each_epoch(words) for words in LIGHTNING_HOOKS})
        for name in set(WANTED) - scenarios.keys():  # any words of the script
            scenario = sharded_checkpoints_count_if_whole if "snapshots=none" in name else resumes_in_each_epoch
            scenarios[name] = functools.partial(scenario, name)
    failed = []
    for name in WANTED or scenarios:
        try:
            scenarios[name]()
        except Exception:
            failed.append(name)
            print(f"FAILED {name}: {traceback.format_exc()}", file=sys.stderr, flush=True)
        else:
            print(f"passed {name}", file=sys.stderr, flush=True)
    ddlaunch.barrier()
    sys.exit(f"failed: {failed}" if failed else 0)


main()
