"""With --preload=auto a program does what it does with --preload=off: observed at first, and forked later."""
import json
import os
from pathlib import Path

import pytest
from harness.preloading import SLOW
from harness.procfs import read

REPORT = """
import json
with open("seen." + os.environ["RANK"], "w") as report:
    json.dump([seen, {name: module.PRELOADED for name, module in list(sys.modules.items())
                      if "PRELOADED" in getattr(module, "__dict__", ())}], report)
"""
BEGINS = "import os, sys\nopen('starts', 'ab', 0).write(b'x')\n"
MEETS = "import socket\nconnected = socket.socketpair()\n"  # as after init_process_group


class Launch:
    def __init__(self, project, *flags, arguments=()):
        project.write("starts")
        process = project.launch(*flags, "--log-dir=logs", "--redirects=3", program=["train.py", *arguments]).expect(0)
        reports = [json.loads(read(project.folder / f"seen.{rank}")) for rank in (0, 1)]
        self.seen = [seen for seen, _ in reports]
        self.preloaded = {name for _, modules in reports for name, was in modules.items() if was}
        self.starts = len(read(project.folder / "starts"))
        self.err = process.err
        self.output = []
        for log in sorted(project.folder.glob("logs/**/std*.log")):
            self.output.append(log.read_text())
            log.unlink()


def compare(project, script, *arguments):
    """Returns the launch whose workers were forks."""
    project.write("train.py", BEGINS + script + REPORT)
    usual, observed, forked = (Launch(project, f"--preload={mode}", arguments=arguments)
                               for mode in ("off", "auto", "auto"))
    for launch in (observed, forked):
        assert launch.seen == usual.seen
        assert launch.output == usual.output
    assert project.forks()[-2:] == [1, 1]
    return forked


def test_nothing_of_an_import_shows_before_it(project):
    project.install("torch/__init__", SLOW + "def load(): return 'own'\nMODE = 'own'")
    project.install("torch/extra")
    project.install("plugin", """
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
import plugin
seen += [look(), sys.modules['alias'] is torch, os.path.isdir('made/twice')]
""")
    assert (forked.preloaded, forked.starts) == ({"torch", "torch.extra", "plugin", "alias"}, 2)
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
    "asks_for_rank": ("kept = 'rank' in sys.modules", "kept"),
    "patched": ("import torch\nkept = torch.PRELOADED, torch.MODE", "kept[1] == 'patched'"),
    "own_variable": ("kept = os.environ.get('OWN')", "kept == os.environ['RANK']"),
    "configured": ("import json\nwith open('own.json') as file: kept = json.load(file)", "kept == []"),
    "stream": ("kept = sys.stderr", "kept is sys.stderr"),
    "moved": ("kept = os.path.abspath('x')", "kept == '/x'"),
}


def test_a_module_that_cannot_be_forked_costs_only_itself_and_its_importers(project):
    project.install("torch/__init__", SLOW + "MODE = 'own'")
    project.install("inner")
    project.install("importer", "import rank, inner")
    project.install("last")
    project.write("settings.py", "import os\nVALUE = os.environ['RANK']")
    project.write("own.json", "[]")
    script = """
import io, random, signal, time, torch
began, seen, here = time.time(), {}, os.getcwd()
random.seed(1); signal.signal(signal.SIGUSR1, len); os.utime('own.json')
sys.modules['stubbed'], torch.MODE, os.environ['OWN'] = sys, 'patched', os.environ['RANK']
"""
    prepare = {"stream": "sys.stderr = io.StringIO()\n", "moved": "os.chdir('/')\n"}
    for name, (code, check) in NOT_FORKABLE.items():
        project.install(name, code)
        script += f"{prepare.get(name, '')}from {name} import kept\nseen['{name}'] = {check}\n"
    forked = compare(project, script + "os.chdir(here)\nimport importer, last\n", "${local_rank}")
    assert forked.seen == [dict.fromkeys(NOT_FORKABLE, True)] * 2
    assert (forked.preloaded, forked.starts) == ({"torch", "inner", "last"}, 2)


@pytest.mark.parametrize("line", [
    "os.environ['A'] = '1'", "os.environb[b'A'] = b'1'", "import setup", "exec(\"os.environ.update(A='1')\")",
    "sys.path.append('lib')\ntry:\n  import absent\nexcept ImportError:\n  os.environ.setdefault('A', '1')"])
def test_a_constant_variable_reaches_the_preloaded_import(project, line):
    project.install("torch/__init__", SLOW + "seen = os.getenv('A')")
    project.install("setup", "os.environ['A'] = '1'\nos.environ['RANK']")
    forked = compare(project, f"{line}\nfrom torch import seen\n")
    assert (forked.seen, forked.preloaded, forked.starts) == (["1", "1"], {"torch"}, 2)


def test_what_only_one_rank_imports_is_left_to_it(project):
    project.install("tracker", "import torch\nclass Changed: pass\ntorch.Tensor.changed = True")
    project.install("torch/__init__", SLOW + "class Tensor: changed = False")
    forked = compare(project, "import torch\nif os.environ['RANK'] == '0': import tracker\nseen = torch.Tensor.changed")
    assert (forked.seen, forked.preloaded) == ([True, False], {"torch"})


# A line that only the second launch runs, and a module that notices it.
SURPRISES = {
    "variable": ("os.environ['A'] = '1'", "seen = os.getenv('A')", "uses $A, which has changed"),
    "putenv": ("os.putenv('A', '1')", "[name for name in os.environ]\nimport ctypes\n"
               "seen = bool(ctypes.CDLL(None).getenv(b'A'))", "may use $A, which has changed"),
    "blocked": ("sys.modules['torch'] = None", "try: import torch as seen\nexcept ImportError: seen = None\n"
                "seen = bool(seen)", "torch, which resolves to a different module in this worker"),
    "provided": ("sys.path.append('lib')", "try: from optional import seen\nexcept ImportError: seen = 0",
                 "looks for optional"),
    "probed": ("import settings", "seen = 'settings' in sys.modules", "asks whether settings is imported"),
    "patched": ("import torch; torch.time = None", "import torch\nseen = bool(torch.time)", "uses torch.time"),
    "file": ("open('own.txt', 'r+').write('new')", "with open('own.txt') as file: seen = file.read()", "own.txt"),
}


def install_surprise(project, name, first=""):
    line, code, _ = SURPRISES[name]
    project.install("reader", code)
    project.write("lib/optional.py", "seen = 1")
    project.write("settings.py")
    project.write("own.txt", "old")
    os.utime(project.folder / "own.txt", (0, 0))
    project.write("train.py", f"{BEGINS}import torch\n{first}if sys.argv[1:] or os.path.exists('surprise'):\n"
                              f"  {line}\nfrom reader import seen\n{REPORT}")


@pytest.mark.parametrize("name", SURPRISES)
def test_a_fork_that_would_see_something_else_starts_again_once(project, name):
    install_surprise(project, name)
    before = Launch(project)
    surprised, later, usual = (Launch(project, f"--preload={mode}", arguments=["x"])
                               for mode in ("auto", "auto", "off"))
    assert surprised.seen == later.seen == usual.seen != before.seen
    (line,) = [line for line in surprised.err.splitlines() if "preload" in line]
    assert "workers start again without preloading, because module reader " in line and SURPRISES[name][2] in line
    assert (surprised.starts, later.starts, "preload" in later.err) == (4, 2, False)
    assert project.forks()[2:6] == [1, 1, 1, 1]


def test_a_fork_that_has_met_its_peers_loads_the_module_again(project):
    install_surprise(project, "variable", MEETS)
    Launch(project)
    assert Launch(project).preloaded == {"torch", "reader"}
    project.write("surprise")
    surprised = Launch(project)
    assert (surprised.seen, surprised.starts, surprised.preloaded) == (["1", "1"], 2, {"torch"})
    assert "workers import a preloaded module again, because module reader uses $A" in surprised.err


def test_other_arguments_leave_late_imports_to_the_workers(project):
    install_surprise(project, "variable", MEETS)
    Launch(project)
    other = Launch(project, arguments=["x"])
    assert (other.seen, other.starts, other.preloaded, "preload" in other.err) == (["1", "1"], 2, {"torch"}, False)


def test_a_module_of_the_program_wins_over_a_preloaded_one(project):
    project.install("shadowed", "seen = 'installed'")
    project.write("lib/shadowed.py", "seen = 'own'")
    project.write("train.py", f"{BEGINS}import torch\nsys.path[:0] = sys.argv[1:]\nfrom shadowed import seen\n{REPORT}")
    Launch(project)
    other = Launch(project, arguments=["lib"])
    assert (other.seen, other.preloaded, other.starts) == (["own", "own"], {"torch"}, 2)


def test_a_fork_imports_the_standard_library_as_usual(project):
    forked = compare(project, """
import torch
seen = []
for name in ("collections.abc", "typing", "importlib.metadata", "logging.handlers", "ctypes.util", "random", "asyncio",
             "multiprocessing.pool", "xml.parsers.expat", "concurrent.futures.thread", "decimal", "unittest.mock"):
    __import__(name)
    seen.append(sorted(sys.modules))
""")
    assert (forked.preloaded, forked.starts) == ({"torch"}, 2)


def test_an_import_that_fails_halfway_leaves_the_same(project):
    project.install("optional/__init__", "from . import part\nos.environ['READY']\nimport rest")
    project.install("optional/part", "import optional")
    project.install("rest", "seen = os.environ['READY']")
    project.install("user", "try: import optional\nexcept KeyError: pass")
    forked = compare(project, "import torch, user\nseen = [sorted(sys.modules)]\nos.environ['READY'] = '1'\n"
                              "import optional\nseen += sorted(sys.modules), optional.rest.seen")
    assert (forked.preloaded, forked.starts) == ({"torch", "user", "optional", "optional.part", "rest"}, 2)


def test_a_lazy_package_that_an_import_replaces(project):
    project.install("lazy/__init__", "def __getattr__(name):\n  if name != 'Thing': raise AttributeError(name)\n"
                                     "  from .thing import Thing\n  globals()[name] = Thing\n  return Thing")
    project.install("lazy/thing", "class Thing: pass")
    project.install("replaces", "import importlib.util as util, lazy\nsys.modules['lazy'] = again = "
                                "util.module_from_spec(lazy.__spec__)\nlazy.__loader__.exec_module(again)")
    project.install("user", "from lazy import Thing")
    forked = compare(project, """
import torch, lazy, replaces
seen = [lazy is sys.modules['lazy'], 'lazy.thing' in sys.modules]
from lazy import Thing
seen.append('lazy.thing' in sys.modules)
import user
""")
    assert (forked.seen[0], forked.starts, "user" in forked.preloaded) == ([False, False, True], 2, True)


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
    project.install("talks", "import logging\nlog, own = map(logging.getLogger, ['talks', 'talks.own'])\n"
                             "own.setLevel('INFO')\nlog.info('loads'); log.warning('is old'); log.debug('hidden')")
    forked = compare(project, f"import logging.config, torch\n{line}\nfrom talks import log, own\n"
                              "log.warning('later')\nseen = own.level")
    assert (forked.preloaded, "is old" in forked.output[0]) == ({"torch", "talks"}, True)


# An installed module, and a program that has worked with it.
ODD_PROGRAMS = {
    "import_hook": ("import builtins\nformer = builtins.__import__\n"
                    "builtins.__import__ = lambda *arguments, **keywords: former(*arguments, **keywords)",
                    "import odd, torch\nseen = 1"),
    "kept_arguments": ("from sys import argv\ndef main(words=argv): return words",
                       "import torch, odd\nsys.argv.append('x')\nseen = [odd.main(), odd.argv, repr(type(sys.argv))]"),
    "arguments_by_another_name": ("KEPT = sys.argv\nfrom second import KEPT as AGAIN",
                                  "import torch, odd, second\nsys.argv.append('x')\nseen = [odd.AGAIN, second.KEPT]"),
    "all_objects": ("import gc, second\nsees_itself = any(one is globals() for one in gc.get_objects())",
                    "import torch, odd\nseen = odd.sees_itself"),
    "frozen_objects": ("", "import gc\nown = [[] for _ in range(9999)]\ngc.freeze()\nimport torch, odd\n"
                           "seen = gc.get_freeze_count() > 9999"),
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
    project.install("second", "KEPT = getattr(sys.modules['odd'], 'KEPT', None)")
    project.install("lazy/__init__", "from . import part")
    project.install("lazy/part", "loads = sys.__dict__['_loads'] = getattr(sys, '_loads', 0) + 1")
    assert compare(project, ODD_PROGRAMS[name][1]).starts == 2


@pytest.mark.parametrize("given", [None, "", "lib:"])
def test_pythonpath_is_as_given(project, given):
    project.write("train.py", BEGINS + "seen = os.getenv('PYTHONPATH'), sys.path" + REPORT)
    project.variables.update(PYTHONPATH=given, TMPDIR=f"{project.folder}//")
    if given is None:
        del project.variables["PYTHONPATH"]
    assert Launch(project).seen == Launch(project, "--preload=off").seen


def test_a_variable_that_no_library_mentions_costs_nothing(project):
    project.write("native.c", '#include <stdlib.h>\nint seen;\n'
                              '__attribute__((constructor)) void load(void) { seen = !!getenv("NATIVE_MODE"); }')
    project.run(["cc", "-shared", "-fPIC", "-o", "native.so", "native.c"]).expect(0)
    project.install("torch/__init__", SLOW + f"import ctypes\nlibrary = ctypes.CDLL('{project.folder}/native.so')\n"
                                             "seen = ctypes.c_int.in_dll(library, 'seen').value")
    project.write("train.py", f"{BEGINS}os.putenv(*sys.argv[1:])\nfrom torch import seen{REPORT}")
    launches = [Launch(project, arguments=words)
                for words in (["RUN_NAME", "1"], ["RUN_NAME", "2"], ["NATIVE_MODE", "1"])]
    assert [(one.seen[0], one.starts, one.preloaded) for one in launches] == [
        (0, 2, set()), (0, 2, {"torch"}), (1, 4, set())]
