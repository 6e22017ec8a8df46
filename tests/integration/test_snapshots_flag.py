"""How the import hook of --snapshots reaches a program, with stand-ins for the trainers."""
import shutil
from pathlib import Path

import pytest
from harness.builds import checked
from harness.fixtures import PYTHON, python_package
from harness.hooked import HOOKED, PROGRAM, RECORDS_CALLS, TRAINERS, write_program, write_trainers
from harness.launching import PORT, agent, launch_on
from harness.preloading import FAILS_ONCE, project  # noqa: F401  (a fixture)
from harness.venvs import Venv

pytestmark = pytest.mark.release_only  # a build with sanitizers has no Python package

NO_TRAINER = "--snapshots had no effect"


@pytest.fixture
def shell(run, ddlaunch, tmp_path):
    """shell(line): the line succeeds, in a folder with train.py."""
    write_program(tmp_path)
    path = f"{Path(ddlaunch).parent}:/usr/bin:/bin"
    return lambda line, **variables: run(["bash", "-ec", line], env={"PATH": path, **variables}).expect(0, 30)


@pytest.mark.parametrize("line", [
    "ddlaunch --snapshots --standalone --nproc-per-node=2 train.py",
    "ddlaunch --snapshots --standalone --nproc-per-node=2 --hang-timeout=600 --max-restarts=1 -m train",
    "ddlaunch --snapshots --standalone --nproc-per-node=2 --env=PYTHONPATH=src train.py",
    "echo snapshots: true >job.conf; ddlaunch --config=job.conf --standalone --nproc-per-node=2 train.py",
    "ddlaunch accelerate launch --snapshots --multi_gpu --num_processes=2 --main_process_port=$PORT train.py",
    "ddlaunch deepspeed --snapshots --num_gpus=2 --master_port=$PORT train.py",
])
def test_each_kind_of_line_takes_the_flag(shell, loopback_port, line):
    done = shell(line, PORT=str(loopback_port))
    assert done.out == 2 * HOOKED and "snapshots" not in done.err


RESUMES = """
import ddlaunch, os
os.environ["LOCAL_WORLD_SIZE"] = "1"  # as Accelerate does
snapshots = ddlaunch.Snapshots("snapshots")
if not (newest := snapshots.resume()):
    snapshots.take(7, b"state")
    snapshots.wait()
    raise SystemExit(1)
print(newest.step)
"""


@pytest.mark.parametrize("line", ["accelerate launch --num_processes=1 --max_restarts=1",
                                  "deepspeed --num_gpus=1 --master_port=$PORT --max-restarts=1"])
def test_snapshots_work_without_torchruns_variables(shell, tmp_path, loopback_port, line):
    (tmp_path / "train.py").write_text(RESUMES)
    assert shell(f"ddlaunch {line} --snapshots train.py", PORT=str(loopback_port)).out == "7\n"


def test_a_trainer_is_refused_where_the_adapters_cannot_load(shell, tmp_path):
    (tmp_path / "torch.py").write_text("raise ImportError('too old')")
    (tmp_path / "train.py").write_text("from transformers.trainer import Trainer\nprint(Trainer().train())")
    refused = shell("ddlaunch --snapshots --standalone train.py || test $? = 67")
    assert not refused.out and "too old" in refused.err and "--allow-inexact" in refused.err
    done = shell("ddlaunch --snapshots --allow-inexact --standalone train.py")
    assert done.out == "plain\n" and done.err.count("\n") == 1 and "too old" in done.err


def test_the_variable_serves_a_tool_that_calls_torchrun(shell, tmp_path):
    packages = Venv(tmp_path / "venv", PYTHON, []).packages
    (packages / "torch/distributed").mkdir(parents=True)
    for name in ("__init__", "distributed/__init__", "distributed/run"):
        (packages / f"torch/{name}.py").touch()
    done = shell(". venv/bin/activate; ddlaunch replace-torchrun >&2; DDL_SNAPSHOTS=1 torchrun --standalone train.py")
    assert done.out == HOOKED


@pytest.mark.parametrize("script", [
    "export PYTHONPATH=src; python3 train.py",
    ". venv/bin/activate; unset PYTHONPATH; exec python -m train",
    "LD_PRELOAD=libm.so.6 PYTHONPATH=src:$PYTHONPATH python3 train.py",
    "python3 -c 'import os; os.environ[\"PYTHONPATH\"] = \"src\"; os.system(\"python3 train.py\")'",
])
def test_the_hook_passes_a_wrapper(shell, tmp_path, script):
    Venv(tmp_path / "venv", PYTHON, [])
    done = shell('ddlaunch --snapshots --standalone --no-python sh -c "$SCRIPT"', SCRIPT=script, PYTHONPATH="lib")
    assert (done.out, done.err) == (HOOKED, "")


def test_a_wrapper_finds_an_unset_pythonpath_unset(shell, tmp_path):
    (tmp_path / "wrap.py").write_text("import os; print(os.getenv('PYTHONPATH', 'unset'))\n"
                                      "os.system('python3 train.py')")
    assert shell("ddlaunch --snapshots --standalone wrap.py").out == "unset\n" + HOOKED
    assert shell("ddlaunch --snapshots --standalone --no-python sh -c 'echo ${PYTHONPATH-unset}'").out == "unset\n"


@pytest.mark.tier("full")
def test_a_program_with_a_sanitizer_still_starts(shell, tmp_path):
    (tmp_path / "tool.c").write_text("int main(void) { return 0; }")
    checked("cc", "-fsanitize=address", "tool.c", "-o", "tool", cwd=tmp_path)
    shell("ddlaunch --snapshots --standalone --no-python ./tool", ASAN_OPTIONS="detect_leaks=0")


@pytest.mark.parametrize("program", ["python3 -E train.py", "env -i python3 train.py", "python3 -I -c pass",
                                     "python3 -c 'import transformers.trainer'"])
def test_one_line_says_that_no_trainer_was_seen(shell, program):
    done = shell(f"ddlaunch --snapshots --standalone --nproc-per-node=2 --no-python {program}")
    assert done.err.count(NO_TRAINER) == 1


def test_a_program_that_takes_snapshots_itself_gets_no_such_line(shell, tmp_path):
    (tmp_path / "own.py").write_text("import ddlaunch\nddlaunch.Snapshots('snapshots').resume()")
    assert "--snapshots" not in shell("ddlaunch --snapshots --standalone own.py").err


def test_without_the_flag_nothing_is_touched(shell):
    done = shell("ddlaunch --standalone train.py; ddlaunch --standalone --no-python printenv", DDL_SNAPSHOTS="0")
    assert done.out.startswith("plain\n") and done.err == ""
    assert not any(name in done.out for name in ("PYTHONPATH", "LD_PRELOAD", "DDLAUNCH_HOOK"))


METHODS_ARE_KEPT = f"""
import importlib, inspect, pickle, sys
modules = {{importlib.import_module(name): method for name, method in {TRAINERS}.items()}}
assert "ddlaunch" not in sys.modules
{RECORDS_CALLS}
for module, name in modules.items():
    method = getattr(module.Trainer, name)
    assert str(inspect.signature(method)) == "(self, work=None, *, steps: int = 1) -> str"
    assert (method.__doc__, method.mark) == ("Trains.", 7) and "work()" in inspect.getsource(method)
    assert pickle.loads(pickle.dumps(method)) is method
    print(method(module.Trainer(), lambda: "argument", steps=2))
"""


def test_the_methods_keep_their_signatures_and_attributes(shell, tmp_path):
    (tmp_path / "train.py").write_text(METHODS_ARE_KEPT)
    assert shell("ddlaunch --snapshots --standalone train.py").out.split() == [
        "transformers(argument)", "lightning.pytorch(argument)", "pytorch_lightning(argument)"]


def test_a_python_that_a_training_starts_has_no_hook(shell, tmp_path):
    (tmp_path / "parent.py").write_text(PROGRAM + "Trainer().train(lambda: os.system('python3 train.py'))\n"
                                                  "os.system('python3 train.py')")
    done = shell("ddlaunch --snapshots --standalone parent.py", PYTHONPATH="src")
    assert (done.out, done.err) == (HOOKED + "plain\n" + HOOKED, "")


def test_files_that_were_read_before_the_trainer_identify_the_training(shell, tmp_path):
    (tmp_path / "rates.yaml").touch()
    (tmp_path / "train.py").write_text("open('rates.yaml').close()\nfrom ddlaunch import _program_files as files\n"
                                       "print(*files.settings_files(), *files.own_modules())")
    assert shell("ddlaunch --snapshots --standalone train.py").out == f"{tmp_path}/rates.yaml __main__\n"


# It asks all finders again, as the import hooks of tracing tools do.
OWN_SITE = """
import importlib.util, sys
class Finder:
    busy = False
    def find_spec(self, name, path, target=None):
        if name == "transformers.trainer" and not self.busy:
            self.busy = True
            print("found")
            return importlib.util.find_spec(name)
sys.meta_path.insert({position}, Finder())
"""


@pytest.mark.parametrize(("position", "rest"), [
    (0, "--max-restarts=1 --env=PYTHONPATH=own train.py"),
    (1, "--env=PYTHONPATH=src --no-python sh -c 'PYTHONPATH=own:$PYTHONPATH python3 train.py'"),
])
def test_the_users_sitecustomize_and_import_hook_run_too(shell, tmp_path, position, rest):
    (tmp_path / "own").mkdir()
    (tmp_path / "own/sitecustomize.py").write_text(OWN_SITE.format(position=position))
    (tmp_path / "train.py").write_text(PROGRAM + "from sitecustomize import Finder")
    assert shell(f"ddlaunch --snapshots --standalone {rest}").out == "found\n" + HOOKED


def test_a_preloaded_trainer_is_wrapped(project):  # noqa: F811
    write_trainers(project.folder / "site-packages")
    project.write("train.py", "import torch\nfrom transformers.trainer import PRELOADED\n" + PROGRAM + FAILS_ONCE +
                  "assert PRELOADED")
    done = project.restarted("--snapshots").expect(0, 60)
    assert done.out == 4 * HOOKED and project.forks(4)[2:] == [1, 1]
    assert project.launch("--snapshots", "--preload=transformers.trainer").expect(0, 60).out == 2 * HOOKED


LOADS_THE_PACKAGE_LATE = """
import os, sys
loaded = []
sys.addaudithook(lambda event, args: event == "exec" and loaded.append(args[0].co_filename))
from ddlaunch import _program_files
own = list(_program_files.own_modules())
import ddlaunch._pieces, torch
os.write(1, f"{own} {any('/ddlaunch/' in file for file in loaded)}\\n".encode())
"""


@pytest.mark.parametrize("flags, top, loads", [(["--snapshots"], "", False), ([], "import ddlaunch", True),
                                               ([], "", True)], ids=["flag", "opening", "late"])
def test_a_fork_gets_the_package_if_that_watches_from_the_start(project, flags, top, loads):  # noqa: F811
    if not flags:
        project.variables["PYTHONPATH"] += f":{python_package()}"
    (project.folder / "site-packages/torch-2.dist-info").mkdir()
    (project.folder / "site-packages/torch-2.dist-info/RECORD").write_text("torch/__init__.py,,\n")
    project.write("train.py", top + LOADS_THE_PACKAGE_LATE + FAILS_ONCE)
    done = project.restarted(*flags).expect(0, 60)
    assert done.out == 2 * "['__main__'] True\n" + 2 * f"['__main__'] {loads}\n"
    assert project.forks(4) == [0, 0, 1, 1]


def install_copy(ddlaunch, prefix, packages):
    (prefix / "bin").mkdir(parents=True)
    shutil.copy(ddlaunch, prefix / "bin")
    return shutil.copytree(Path(python_package()) / "ddlaunch", prefix / packages / "ddlaunch")


@pytest.mark.parametrize("packages", ["lib/python3.9/site-packages", "."], ids=["wheel", "pip --target"])
def test_the_launchers_package_comes_before_another(shell, ddlaunch, tmp_path, packages):
    install_copy(ddlaunch, tmp_path / "my prefix", packages)
    (tmp_path / "ddlaunch.py").write_text("raise SystemExit('another release')")
    assert shell("my*/bin/ddlaunch --snapshots --standalone --no-python python3 train.py").out == HOOKED


def test_an_incomplete_installation_is_named(shell, ddlaunch, tmp_path):
    package = install_copy(ddlaunch, tmp_path / "prefix", ".")
    (package / "libddlaunch_worker.so").unlink()
    (tmp_path / "train.py").write_text("from transformers.trainer import Trainer\nprint(Trainer().train())")
    line = "prefix/bin/ddlaunch --snapshots --standalone train.py"
    done = shell(line)
    assert done.out == "plain\n" and done.err.count("\n") == 1 and "libddlaunch_worker.so" in done.err
    shutil.rmtree(package)
    done = shell(line + " || echo $?")
    assert done.out == "2\n" and "--snapshots" in done.err


def test_a_node_without_the_flag_is_refused(cluster, ddlaunch):
    def start(host, *flags):
        return host.run(agent(ddlaunch, ["--no-python", "true"], *flags, nodes=2, endpoint=f"h0:{PORT}"))

    hosts = cluster(2)
    start(hosts[0], "--snapshots")
    assert "--snapshots is missing on h1 but given on h0" in start(hosts[1]).expect(2, 30).err


def test_only_one_node_says_that_no_trainer_was_seen(cluster, ddlaunch):
    agents = launch_on(cluster(2), ddlaunch, ["--no-python", "true"], "--snapshots")
    assert sum(one.expect(0, 30).err.count(NO_TRAINER) for one in agents) == 1
