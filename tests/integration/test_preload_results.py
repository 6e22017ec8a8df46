"""With --preload=auto a program does what it does with --preload=off: in its first round, and as a fork."""
import json
import os
import shutil
from pathlib import Path

import pytest
from harness.preloading import AWAITS_FIRST_ROUND, FAILS_ONCE, SLOW
from harness.procfs import read

REPORT = """
import json
with open("seen." + os.environ["RANK"], "w") as report:
    json.dump([seen, {name: module.PRELOADED for name, module in list(sys.modules.items())
                      if "PRELOADED" in getattr(module, "__dict__", ())}], report)
"""
BEGINS = "import os, sys\n"
RESTARTED = "os.environ['TORCHELASTIC_RESTART_COUNT'] != '0'"


def reports(project):
    return [json.loads(read(project.folder / f"seen.{rank}")) for rank in (0, 1)]


class Launch:
    """What its last round has seen and printed. With auto, that is the round after a fault."""

    def __init__(self, project, mode="auto", arguments=(), meanwhile=lambda: None):
        def between_rounds():
            self.seen_first = [seen for seen, _ in reports(project)]
            meanwhile()

        project.write("events")
        flags, program = [f"--preload={mode}", "--log-dir=logs", "--redirects=3"], ["train.py", *arguments]
        self.err = (project.restarted(*flags, program=program, meanwhile=between_rounds) if mode == "auto"
                    else project.launch(*flags, program=program)).expect(0, 60).err
        self.seen = [seen for seen, _ in reports(project)]
        self.preloaded = {name for _, modules in reports(project) for name, was in modules.items() if was}
        self.forks = project.forks()[::2]
        self.output = [log.read_text() for log in sorted(project.folder.glob("logs/**/std*.log"))[-4:]]
        shutil.rmtree(project.folder / "logs")


def compare(project, script, *arguments, forks=(0, 1)):
    """Returns the launch with auto."""
    project.write("train.py", BEGINS + script + REPORT + FAILS_ONCE)
    usual, auto = (Launch(project, mode, arguments) for mode in ("off", "auto"))
    assert auto.seen_first == usual.seen
    assert auto.seen == usual.seen
    assert auto.output == usual.output
    assert auto.forks == list(forks), auto.err
    return auto


def test_nothing_of_an_import_shows_before_it(project):
    project.install("torch/__init__", SLOW + "def load(): return 'own'\nMODE = 'own'")
    project.install("torch/extra")
    project.install("numpy", """
import atexit, builtins, logging, warnings, torch.extra
torch.load, torch.MODE, builtins.added = lambda: 'patched', 'patched', 1
os.environ['A'] = 'set'; os.putenv('B', 'put'); del os.environ['C']
sys.path.insert(0, '/front'); sys.path.append('/back'); sys.modules['alias'] = torch
warnings.filterwarnings('ignore', 'ours'); warnings.warn('shown'); warnings.warn('silenced')
warnings.warn('for the importer', DeprecationWarning, stacklevel=2)
atexit.register(print, 'plugin ends'); print('plugin'); os.write(2, b'raw\\n')
os.makedirs('made/' + 'twice', exist_ok=True)
""")
    project.variables["C"] = "given"
    forked = compare(project, """
import atexit, builtins, shutil, subprocess, warnings
def look():
    torch = sys.modules.get('torch')
    return [sorted(name for name in sys.modules), sys.path[:], [repr(one) for one in warnings.filters],
            [os.getenv(name) for name in 'ABC'], subprocess.getoutput('echo $A $B $C'), hasattr(builtins, 'added'),
            torch and [torch.load(), torch.MODE, hasattr(torch, 'extra')]]
seen = [look()]
import torch
seen.append(look())
atexit.register(print, 'program ends'); print('program'); warnings.filterwarnings('ignore', 'silenced')
sys.path.insert(0, '/own')
import numpy
seen += [look(), sys.modules['alias'] is torch, os.path.isdir('made/twice')]
""")
    assert forked.preloaded == {"torch", "torch.extra", "numpy", "alias"}
    assert forked.output[1] == "program\nplugin\nplugin ends\nprogram ends\n"


# What a module does while it loads, and how the program sees that this happened in its own process.
NOT_FORKABLE = {
    "rank": ("kept = os.environ['RANK']", "kept == os.environ['RANK']"),
    "copied_variables": ("kept = dict(os.environ)", "kept['RANK'] == os.environ['RANK']"),
    "pid": ("from os import getpid\nkept = f'/tmp/{getpid()}'", "kept == f'/tmp/{os.getpid()}'"),
    "clock": ("kept = time.time()", "kept >= began"),
    "deadline": ("class Timer: pass\nkept = Timer()\nkept.end = time.time() + 60", "kept.end >= began + 60"),
    "date": ("import datetime\nkept = {'at': datetime.datetime.now()}", "kept['at'].timestamp() >= began"),
    "time_as_text": ("import datetime\nkept = datetime.datetime.now().strftime('%H%M%S.%f')", "kept != ''"),
    "random_name": ("import uuid\nkept = uuid.uuid4().hex", "kept != ''"),
    "secret": ("import secrets\nkept = secrets.token_hex()", "kept != ''"),
    "folder": ("import tempfile\nkept = tempfile.TemporaryDirectory()", "kept.name != ''"),
    "generator": ("import random\nkept = random.random()", "kept == random.Random(1).random()"),
    "thread": ("import threading\nkept = threading.Thread(target=time.sleep, args=[99], daemon=True)\nkept.start()",
               "kept.is_alive()"),
    "descriptor": ("kept = open(os.__file__, 'rb', 0)", "kept.read(9) == open(os.__file__, 'rb').read(9)"),
    "writer": ("with open('written', 'a') as kept: kept.write(str(PRELOADED))",
               "kept and 'T' not in open('written').read()"),
    "handler": ("import signal\nkept = signal.signal(signal.SIGUSR1, print)", "kept is len"),
    "logger": ("import logging\nkept = logging.basicConfig()", "kept is None"),
    "arguments": ("def parse(): return sys.argv[1:]\nkept = parse()", "kept == [os.environ['RANK']]"),
    "own_code": ("import settings as kept", "kept.VALUE == os.environ['RANK']"),
    "stub": ("import stubbed as kept", "kept is sys"),
    "own_variable": ("kept = os.environ.get('OWN')", "kept == os.environ['RANK']"),
    "stream": ("kept = sys.stderr", "kept is sys.stderr"),
    "moved": ("kept = os.path.abspath('x')", "kept == '/x'"),
}


def test_a_module_that_cannot_be_forked_costs_only_itself_and_its_importers(project):
    project.install("sitecustomize", AWAITS_FIRST_ROUND)
    project.install("torch/__init__", SLOW + "MODE = 'own'")
    project.install("torch/inner")
    project.install("torch/importer", "import torch.rank, torch.inner")
    project.install("torch/last")
    project.write("settings.py", "import os\nVALUE = os.environ['RANK']")
    script = """
import io, random, signal, time, torch
began, seen, here = time.time(), {}, os.getcwd()
random.seed(1); signal.signal(signal.SIGUSR1, len)
sys.modules['stubbed'], os.environ['OWN'] = sys, os.environ['RANK']
"""
    prepare = {"stream": "sys.stderr = io.StringIO()\n", "moved": "os.chdir('/')\n"}
    for name, (code, check) in NOT_FORKABLE.items():
        project.install(f"torch/{name}", code)
        script += f"{prepare.get(name, '')}from torch.{name} import kept\nseen['{name}'] = {check}\n"
    forked = compare(project, script + "os.chdir(here)\nimport torch.importer, torch.last\n", "${local_rank}")
    assert forked.seen == [dict.fromkeys(NOT_FORKABLE, True)] * 2
    assert forked.preloaded == {"torch", "torch.inner", "torch.last"}


# What a program does between two imports, and what the second one makes of it.
INFLUENCES = {
    "function": ("first.inner.ask = lambda: 'patched'", "seen = first.inner.ask()"),
    "object": ("first.config.mode = 'set'", "seen = first.config.mode"),
    "private": ("first._mode = 'set'", "seen = first._mode"),
    "added": ("first.added = 'added'", "seen = getattr(first, 'added', '')"),
    "excepthook": ("sys.excepthook = print", "seen = repr(sys.excepthook)"),
    "start_method": ("import multiprocessing; multiprocessing.set_start_method('spawn')",
                     "import multiprocessing\nseen = multiprocessing.get_start_method()"),
}


def test_another_package_is_not_preloaded(project):
    project.install("first/__init__", "import torch\nfrom . import inner\nclass config: mode = ''\n_mode = ''")
    project.install("first/inner", "def ask(): return 'own'")
    project.install("shard", "import ctypes\nseen = ctypes.CDLL(None).getenv\nseen.restype = ctypes.c_char_p\n"
                             "seen = int(seen(b'RANK'))")
    lines = "\n".join(line for line, _ in INFLUENCES.values())
    for name, (_, code) in INFLUENCES.items():
        project.install(f"reads_{name}", f"import first\n{code}")
    forked = compare(project, f"import shard, first\n{lines}\n"
                              f"seen = [shard.seen] + [__import__('reads_' + one).seen for one in {list(INFLUENCES)}]")
    assert ([seen[0] for seen in forked.seen], forked.preloaded) == ([0, 1], {"torch"})


def test_what_a_framework_needs_is_imported_where_the_program_first_did(project):
    project.install("optional", "try: import vendored\nexcept ImportError: vendored = None\nseen = bool(vendored)")
    project.install("vendor/vendored")
    project.install("torch/__init__", SLOW + "sys.path.append(__path__[0][:-5] + 'vendor')\nimport vendored")
    project.install("datasets", "import optional")
    forked = compare(project, "from optional import seen\nimport torch, datasets")
    assert (forked.seen, forked.preloaded) == ([False, False], {"optional", "torch", "vendored", "datasets"})


@pytest.mark.parametrize("look", ["os.path.exists('conf/first.ini')", "bool(os.listdir('conf'))"])
def test_an_import_sees_the_script_and_a_new_file(project, look):
    (project.folder / "conf").mkdir()
    project.install("scipy", SLOW + f"seen = [sys.modules['__main__'].__file__, {look}]")
    assert compare(project, "from scipy import seen").preloaded == {"scipy"}
    later = Launch(project, meanwhile=lambda: project.write("conf/first.ini"))
    assert (later.seen_first[0][1], later.seen[0][1], later.forks) == (False, True, [0, 0])


def test_the_preloader_removes_nothing(project):
    project.install("scipy", SLOW + "import shutil\nshutil.rmtree('scratch', ignore_errors=True)")
    project.write("train.py", "import scipy, os\nos.makedirs('scratch/kept')" + FAILS_ONCE)
    launcher = project.launch("--max-restarts=1", workers=1)
    launcher.wait_for_text("preloaded nothing: scipy writes a file", 60)
    assert (project.folder / "scratch/kept").is_dir()
    project.write("fail")
    launcher.expect(0)


def test_an_import_that_draws_from_numpy_is_left_to_the_workers(project):
    project.install("scipy", "import numpy.random, torch\nnoise = numpy.random.rand()")
    project.write("train.py", f"{BEGINS}from scipy import noise as seen{REPORT}{FAILS_ONCE}")
    launch = Launch(project)
    assert (launch.seen[0] != launch.seen[1], launch.preloaded) == (True, {"torch"})


@pytest.mark.parametrize("line", ["torch.cuda.is_available = lambda: False", "sys.modules['scipy'] = None",
                                  "import patcher"])
def test_a_framework_is_left_out_behind_a_patch(project, line):
    project.install("torch/cuda", "def is_available(): return True")
    project.install("patcher", "import torch\ntorch.cuda.is_available = lambda: False")
    project.install("accelerate", "import torch\ndef ask(): return torch.cuda.is_available() and 'scipy' not in "
                                  "sys.modules\nseen = ask()")
    forked = compare(project, f"import torch.cuda\n{line}\nfrom accelerate import seen")
    assert (forked.seen, forked.preloaded) == ([False, False], {"torch", "torch.cuda"})


def test_a_framework_is_left_out_after_the_program_has_chosen_its_library(project):
    for folder, number in (("site-packages/torch", 1), ("chosen", 2)):
        project.write(f"{folder}/pool.c", f"int number(void) {{ return {number}; }}")
        project.run(["cc", "-shared", "-fPIC", "-Wl,-soname,libpool.so.1", "-o", f"{folder}/libpool.so.1",
                     f"{folder}/pool.c"]).expect(0)
    project.install("torch/__init__", SLOW + "import ctypes\nseen = ctypes.CDLL('libpool.so.1').number()")
    project.variables["LD_LIBRARY_PATH"] = str(project.folder / "site-packages/torch")
    launch = compare(project, "import ctypes\nctypes.CDLL('chosen/libpool.so.1')\nfrom torch import seen", forks=(0, 0))
    assert launch.seen == [2, 2] and "chosen/libpool.so.1 in a worker" in launch.err


@pytest.mark.skipif(len(os.sched_getaffinity(0)) < 2, reason="needs two cpus")
def test_a_framework_is_left_out_after_the_program_has_chosen_its_cpus(project):
    project.install("torch/__init__", SLOW + "seen = len(os.sched_getaffinity(0))")
    script = "os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])\nfrom torch import seen"
    assert compare(project, script, forks=(0, 0)).seen == [1, 1]


@pytest.mark.parametrize("line", [
    "os.environ['A'] = '1'", "os.environb[b'A'] = b'1'", "import setup", "exec(\"os.environ.update(A='1')\")",
    "sys.path.append('lib')\ntry:\n  import absent\nexcept ImportError:\n  os.environ.setdefault('A', '1')"])
def test_a_constant_variable_reaches_the_preloaded_import(project, line):
    project.install("torch/__init__", SLOW + "seen = os.getenv('A')")
    project.install("setup", "os.environ['A'] = '1'\nos.environ['RANK']")
    forked = compare(project, f"{line}\nfrom torch import seen\n")
    assert (forked.seen, forked.preloaded) == (["1", "1"], {"torch"})


def test_what_only_one_rank_imports_is_left_to_it(project):
    project.install("torch/tracker", "import torch\ntorch.Tensor.changed = True")
    project.install("torch/__init__", SLOW + "class Tensor: changed = False")
    forked = compare(project, "import torch\nif os.environ['RANK'] == '0': import torch.tracker\n"
                              "seen = torch.Tensor.changed")
    assert (forked.seen, forked.preloaded) == ([True, False], {"torch"})


# A line that only restarts run, and a module of a framework that notices it.
SURPRISES = {
    "variable": ("os.environ['A'] = '1'", "seen = os.getenv('A')", "uses $A, which has changed"),
    "putenv": ("os.putenv('OMP_A', '1')", "import ctypes\nseen = bool(ctypes.CDLL(None).getenv(b'OMP_A'))",
               "may use $OMP_A, which has changed"),
    "blocked": ("sys.modules['helper'] = None", "try: import helper as seen\nexcept ImportError: seen = None\n"
                "seen = bool(seen)", "helper, which resolves to a different module in this worker"),
    "patched": ("torch.cuda.time = None", "import torch\nseen = bool(torch.cuda.time)", "uses torch.cuda.time"),
    "file": ("open('own.txt', 'r+').write('new')", "with open('own.txt') as file: seen = file.read()", "own.txt"),
}


@pytest.mark.parametrize("name", SURPRISES)
def test_a_fork_that_would_see_something_else_makes_way_for_a_fresh_round(project, name):
    line, code, cause = SURPRISES[name]
    project.install("numpy", code)
    project.install("helper")
    project.install("torch/cuda")
    project.write("own.txt", "old")
    project.write("train.py", f"{BEGINS}import torch.cuda\nopen('pids', 'a').write(f'{{os.getpid()}} ')\n"
                              f"if {RESTARTED}: {line}\nfrom numpy import seen\n{REPORT}{FAILS_ONCE}")
    launch = Launch(project)
    assert launch.seen != launch.seen_first and (launch.forks, launch.preloaded) == ([0, 1, 0], set())
    (line,) = [line for line in launch.err.splitlines() if "because module numpy " in line]
    pids = read(project.folder / "pids").split()
    assert cause in line and len(pids) == len(set(pids))


def test_a_difference_in_a_child_of_the_worker_ends_the_round(project):
    project.install("numpy", "seen = os.getenv('A')")
    project.write("train.py", f"{BEGINS}import torch\nif {RESTARTED}:\n  os.environ['A'] = '1'\n  if not os.fork():\n"
                              "    import numpy; open('child', 'w'); os._exit(0)\n"
                              "  while not os.path.exists('child'): __import__('time').sleep(0.02)\n"
                              f"from numpy import seen\n{REPORT}{FAILS_ONCE}")
    launch = Launch(project)
    assert (launch.seen, launch.forks) == (["1", "1"], [0, 1, 0])


def test_a_module_of_the_program_wins_over_a_preloaded_one(project):
    project.install("numpy", "seen = 'installed'")
    project.write("lib/numpy.py", "seen = 'own'")
    project.write("train.py", f"{BEGINS}import torch\nif {RESTARTED}: sys.path.insert(0, 'lib')\n"
                              f"from numpy import seen\n{REPORT}{FAILS_ONCE}")
    launch = Launch(project)
    assert (launch.seen, launch.preloaded, launch.forks) == (["own", "own"], {"torch"}, [0, 1])


def test_no_hook_stays_in_a_worker(project):
    """Up to Python 3.12, sys.audit() checks its first argument only if there is an audit hook."""
    project.install("torch/__init__", SLOW + "from os import stat\nfrom io import open as kept")
    forked = compare(project, "import torch, io\nif sys.version_info < (3, 13): sys.audit(0)\n"
                              "seen = [repr(type(one)) for one in (torch.stat, torch.kept, open, io.open, os.stat)]")
    assert forked.preloaded == {"torch"}


def test_a_fork_imports_the_standard_library_as_usual(project):
    forked = compare(project, """
import torch
seen = []
for name in ("collections.abc", "typing", "importlib.metadata", "logging.handlers", "ctypes.util", "random", "asyncio",
             "multiprocessing.pool", "xml.parsers.expat", "concurrent.futures.thread", "decimal", "unittest.mock"):
    __import__(name)
    seen.append(sorted(sys.modules))
""")
    assert forked.preloaded == {"torch"}


def test_an_import_that_fails_halfway_leaves_the_same(project):
    project.install("scipy/__init__", "from . import part\nos.environ['READY']\nimport rest")
    project.install("scipy/part", "import scipy")
    project.install("rest", "seen = os.environ['READY']")
    project.install("pandas", "try: import scipy\nexcept KeyError: pass")
    forked = compare(project, "import torch, pandas\nseen = [sorted(sys.modules)]\nos.environ['READY'] = '1'\n"
                              "import scipy\nseen += sorted(sys.modules), scipy.rest.seen")
    assert forked.preloaded == {"torch", "pandas", "scipy", "scipy.part", "rest"}


def test_a_lazy_package_that_an_import_replaces(project):
    project.install("transformers/__init__", "def __getattr__(name):\n"
                                             "  if name != 'Thing': raise AttributeError(name)\n"
                                             "  from .thing import Thing\n  globals()[name] = Thing\n  return Thing")
    project.install("transformers/thing", "class Thing: pass")
    project.install("accelerate", "import importlib.util as util, transformers as lazy\nsys.modules[lazy.__name__] = "
                                "again = util.module_from_spec(lazy.__spec__)\nlazy.__loader__.exec_module(again)")
    project.install("datasets", "from transformers import Thing")
    forked = compare(project, """
import torch, transformers, accelerate
seen = [transformers is sys.modules['transformers'], 'transformers.thing' in sys.modules]
from transformers import Thing
seen.append('transformers.thing' in sys.modules)
import datasets
""")
    assert (forked.seen[0], "datasets" in forked.preloaded) == ([False, False, True], True)


def test_the_last_submodule_is_hidden_like_the_others(project):
    project.install("torch/last")
    forked = compare(project, "import torch\nseen = [hasattr(torch, 'last')]\nfrom torch import last\n"
                              "seen.append('torch.last' in sys.modules)")
    assert (forked.seen[0], forked.preloaded) == ([False, True], {"torch", "torch.last"})


def test_tracebacks_show_nothing_of_the_observer(project):
    project.install("broken/__init__", "import torch\nfrom . import part")
    project.install("broken/part", "import absent")
    forked = compare(project, "import traceback, torch\ntry: import broken\n"
                              "except ImportError: seen = traceback.format_exc()")
    assert [Path(line.split('"')[1]).name for line in forked.seen[0].splitlines() if line.startswith("  File")] == [
        "train.py", "__init__.py", "part.py"]


@pytest.mark.parametrize("line", [
    "logging.config.dictConfig({'version': 1})", "logging.basicConfig(level='INFO', format='%(name)s: %(message)s')",
    "logging.getLogger('talks.own').setLevel('ERROR')"])
def test_loggers_follow_the_programs_configuration(project, line):
    project.install("datasets", "import logging\nlog, own = map(logging.getLogger, ['talks', 'talks.own'])\n"
                             "own.setLevel('INFO')\nlog.info('loads'); log.warning('is old'); log.debug('hidden')")
    forked = compare(project, f"import logging.config, torch\n{line}\nfrom datasets import log, own\n"
                              "log.warning('later')\nseen = own.level")
    assert (forked.preloaded, "is old" in forked.output[0]) == ({"torch", "datasets"}, True)


# An installed module, and a program that has worked with it.
ODD_PROGRAMS = {
    "import_hook": ("import builtins\nformer = builtins.__import__\n"
                    "builtins.__import__ = lambda *arguments, **keywords: former(*arguments, **keywords)",
                    "import odd, torch\nseen = 1"),
    "replaced_variables": ("", "import torch\nos.environ = dict(os.environ)\nimport odd\nseen = 1"),
    "no_descriptor": ("import resource\nlimit = resource.getrlimit(resource.RLIMIT_NOFILE)\n"
                      "resource.setrlimit(resource.RLIMIT_NOFILE, (3, limit[1]))",
                      "import torch, odd\nodd.resource.setrlimit(odd.resource.RLIMIT_NOFILE, odd.limit)\n"
                      "seen = [repr(__import__), __import__('gc').get_threshold()]"),
    "odd_name": ("", "import pathlib\nsys.argv[0] = pathlib.Path('x')\nimport torch\nseen = 1"),
    "lazy": ("", "import torch, importlib.util as util\nspec = util.find_spec('lazy')\n"
                 "spec.loader = util.LazyLoader(spec.loader)\n"
                 "lazy = sys.modules['lazy'] = util.module_from_spec(spec)\n"
                 "spec.loader.exec_module(lazy)\nseen = lazy.part.loads"),
}


@pytest.mark.parametrize("name", ODD_PROGRAMS)
def test_the_observer_breaks_no_program(project, name):
    project.install("odd", ODD_PROGRAMS[name][0])
    project.install("lazy/__init__", "from . import part")
    project.install("lazy/part", "loads = sys.__dict__['_loads'] = getattr(sys, '_loads', 0) + 1")
    project.write("train.py", BEGINS + ODD_PROGRAMS[name][1] + REPORT)
    project.launch("--max-restarts=1").expect(0)
    assert (project.forks(), [seen for seen, _ in reports(project)]) == ([0, 0], Launch(project, "off").seen)


@pytest.mark.parametrize("given", [None, "", "lib:"])
def test_pythonpath_is_as_given(project, given):
    project.write("train.py", BEGINS + "seen = os.getenv('PYTHONPATH'), sys.path" + REPORT)
    project.variables.update(PYTHONPATH=given, TMPDIR=f"{project.folder}//")
    if given is None:
        del project.variables["PYTHONPATH"]
    project.launch("--max-restarts=1").expect(0)
    assert [seen for seen, _ in reports(project)] == Launch(project, "off").seen


def test_a_variable_that_no_library_mentions_costs_nothing(project):
    project.write("native.c", '#include <stdlib.h>\nint seen;\n'
                              '__attribute__((constructor)) void load(void) { seen = !!getenv("NATIVE_MODE"); }')
    project.run(["cc", "-shared", "-fPIC", "-o", "native.so", "native.c"]).expect(0)
    project.install("torch/__init__", SLOW + f"import ctypes\nlibrary = ctypes.CDLL('{project.folder}/native.so')\n"
                                             "seen = ctypes.c_int.in_dll(library, 'seen').value")
    project.write("train.py", f"{BEGINS}if {RESTARTED}: os.putenv(sys.argv[1], '1')\n"
                              f"from torch import seen{REPORT}{FAILS_ONCE}")
    launches = [Launch(project, arguments=[name]) for name in ("RUN_NAME", "NATIVE_MODE")]
    assert [(one.seen[0], one.forks) for one in launches] == [(0, [0, 1]), (1, [0, 1, 0])]
