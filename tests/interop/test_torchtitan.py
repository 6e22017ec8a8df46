"""examples/torchtitan under torchtitan's own training loop, with FSDP2 on two ranks."""
import json
import random
from pathlib import Path

import pytest
from harness.fixtures import ROOT, python_package
from harness.launching import agent

SCRIPTS = Path(__file__).resolve().parent / "scripts"
RANKS, STEPS = 2, 14
WORDS = [f"w{number}" for number in range(100)]


@pytest.fixture
def data(tmp_path):
    """Random texts, and a tokenizer that has a token for each word."""
    chance = random.Random(0)
    rows = [{"text": " ".join(chance.choices(WORDS, k=chance.randint(3, 30)))} for _ in range(200)]
    (tmp_path / "rows.json").write_text("\n".join(map(json.dumps, rows)))
    vocabulary = {word: number for number, word in enumerate(["<s>", "</s>", *WORDS])}
    tokenizer = {"pre_tokenizer": {"type": "WhitespaceSplit"},
                 "model": {"type": "WordLevel", "vocab": vocabulary, "unk_token": WORDS[0]}}
    (tmp_path / "tokenizer").mkdir()
    (tmp_path / "tokenizer/tokenizer.json").write_text(json.dumps(tokenizer))
    (tmp_path / "tokenizer/tokenizer_config.json").write_text(json.dumps({"bos_token": "<s>", "eos_token": "</s>"}))


@pytest.fixture
def train(run, ddlaunch, torchtitan_python, tmp_path, data):
    """Returns the ended job, and the notes of its steps."""

    def start(name, *arguments, killed_steps=()):
        log = tmp_path / f"{name}.steps"
        env = {"PYTHONPATH": f"{python_package()}:{SCRIPTS}:{ROOT / 'examples/torchtitan'}",
               "PYTHON_EXEC": torchtitan_python, "OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo",
               "HF_HUB_OFFLINE": "1", "HF_HOME": str(tmp_path / "cache"), "TORCHDYNAMO_DISABLE": "1",
               "TRAINING_STEPS": str(STEPS), "TRAINING_LOG": str(log), "KILLED_STEPS": json.dumps(killed_steps)}
        program = ["-m", "torchtitan.train", "--module", "titan_job", "--config", "tiny", "--output-dir", name]
        command = agent(ddlaunch, [*program, *arguments], f"--max-restarts={len(killed_steps)}", workers_here=RANKS)
        job = run(command, env=env).expect(0, 300)
        return job, [json.loads(line) for line in log.read_text().splitlines()]

    return start


@pytest.mark.tier("release")
def test_the_newer_of_snapshot_and_checkpoint_gives_the_same_bits_after_a_kill(train, tmp_path):
    """The snapshot of step 6 is newer than the checkpoint of step 4, and older than that of step 8."""
    _, plain = train("plain")
    expected = {(note["rank"], note["step"]): note["digest"] for note in plain}
    assert len(set(expected.values())) == RANKS * STEPS

    job, notes = train("killed", "--override", "titan_snapshots.snapshots", killed_steps=[8, 11])
    steps = [note["step"] for note in notes if note["rank"] == 1]
    assert steps == [*range(1, 9), *range(7, 12), *range(9, STEPS + 1)], job.err
    assert [note for note in notes if note["digest"] != expected[note["rank"], note["step"]]] == [], job.err
    assert "step 6 was exact" in job.err and "is not named" not in job.err, job.err
    assert [path.suffix for path in tmp_path.glob("snapshots/[!.]*")] == [".finished"]
