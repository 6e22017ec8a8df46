"""`ddlaunch replace-torchrun`, `python -m ddlaunch` and the link named accelerate, with a stand-in for torch.

With PyTorch and real tools: tests/interop/test_tools.py."""
import shutil
import signal

import pytest
from harness.fixtures import PYTHON, python_package
from harness.procfs import assert_nothing_left
from harness.venvs import Venv

ANNOUNCED = "ddlaunch: running in place of torchrun"
TORCH = {
    "__init__": "open('imported', 'w').close()\n",
    "distributed/__init__": "",
    "distributed/run": "run = None\ndef main(args=None): print('PyTorch')\nif __name__ == '__main__': main()\n",
    "distributed/elastic/multiprocessing/errors": "class ChildFailedError(Exception): pass\nProcessFailure = dict\n",
}
WORKER = "import os, sys\nos.write(1, f\"{os.environ['WORLD_SIZE']} {sys.prefix} {sys.argv[1:]}\\n\".encode())\n"
CALLS_MAIN = "python -c 'from torch.distributed.run import main; main(); print(\"returned\")'"
RUNS_AS_CODE = "python -m cProfile -o profile"


def install_torch(venv):
    for name, text in TORCH.items():
        path = venv.packages / "torch" / f"{name}.py"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)


@pytest.fixture
def venv(tmp_path):
    made = Venv(tmp_path / "venv", PYTHON, ["none"])  # Python 3.13 loads a codec for any .pth file with text
    install_torch(made)
    (tmp_path / "worker.py").write_text(WORKER)
    return made


@pytest.fixture
def shell(run, venv):
    return lambda line, **variables: run(venv.activated(line), env=variables)


@pytest.fixture
def replaced(shell, ddlaunch):
    shell(f"{ddlaunch} replace-torchrun").expect(0)


@pytest.mark.parametrize(("launcher", "imports_torch"), [
    ("torchrun", False),
    ("python -u -m torch.distributed.run", False),
    (CALLS_MAIN, True),
    (f"{RUNS_AS_CODE} venv/bin/torchrun", True),
    (f"{RUNS_AS_CODE} -m torch.distributed.run", True),
])
def test_each_way_starts_ddlaunch_once(replaced, shell, tmp_path, launcher, imports_torch):
    process = shell(f"{launcher} --nproc_per_node 2 worker.py 'a b' --nnodes").expect(0)
    assert process.out.splitlines()[:2] == 2 * [f"2 {tmp_path}/venv ['a b', '--nnodes']"]
    assert process.err.count(ANNOUNCED) == 1
    assert (tmp_path / "imported").exists() == imports_torch
    assert process.out.endswith("returned\n") == (launcher == CALLS_MAIN)
    assert (tmp_path / "profile").exists() == launcher.startswith(RUNS_AS_CODE)


def test_undo_leaves_the_environment_as_it_was(shell, ddlaunch, venv):
    def files():
        return {path: path.read_bytes() for path in venv.packages.parent.rglob("*") if path.is_file()}

    before = files()
    shell(f"{ddlaunch} replace-torchrun && {ddlaunch} replace-torchrun").expect(0)
    assert "PyTorch's again" in shell(f"{ddlaunch} replace-torchrun --undo").expect(0).out
    assert files() == before
    assert "was not replaced" in shell(f"{ddlaunch} replace-torchrun --undo").expect(0).out
    assert shell("torchrun worker.py").expect(0).out == "PyTorch\n"


def test_it_outlives_a_reinstall_of_torch(replaced, shell, venv):
    shutil.rmtree(venv.packages / "torch")
    assert "No module named 'torch'" in shell("python -c 'import torch.distributed.run'").expect(1).err
    install_torch(venv)
    assert ANNOUNCED in shell(f"{CALLS_MAIN} worker.py").expect(0).err


def test_other_programs_load_one_module_more(shell, ddlaunch):
    modules = "python -c 'import torch.distributed, sys; print(*sys.modules)'"
    before = shell(modules).expect(0).out.split()
    shell(f"{ddlaunch} replace-torchrun").expect(0)
    after = shell(modules).expect(0)
    assert (set(after.out.split()) - set(before), after.err) == ({"_ddlaunch_torchrun"}, "")


@pytest.mark.parametrize("is_attached", [True, False])
def test_under_an_editors_debugger_torchrun_itself_runs(replaced, shell, venv, is_attached):
    (venv.packages / "pydevd.py").write_text(f"def get_global_debugger(): return {is_attached or None}\n")
    process = shell("python -c 'import pydevd, torch.distributed.run as run; run.main()' worker.py").expect(0)
    assert (process.out == "PyTorch\n") == (process.err.count("a debugger is attached") == 1) == is_attached


def test_a_variable_switches_it_off(replaced, shell):
    process = shell("torchrun worker.py && python -m torch.distributed.run worker.py", DDLAUNCH_REPLACE_TORCHRUN="0")
    assert (process.expect(0).out, process.err) == ("PyTorch\nPyTorch\n", "")


@pytest.mark.parametrize("successor", [None, '#!/bin/sh\nexec torchrun "$@"\n'], ids=["removed", "calls back"])
def test_torchrun_itself_runs_when_the_launcher_is_gone(shell, ddlaunch, tmp_path, successor):
    shell(f"cp {ddlaunch} venv/bin/ && ddlaunch replace-torchrun && rm venv/bin/ddlaunch").expect(0)
    if successor:
        (tmp_path / "venv/bin/ddlaunch").write_text(successor)
        (tmp_path / "venv/bin/ddlaunch").chmod(0o755)
    process = shell("torchrun worker.py").expect(0)
    assert process.out == "PyTorch\n" and process.err.count("no longer exists, so PyTorch's torchrun runs") == 1


def test_ddlaunch_in_front_of_it_does_not_loop(replaced, shell, ddlaunch):
    process = shell(f"{ddlaunch} venv/bin/torchrun worker.py && {ddlaunch} python -m torch.distributed.run worker.py")
    assert len(process.expect(0).out.splitlines()) == 2 and ANNOUNCED not in process.err


@pytest.mark.parametrize("launcher", ["torchrun", CALLS_MAIN])
def test_the_exit_code_is_the_jobs(replaced, shell, launcher):
    process = shell(f"{launcher} --no-python sh -c 'exit 7'").expect(7)
    assert "Traceback" not in process.err and process.out == ""


@pytest.mark.parametrize(("number", "status"), [(signal.SIGTERM, 66), (signal.SIGKILL, 137)], ids=["TERM", "KILL"])
def test_the_job_ends_with_its_caller(replaced, shell, mark, tmp_path, number, status):
    worker = 'trap "touch told; exit" TERM; echo ready; while :; do sleep 0.05; done'
    process = shell(f"exec {CALLS_MAIN} --no-python sh -c '{worker}'")
    process.wait_for_text("ready", stream="out")
    process.signal(number)
    process.expect(status)
    assert_nothing_left(mark, 10)
    assert (tmp_path / "told").exists()


def test_an_environment_that_cannot_be_changed_is_named(run, ddlaunch, venv):
    assert "cannot run ./none" in run([ddlaunch, "replace-torchrun", "--python=./none"]).expect(2).err
    (venv.packages / "_ddlaunch_torchrun.py.new").mkdir()
    process = run([ddlaunch, "replace-torchrun", "--python", venv.python]).expect(2)
    assert f"cannot change {venv.python}" in process.err and not list(venv.packages.glob("_ddlaunch*.pth"))


def test_the_torchrun_of_another_environment_is_named(shell, ddlaunch, venv, tmp_path):
    other = Venv(tmp_path / "other", PYTHON, [])
    (venv.bin / "torchrun").unlink()
    assert f"{other.bin}/torchrun was not changed" in shell(f"{ddlaunch} replace-torchrun",
                                                            PATH=f"{other.bin}:/usr/bin:/bin").expect(0).err


@pytest.mark.release_only  # the package's library is built without sanitizers
@pytest.mark.parametrize("tool", [[], ["-m", "cProfile", "-o", "profile"]], ids=["plain", "profiled"])
def test_python_m_ddlaunch_gives_workers_that_python(run, venv, tmp_path, tool):
    process = run([venv.python, *tool, "-m", "ddlaunch", "worker.py"], env={"PYTHONPATH": python_package()})
    assert process.expect(0).out == f"1 {tmp_path}/venv []\n"
    assert (tmp_path / "profile").exists() == bool(tool)


@pytest.mark.release_only
def test_python_m_ddlaunch_becomes_the_launcher(run, venv):
    command = [venv.python, "-m", "ddlaunch", "--no-python", "sh", "-c", "echo $PPID"]
    process = run(command, env={"PYTHONPATH": python_package()})
    assert process.expect(0).out == f"{process.pid}\n"


@pytest.fixture
def accelerate(run, ddlaunch, tmp_path):
    """accelerate(texts, words…): through a link, with scripts of that name behind it in PATH."""

    def start(texts, *words):
        folders = [tmp_path / f"bin{number}" for number in range(len(texts) + 1)]
        for folder, text in zip(folders, [None, *texts], strict=True):
            folder.mkdir()
            if text is None:
                (folder / "accelerate").symlink_to(ddlaunch)
            else:
                (folder / "accelerate").write_text("#!/bin/sh\n" + text)
                (folder / "accelerate").chmod(0o755)
        return run(["/usr/bin/env", "accelerate", *words], env={"PATH": ":".join(map(str, folders))})

    return start


REAL = 'printf "[%s]" "$@"; exit 5'


@pytest.mark.parametrize("between", [[], [None], ['accelerate "$@"']], ids=["next", "second link", "calls back"])
@pytest.mark.parametrize("words", [["config", "a b"], []])
def test_a_link_named_accelerate_hands_on_other_commands(accelerate, between, words):
    assert accelerate([*between, REAL], *words).expect(5).out == "".join(f"[{word}]" for word in words or [""])


def test_that_link_keeps_launch(accelerate):
    assert "ddlaunch accelerate launch" in accelerate([REAL], "launch", "--help").expect(0).out


def test_that_link_says_when_there_is_no_other(accelerate):
    assert "PATH has no other accelerate" in accelerate([], "env").expect(2).err
