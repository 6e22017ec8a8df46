"""--preload, with a stand-in for torch that counts its imports. PRELOAD_PYTHON selects another interpreter."""
import json
import os
import signal

import pytest
from harness.fixtures import PYTHON, WORKERS
from harness.launching import agent, wait_for_workers
from harness.preloading import preloaded, preloaders
from harness.procfs import assert_nothing_left, read, stat_fields
from harness.waiting import wait_until

INTERPRETER = os.environ.get("PRELOAD_PYTHON", PYTHON)
COUNTS = "import os, sys, time\nwith open({!r}, 'a') as file: file.write(__name__ + ' ')\n"
WAITS = "import os, time\nwhile not os.path.exists('go'): time.sleep(0.02)\n"
RESTARTS = ("--max-restarts=3", "--crash-loop-window=0")


class Project:
    """A folder with train.py, and installed packages in lib/."""

    def __init__(self, folder, run, ddlaunch):
        self.folder, self.run, self.ddlaunch = folder, run, ddlaunch
        self.variables = {"PYTHON_EXEC": INTERPRETER, "PYTHONPATH": str(folder / "lib"), "PYTHONDONTWRITEBYTECODE": "1"}
        self.variables["DDLAUNCH_PRELOAD_SOURCES"] = os.environ.get("DDLAUNCH_PRELOAD_SOURCES", "")
        self.install("torch/__init__")
        self.write("train.py", "import torch\n")

    def write(self, name, text=""):
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def install(self, name, text=""):
        self.write(f"lib/{name}.py", COUNTS.format(str(self.folder / "imports")) + text)

    def launch(self, *flags, program=("train.py",), workers=2, before=()):
        command = agent(self.ddlaunch, program, "--events=events", *flags, workers_here=workers)
        return self.run([*before, *command], env=self.variables)

    def verdict(self, *flags, **options):
        plan = self.launch("--dry-run", *flags, **options).expect(0).out
        return plan.partition("\n  preload ")[2].partition("\n")[0].strip()

    def imports(self):
        return read(self.folder / "imports").decode().split()

    def forks(self, count=2):
        wait_until(lambda: len(preloaded(self.folder / "events")) >= count, f"{count} starts", 40)
        return preloaded(self.folder / "events")


@pytest.fixture
def project(tmp_path, run, ddlaunch, mark):
    yield Project(tmp_path, run, ddlaunch)
    assert_nothing_left(mark, 5)


@pytest.mark.parametrize("program, flags", [
    (["app/train.py"], []),
    (["-m", "app.train"], ["--virtual-local-rank", "--bind=numa", "--log-dir=logs", "--redirects=3"]),
    ([INTERPRETER, "-O", "app/train.py"], ["--bind=list:" + ",".join(map(str, sorted(os.sched_getaffinity(0))[:2]))]),
], ids=["script", "module", "bound"])
def test_a_fork_looks_like_an_ordinary_worker(project, program, flags):
    project.install("torch/__init__", "stderr = sys.stderr\nos.environ['SET'] = 'x'\nos.environ.pop('GONE', 0)\n"
                                      "os.putenv('NATIVE', 'y')\nsys.path.append('/added')\n")
    project.write("app/train.py", (WORKERS / "self_portrait.py").read_text())
    project.variables.update(GONE="1", RANK="77", ODD="a=\udcff\n")
    portraits = {}
    for mode in ("auto", "off"):
        project.launch(f"--preload={mode}", "--stdin=1", *flags, program=[*program, "r${local_rank}", "é '\udcff", ""],
                       before=["sh", "-c", 'ulimit -Sn 500; echo typed | "$@"', "sh"]).expect(0)
        portraits[mode] = [json.loads(read(project.folder / f"portrait.{rank}")) for rank in (0, 1)]
    assert project.forks() == [1, 1, 0, 0]
    for rank in (0, 1):
        assert portraits["auto"][rank] == portraits["off"][rank]
    assert (portraits["auto"][1]["stdin"], portraits["auto"][1]["children"]) == ("typed\n", [11, 11])


@pytest.mark.parametrize("ending, status", [("1 / 0", 1), ("raise SystemExit(7)", 7), ("raise KeyboardInterrupt", 130)])
def test_output_and_ending_are_the_same(project, ending, status):
    project.install("torch/__init__", "import atexit\natexit.register(print, 'bye')\nprint('hi')\nos.write(2, b'oh')\n")
    project.write("lib/sitecustomize.py", "print('site')")
    project.write("train.py", f"import torch\n{ending}\n")
    logs = {}
    for mode in ("torch", "off"):
        project.launch(f"--preload={mode}", f"--log-dir={mode}.logs", "--redirects=3", workers=1).expect(status)
        logs[mode] = {log.name: log.read_text() for log in project.folder.glob(f"{mode}.logs/**/std*.log")}
    assert project.forks() == [1, 0]
    assert logs["torch"] == logs["off"]
    assert logs["torch"]["stdout.log"] == "site\nhi\nbye\n"


def test_only_seeded_generators_agree(project):
    project.install("torch/__init__", "import multiprocessing, random\nfree, fixed = random.Random(), random.Random(1)")
    project.write("train.py", "from torch import *\nkey = multiprocessing.current_process().authkey.hex()\n"
                              "sys.stdout.write(f'{fixed.random()} {free.random()} {random.random()} {key}\\n')")
    lines = [line.split() for line in project.launch().expect(0).out.splitlines()]
    assert project.imports() == ["torch"]
    assert [one == other for one, other in zip(*lines, strict=True)] == [True, False, False, False]


@pytest.mark.parametrize("script, verdict", [
    ("'text'\nimport os, tqdm\nN = 2 * 3\ndef f(x=1): print(x)\nimport numpy as np, torch", "numpy, torch"),
    ("import os, numpy\nos.environ['A'] = '1'\nimport torch",
     "numpy; no more: train.py:2 runs before the heavy imports"),
    ("import logging\nlog = logging.getLogger(__name__)\nif TYPE_CHECKING: import missing\nimport torch", "torch"),
    ("import logging\nlogging.getLogger(f())\nimport torch", "nothing: train.py:2 runs before the heavy imports"),
    ("import sys\nsys.path += ['x']\nimport torch", "nothing: train.py:2 runs before the heavy imports"),
    ("def f(x=print()): pass\nimport torch", "nothing: train.py:1 runs before the heavy imports"),
    ("from own import model\nimport torch", "numpy, torch"),
    ("from own import setup\nimport torch", "nothing: FOLDER/own/setup.py:2 runs before the heavy imports"),
    ("import deepspeed", "torch; no more: import deepspeed asks for the process id"),
    ("import missing, torch", "nothing: the source of missing was not found"),
    ("import pandas", "nothing: no import of a heavy package was found in train.py"),
    ("import torch\nos.environ['NCCL_DEBUG'] = os.environ['A']\ntorch.optim.SGD", "torch, torch._dynamo"),
    ("import torch\ndef f():\n  import own.setup\n  torch.optim.SGD", "torch"),
    ("import torch\nos.environ[name] = value\ntorch.optim.SGD", "torch"),
    ("import torch\nsys.path.append('own')\nimport setup\ntorch.optim.SGD", "torch"),
    ("import torch\nimportlib.import_module('own.setup')\ntorch.optim.SGD", "torch"),
    ("import torch\nvariables = os.environ\ntorch.optim.SGD", "torch"),
    ("import torch\ntry: import missing\nexcept ImportError: torch.optim.SGD", "torch, torch._dynamo"),
    ("import torch\ndeepspeed.initialize()", "torch, torch._dynamo, torch._inductor.compile_fx"),
    ("import torch\ntorch._inductor.config.debug = True\ndeepspeed.initialize()", "torch, torch._dynamo"),
    ("import torch\nos.environ[name] = value\ndeepspeed.initialize()", "torch"),
])
def test_only_the_beginning_is_imported(project, script, verdict):
    project.install("numpy")
    project.install("torch/_dynamo")
    project.install("torch/_inductor/compile_fx")
    project.install("deepspeed", "os.getpid()")
    project.write("pandas.py")
    project.write("own/model.py", "from .layers import numpy")
    project.write("own/layers.py", "import numpy")
    project.write("own/setup.py", "import os\nos.environ['TORCHDYNAMO_DISABLE'] = '1'")
    project.write("train.py", script)
    assert project.verdict() == verdict.replace("FOLDER", str(project.folder))


@pytest.mark.parametrize("code, why", [
    ("import _thread; _thread.start_new_thread(time.sleep, (99,))", "starts a thread"),
    ("import socket; kept = socket.socket(socket.AF_UNIX)", "keeps socket:"),
    ("os.open('/dev/zero', 0)", "keeps /dev/zero open"),
    ("import mmap; kept = mmap.mmap(-1, 1)", "maps shared memory"),
    ("os.spawnlp(os.P_NOWAIT, 'sleep', 'sleep', '99')", "starts a process"),
    ("import signal; signal.alarm(99)", "sets a timer"),
    ("_initialized = True; sys.modules['torch.cuda'] = sys.modules['torch']", "initialises CUDA"),
    ("os.getenv('RANK')", "uses RANK"),
    ("b'MASTER_PORT' in os.environb", "uses MASTER_PORT"),
    ("os.environ['CUDA_VISIBLE_DEVICES'] = ''", "uses CUDA_VISIBLE_DEVICES"),
    ("dict(os.environ)", "uses "),
    ("os.getpid()", "asks for the process id"),
    ("import random; random.seed(1)", "uses the generator"),
    ("import numpy; kept = numpy.random.default_rng()", "makes a NumPy generator without a seed"),
    ("os.chdir('/')", "changes the working directory"),
    ("_is_in_bad_fork = lambda: True; sys.modules['torch.cuda'] = sys.modules['torch']", "calls CUDA"),
    ("sys.argv.append('x')", "changes the working directory, sys.argv"),
    ("sys.exit(3)", "raises SystemExit: 3"),
])
def test_an_import_that_is_not_safe_is_named(project, code, why):
    project.install("torch/__init__", code)
    assert project.verdict("--virtual-local-rank").startswith(f"nothing: import torch {why}")


def test_generators_are_searched_once_unless_one_has_to_be_named(project):
    project.install("torch/__init__", "import gc, numpy.random\nobjects = gc.get_objects\n"
                                      "gc.get_objects = lambda: (open('searches', 'ab', 0).write(b'x'), objects())[1]")
    project.install("scipy", "import numpy\nkept = numpy.random.default_rng()")
    project.install("pandas")
    assert project.verdict("--preload=torch,pandas") == "torch, pandas"
    assert read(project.folder / "searches") == b"x"
    assert project.verdict("--preload=torch,scipy,pandas") == (
        "torch; no more: import scipy makes a NumPy generator without a seed")


def test_networkx_may_look_for_its_own_variables(project):
    project.install("networkx", "own = [value for name, value in os.environ.items() if name.startswith('NETWORKX_')]")
    project.install("torch/__init__", "import networkx")
    assert project.verdict() == "torch"


def test_the_compiler_waits_for_an_editable_install(project):
    project.install("torch/_dynamo")
    project.write("elsewhere/own.py", "import os\nos.environ['TORCHDYNAMO_DISABLE'] = '1'")
    project.write("lib/sitecustomize.py", "import sys, types\nfrom importlib.machinery import PathFinder\n"
                                          "find = lambda name, *_: PathFinder.find_spec(name, ['elsewhere'])\n"
                                          "sys.meta_path.append(types.SimpleNamespace(find_spec=find))")
    project.write("train.py", "import torch, own\ntorch.optim.SGD")
    assert project.verdict() == "torch"


def test_a_listed_module_sees_no_other_workers_arguments(project):
    project.install("options")
    assert project.verdict("--preload=torch,options", program=["train.py", "1"]) == "torch, options"
    differing = ["train.py", "${local_rank}"]
    assert project.verdict("--preload=torch", program=differing) == "torch"
    assert "nothing: options may read the arguments" in project.verdict("--preload=torch,options", program=differing)


def test_the_next_round_finds_the_files_that_a_new_python_would(project):
    project.install("torch/__init__", "import tempfile\nfolder = tempfile.TemporaryDirectory(dir='.')")
    project.variables["PYTHONPATH"] += f":{project.folder}/generated"
    project.write("train.py", "import os, torch\nif not os.path.exists('generated'):\n  os.mkdir('generated')\n"
                              "  open('generated/made.py', 'w').close()\n  raise SystemExit(1)\n"
                              "import made\nassert os.path.isdir(torch.folder.name)")
    project.launch(*RESTARTS, workers=1).expect(0)
    assert project.forks() == [1, 1]


def test_the_imports_before_a_refused_one_are_kept(project):
    project.install("deepspeed", "sys.stdout.write(os.environ['RANK'] + '\\n')")
    project.write("train.py", "import torch, deepspeed")
    launcher = project.launch("--preload=torch,deepspeed", workers=3).expect(0)
    assert (sorted(launcher.out.split()), project.forks()) == (["0", "1", "2"], [1, 1, 1])
    assert "preloaded torch; no more: import deepspeed uses RANK" in launcher.err


@pytest.mark.parametrize("file, text", [
    ("lib/torch/__init__.py", "import os\nif 'ddl' in open('/proc/self/comm').read(): os._exit(9)"),
    ("lib/torch/__init__.py", "import os; os.setsid = lambda: os._exit(9)"),
    ("lib/sitecustomize.py", "import sys; sys.settrace(lambda *_: None)"),
    ("random.py", ""),
], ids=["dies", "fork dies", "tracer", "shadow"])
def test_in_doubt_workers_start_as_usual(project, file, text):
    project.write(file, text)
    project.write("train.py", "import torch\nopen('ran', 'a').write('x')")
    assert "preload" not in project.launch().expect(0).err
    assert (project.forks(), read(project.folder / "ran")) == ([0, 0], b"xx")


def test_an_import_sees_the_workers_terminal(project):
    project.install("torch/__init__", "assert sys.stdout.isatty() or 'ddl' in open('/proc/self/comm').read()")
    project.launch(before=[PYTHON, "-c", "import pty, sys; sys.exit(pty.spawn(sys.argv[1:]) != 0)"]).expect(0)
    assert project.forks() == [0, 0]


def test_what_is_ruled_out_starts_no_interpreter(project):
    project.install("sitecustomize")
    project.write("light.py", "import torchlight\n# import torch")
    project.write("wrapper", f'#!/bin/sh\nexec {INTERPRETER} "$@"')
    (project.folder / "wrapper").chmod(0o755)
    assert project.verdict("--preload=off") == "nothing: --preload=off"
    assert "no import of a heavy package" in project.verdict(program=["light.py"])
    assert "gains nothing" in project.verdict(workers=1)
    assert "is a wrapper" in project.verdict("--python=./wrapper")
    assert "the option -I" in project.verdict(program=[INTERPRETER, "-I", "train.py"])
    assert "neither a script" in project.verdict(program=[INTERPRETER, "-c", "import torch"])
    project.variables["HWLOC_SYNTHETIC"] = "pack:1 core:4 pu:1"
    assert "OMP_PLACES" in project.verdict("--bind=cores", "--env=OMP_PLACES=cores")
    assert "different numbers of cpus" in project.verdict("--bind=cores", workers=3)
    assert project.imports() == []


@pytest.mark.parametrize("value", ["torch,", "a b", "on", "torch,off", "train.py", "a..b"])
def test_a_bad_list_is_refused(project, value):
    assert "is not auto, off or a list of modules" in project.launch(f"--preload={value}").expect(2).err


@pytest.mark.parametrize("change, second", [
    (lambda project, mark: project.write("train.py", "import torch\nedited = 1\n" + WAITS), 1),
    (lambda project, mark: project.write("train.py", "import numpy, torch\n" + WAITS), 0),
    (lambda project, mark: project.install("torch/__init__", "upgraded = 1"), 0),
    (lambda project, mark: os.kill(*preloaders(mark), signal.SIGSTOP), 0),
], ids=["script edited", "imports edited", "package edited", "preloader hangs"])
def test_restarts_are_forks_unless_something_has_changed(project, mark, change, second):
    project.install("numpy")
    project.write("train.py", "import torch\nopen('ran', 'ab', 0).write(b'x')\n" + WAITS)
    launcher = project.launch(*RESTARTS)
    wait_until(lambda: read(project.folder / "ran") == b"xx", "both run", 30)
    change(project, mark)
    for starts in (4, 6):
        os.kill(wait_for_workers(mark, 2)[1], signal.SIGKILL)
        project.forks(starts)
    project.write("go")
    launcher.expect(0)
    assert project.forks() == [1, 1, second, second, 1, 1]
    assert (project.imports() == ["torch"]) == bool(second)


def test_a_signal_does_not_wait_for_the_imports(project, stop_signal):
    project.install("torch/__init__", WAITS)
    launcher = project.launch()
    wait_until(project.imports, "the import begins", 30)
    launcher.signal(signal.SIGUSR1)
    launcher.wait_for_text("SIGUSR1: not passed on")
    launcher.signal(stop_signal)
    launcher.expect(66)
    assert project.forks(0) == []


def test_a_killed_preloader_is_replaced(project, mark):
    project.write("train.py", "import torch\n" + WAITS)
    launcher = project.launch("--preload=torch", *RESTARTS)
    project.forks()
    os.kill(*preloaders(mark), signal.SIGKILL)
    launcher.wait_for_text("the preloader has ended")
    os.kill(wait_for_workers(mark, 2)[0], signal.SIGKILL)
    project.write("go")
    launcher.expect(0)
    assert (project.forks(), project.imports()) == ([1, 1, 1, 1], ["torch", "torch"])


def test_daemons_of_a_fork_die_with_it_and_with_the_agent(project, mark):
    project.write("train.py", "import os, time, torch\nif not os.fork():\n  os.setsid()\n  leader = os.getpid()\n"
                              "  if os.fork(): os._exit(0)\n"
                              "  while os.getppid() == leader: time.sleep(0.01)\n"  # it would be taken for the worker
                              "  print(os.getpid())\n" + WAITS)
    launcher = project.launch(*RESTARTS, workers=1)
    launcher.wait_for_text("\n", 30, "out")
    os.kill(wait_for_workers(mark, 1)[0], signal.SIGKILL)
    wait_until(lambda: launcher.out.count("\n") == 2, "a second daemon", 30)
    assert (stat_fields(launcher.out.split()[0]), project.forks()) == ([], [1, 1])
    launcher.signal(signal.SIGKILL)
    assert_nothing_left(mark, 10)


def test_a_waiting_node_imports_and_its_forks_join_the_cgroup(cluster, project, ddlaunch, mark):
    project.write("train.py", "import torch\nprint(open('/proc/self/cgroup').read().count('/ddlaunch-'))")
    first, second = cluster(2)
    command = agent(ddlaunch, [project.folder / "train.py"], f"--events={project.folder}/events", nodes=2,
                    workers_here=1, endpoint="h0:29400")
    waiting = first.run(command, env={**project.variables, "DDL_PRELOAD": "torch"})
    wait_until(project.imports, "the import, before any round", 30)
    ordinary = second.run(command, env=project.variables)
    assert waiting.expect(0).out == ordinary.expect(0).out
    assert sorted(project.forks()) == [0, 1]


def test_a_round_that_ends_during_the_imports_starts_nobody(cluster, project, ddlaunch):
    project.install("torch/__init__", "while not os.path.exists(os.getenv('SLOW', '/')): time.sleep(0.02)")
    project.write("train.py", "import os, torch\ncount = os.environ['TORCHELASTIC_RESTART_COUNT']\nprint(count)\n"
                              "raise SystemExit(count == '0')")
    first, second = cluster(2)
    command = agent(ddlaunch, [project.folder / "train.py"], *RESTARTS, nodes=2, workers_here=1, endpoint="h0:29400")
    slow = first.run(command, env={**project.variables, "SLOW": str(project.folder / "go")})
    fast = second.run(command, env=project.variables)
    fast.wait_for_text("0\n1\n", 30, "out")
    project.write("go")
    assert slow.expect(0).out == "1\n"
    fast.expect(0)


@pytest.mark.parametrize("window, code, rounds", [(1, 3, 4), (600, 67, 2)])
def test_the_saved_time_makes_no_crash_loop(project, window, code, rounds):
    project.install("torch/__init__", "time.sleep(1.1)")
    project.write("train.py", "import torch\nraise SystemExit(3)\n")
    project.launch("--max-restarts=3", f"--crash-loop-window={window}", workers=1).expect(code)
    assert project.imports() == ["torch"]
    assert len(project.forks(rounds)) == rounds


@pytest.mark.parametrize("text", ["\ufeffimport torch\r\n", "import os, torch as t  # both", "import torch\r\n"])
def test_scripts_as_editors_save_them(project, text):
    project.write("train.py", text)
    assert project.verdict() == "torch"
