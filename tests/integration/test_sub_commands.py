"""`config`, `env` and `test`: what people use before and after a launch, and --config FILE with a real launch."""
import re

import pytest

from harness import messages
from harness.dialogue import talk
from harness.launching import PORT, no_trace
from harness.procfs import assert_nothing_left

SHOW = ["--no-python", "/bin/sh", "-c", 'echo "$RANK of $WORLD_SIZE: $A $B"']


def test_config_asks_and_its_file_starts_a_job(run, ddlaunch, tmp_path, environment):
    answers = "one\nmany\n2\n\nnone\n\nA=x y\n\n"
    status, seen = talk([ddlaunch, "config"], answers, tmp_path, environment)
    assert status == 0, seen
    assert f'"many" is {messages.NOT_A_COUNT}' in seen
    assert "ddlaunch --config ddlaunch.conf train.py" in seen
    text = (tmp_path / "ddlaunch.conf").read_text()
    assert "\nnproc-per-node: 2\n" in text and "\nenv: A=x y\n" in text
    process = run([ddlaunch, "--config", "ddlaunch.conf", "--env", "B=z", *SHOW]).expect(0)
    assert sorted(process.out.splitlines()) == ["0 of 2: x y z", "1 of 2: x y z"]


def test_config_leaves_files_alone(run, ddlaunch, tmp_path, environment):
    run([ddlaunch, "config", "--default", "--output", "a"]).expect(0)
    written = (tmp_path / "a").read_text()
    process = run([ddlaunch, "config", "--default", "--output", "a"]).expect(2)
    assert process.err == "ddlaunch: the file a already exists; use --force to replace it, or --output FILE\n"
    (tmp_path / "a").write_text("x")
    run([ddlaunch, "config", "--default", "--output", "a", "--force"]).expect(0)
    assert (tmp_path / "a").read_text() == written
    process = run([ddlaunch, "config", "--output", "b"]).expect(2)
    assert "needs a terminal to ask its questions; try --default" in process.err
    status, seen = talk([ddlaunch, "config", "--output", "b"], "one\n\x04", tmp_path, environment)
    assert status == 2 and "nothing was written" in seen
    assert not (tmp_path / "b").exists()


def test_config_from_accelerate(run, ddlaunch, tmp_path):
    (tmp_path / "a.json").write_text('{"distributed_type": "MULTI_CPU", "num_processes": 2, "use_cpu": true}')
    run([ddlaunch, "config", "--from", "accelerate", "a.json"]).expect(0)
    process = run([ddlaunch, "--config=ddlaunch.conf", "--no-python", "/bin/sh", "-c",
                   'echo "$WORLD_SIZE $ACCELERATE_USE_CPU"']).expect(0)
    assert process.out == "2 True\n" * 2


def test_typed_then_variables_then_file(run, ddlaunch, tmp_path):
    (tmp_path / "job.conf").write_text("nproc-per-node: 3\nmax-restarts: 3\nrole: file\nenv: A=file\nenv: B=file\n")
    process = run([ddlaunch, "--config=job.conf", "--role=typed", "--dry-run", *SHOW],
                  env={"PET_MAX_RESTARTS": "2", "A": "shell"}).expect(0)
    for line in ("workers           3 on this node, role typed (from job.conf:1: nproc-per-node)",
                 "--max-restarts           2 (from PET_MAX_RESTARTS)",
                 "A=shell  (environment, which overrides job.conf:4: env)",
                 "B=file  (job.conf:5: env)"):
        assert f"  {line}\n" in process.out, process.out


@pytest.mark.parametrize("text, complaint", [
    ("nproc-per-node: 2\nnnode: 1\n", r"job.conf:2: nnode: no such flag; .* nnodes\?"),
    ("\nnproc-per-node: two\n", 'job.conf:2: nproc-per-node: "two" .* auto, cpu or gpu')])
def test_bad_file_starts_nothing(run, ddlaunch, tmp_path, mark, text, complaint):
    (tmp_path / "job.conf").write_text(text)
    process = run([ddlaunch, "/bin/true"], env={"DDL_CONFIG": "job.conf"}).expect(2)
    assert re.fullmatch(f"ddlaunch: {complaint}\n", process.err), process.describe()
    assert_nothing_left(mark)


def test_test_on_one_node(run, ddlaunch, tmp_path):
    process = run([ddlaunch, "test", "--nproc-per-node=3"]).expect(0)
    assert process.out.startswith("test passed on ") and process.out.count("\n") == 1, process.describe()
    assert ": ranks 0 to 2 of 3 workers on 1 node, store at 127.0.0.1:" in process.out
    process = run([ddlaunch, "test", "--nproc-per-node=2", "train.py"]).expect(2)
    assert re.search("train.py.*: no such file", process.err), process.describe()


def test_test_on_two_hosts(cluster, ddlaunch):
    agents = [host.run([ddlaunch, "test", "--nnodes=2", f"--nproc-per-node={count}", f"--rdzv-endpoint=h0:{PORT}"])
              for host, count in zip(cluster(2), (1, 2))]
    said = [process.expect(0).out for process in agents]
    assert "test passed on h0: rank 0 of 3 workers on 2 nodes" in said[0]
    assert "test passed on h1: ranks 1 to 2 of 3 workers on 2 nodes" in said[1]


def test_test_says_what_is_wrong(run, ddlaunch):
    """Two workers that both believe to be rank 0."""
    process = run([ddlaunch, "--nproc-per-node=2", "--no-python", "/bin/sh", "-c",
                   'RANK=0 exec "$0" work-for-test', ddlaunch]).expect(1)
    assert ", rank 0: two workers have this rank" in process.err
    assert "test passed" not in process.out


def test_env_tells_the_machine_and_no_secrets(run, ddlaunch):
    process = run([ddlaunch, "env"], env={"DDL_ETCD_PASSWORD": "hush", "PET_RDZV_CONF": "user=a,password=hush",
                                          "DDL_ON_JOB_END": "tell hush", "NCCL_DEBUG": "INFO"}).expect(0, 60)
    no_trace(process)
    names = {line.split(" ")[0] for line in process.out.splitlines()}
    assert names >= {"ddlaunch", "module", "kernel", "distribution", "cpus", "memory", "cgroup", "limits", "interface",
                     "GPUs", "python", "packages", "NCCL", "variable"}, process.out
    assert "variable       NCCL_DEBUG=INFO\n" in process.out
    assert "variable       DDL_ETCD_PASSWORD=***\n" in process.out
    assert "hush" not in process.out


def test_the_short_help_fits_one_screen_and_the_long_one_has_all_of_its_flags(run, ddlaunch):
    short, whole = (run([ddlaunch, flag]).expect(0).out for flag in ("-h", "--help"))
    assert len(short.splitlines()) < 24 and max(map(len, short.splitlines())) <= 80
    assert {word for word in short.split() if word.startswith("--")} < set(whole.split())
    assert "--snapshots" in short


def test_help_explains_a_flag_and_refuses_an_unknown_one(run, ddlaunch):
    assert "DDL_HANG_TIMEOUT" in run([ddlaunch, "help", "--hang-timeout=auto"]).expect(0).out
    assert "--hang-timeout" in run([ddlaunch, "help", "hang-timout"]).expect(2).err


@pytest.mark.parametrize("secret", ["ab12" * 16, "correct horse (battery) staple", "c2VjcmV0" * 8 + "\r\nbW9yZQ==",
                                    "Xk3v9Qm2(Lp7zR8wT4aB)", "never import this one", "q8Zr5Tn2Lw0x\x00\xff(\n\x81"])
def test_a_token_file_named_token_is_never_run(run, ddlaunch, tmp_path, secret):
    (tmp_path / "token").write_text(secret + "\n", encoding="latin-1")
    for words, code in [("./token", 2), ("--standalone token", 2), ("--run-path token", 2), ("torchrun token", 2),
                        ("token --output token --force", 0)]:
        ended = run([ddlaunch, *words.split()]).expect(code)
        assert secret[:12] not in ended.out + ended.err
    assert secret[:12] not in (tmp_path / "token").read_text()


@pytest.mark.parametrize("name, text", [("token", "print('ran')"), ("token", "import os\nos.write(1, b'ran\\n')"),
                                        ("stop", "print ('ran');"), ("status", "exec('print(\"ran\")')  # go")])
def test_a_script_named_like_a_subcommand_is_still_run(run, ddlaunch, tmp_path, name, text):
    (tmp_path / name).write_text(text + "\n")
    assert run([ddlaunch, name]).expect(0).out == "ran\n"


@pytest.mark.parametrize("name, text", [("stop", "1\n"), ("status", "job j  running\n1.0s of training (92 %)\n"),
                                        ("status", "[" + "1, " * 500_000 + "1]")], ids=["number", "table", "large"])
def test_a_data_file_does_not_hide_the_subcommand_of_its_name(run, ddlaunch, tmp_path, mark, name, text):
    (tmp_path / name).write_text(text)
    assert run([ddlaunch, name, f"--rdzv-id={mark}"]).expect(1).err.startswith(f"ddlaunch: {name}: ")
