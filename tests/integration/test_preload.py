"""--preload, with a stand-in for torch: when workers are forks. PRELOAD_PYTHON selects another interpreter."""
import json
import os
import shutil
import signal

import pytest
from harness.fixtures import PYTHON, WORKERS, python_package
from harness.launching import agent, wait_for_workers
from harness.preloading import FAILS_ONCE, INTERPRETER, RESTARTS, SLOW, WAITS, preloaded, preloaders
from harness.procfs import assert_nothing_left, read, stat_fields
from harness.waiting import wait_until

COUNTS = "with open('imports', 'a') as file: file.write(__name__ + ' ')\n"  # for lists, which may write files
RUNS = "import torch\nopen('ran', 'ab', 0).write(b'%d' % torch.PRELOADED)\n"


def imports(project):
    return read(project.folder / "imports").decode().split()


def ran(project, count):
    """For each worker that has got past its imports: whether torch was preloaded."""
    wait_until(lambda: len(read(project.folder / "ran")) >= count, f"{count} workers have run", 40)
    return read(project.folder / "ran").decode()


def finish(project, launcher):
    project.write("go")
    return launcher.expect(0)


def restart(project, mark, count):
    os.kill(wait_for_workers(mark, 2)[1], signal.SIGKILL)
    return ran(project, count)


def restart_when_ready(project, launcher, mark, count):
    """For a launcher with --verbose, whose present round has started fresh."""
    wait_until(lambda: "preloaded torch" in launcher.err.rpartition(" begins: ")[2], launcher.describe, 60)
    return restart(project, mark, count)


@pytest.mark.parametrize("program, flags", [
    (["app/train.py"], []),
    (["-m", "app.train"], ["--virtual-local-rank", "--bind=numa", "--log-dir=logs", "--redirects=3"]),
    ([INTERPRETER, "-O", "app/train.py"], ["--bind=list:" + ",".join(map(str, sorted(os.sched_getaffinity(0))[:2]))]),
], ids=["script", "module", "bound"])
def test_a_fork_looks_like_an_ordinary_worker(project, program, flags):
    project.install("torch/__init__", SLOW + "stderr = sys.stderr\nos.environ['SET'] = 'x'\n"
                    "os.environ.pop('GONE', 0)\nos.putenv('NATIVE', 'y')\nsys.path.append('/added')\n")
    portrait = (WORKERS / "self_portrait.py").read_text()
    project.variables.update(GONE="1", RANK="77", MINE="${ddlaunch.RANK}", ODD="a=\udcff\n")
    options = {"program": [*program, "r${local_rank}", "é '\udcff", ""],
               "before": ["sh", "-c", 'ulimit -Sn 500; echo typed | "$@"', "sh"]}
    portraits = []
    for mode in ("--preload=off", "--max-restarts=1", "--preload=auto", "--preload=torch"):
        is_restart = mode == "--preload=auto"
        before_main = FAILS_ONCE if is_restart else "\nimport time"
        project.write("app/train.py", portrait.replace("\nif __name__", before_main + "\nif __name__"))
        (project.restarted if is_restart else project.launch)(mode, "--stdin=1", *flags, **options).expect(0)
        portraits.append([json.loads(read(project.folder / f"portrait.{rank}")) for rank in (0, 1)])
    assert project.forks() == [0] * 6 + [1] * 4
    for portrait in portraits[1:]:
        for rank in (0, 1):
            assert portrait[rank] == portraits[0][rank]
    assert (portraits[0][1]["stdin"], portraits[0][1]["children"]) == ("typed\n", [11, 11])


@pytest.mark.parametrize("flags", [[], ["--hang-timeout=1h"], ["--hang-timeout=auto"]], ids=str)
def test_a_fork_gets_the_standard_modules_that_the_preloader_uses_itself(project, flags):
    project.install("torch/__init__", SLOW + "import __future__, _operator, _socket, gc\n")
    project.write("train.py", "import torch" + FAILS_ONCE)
    project.restarted(*flags).expect(0)
    assert project.forks() == [0, 0, 1, 1]


@pytest.mark.parametrize("ending, status", [("1 / 0", 1), ("raise SystemExit(7)", 7), ("raise KeyboardInterrupt", 130)])
def test_output_and_ending_are_the_same(project, ending, status):
    project.install("torch/__init__", SLOW + "import atexit\natexit.register(print, 'bye')\nprint('hi')\n"
                                             "os.write(2, b'oh')\n")
    project.write("site-packages/sitecustomize.py", "print('site')")
    project.write("own.py", f"import torch{FAILS_ONCE}if os.environ['RANK'] == '1':\n  open('done', 'w')\nelse:\n"
                            f"  while not os.path.exists('done'): time.sleep(0.02)\n  os.remove('done')\n  {ending}\n")
    project.write("train.py", "import own\n")
    logs = []
    for launch, mode in ((project.launch, "off"), (project.restarted, "auto"), (project.launch, "torch")):
        launch(f"--preload={mode}", f"--log-dir=logs-{mode}", "--redirects=3",
               f"--no-restart-exit-codes={status}").expect(67)
        logs.append({log.name: log.read_text() for log in sorted(project.folder.glob(f"logs-{mode}/**/0/std*.log"))})
    assert project.forks() == [0, 0, 0, 0, 1, 1, 1, 1]
    assert logs == logs[:1] * 3
    assert logs[0]["stdout.log"] == "site\nhi\nbye\n"


@pytest.mark.parametrize("mode", ["auto", "torch"])
def test_only_seeded_generators_agree(project, mode):
    project.install("torch/__init__", SLOW + "import multiprocessing, random\n"
                                             "free, fixed = random.Random(), random.Random(1)")
    project.write("train.py", f"from torch import *{FAILS_ONCE}"
                              "key = multiprocessing.current_process().authkey.hex()\n"
                              "drawn = f'{fixed.random()} {free.random()} {random.random()}'\n"
                              "sys.stdout.write(f'{PRELOADED} {drawn} {key}\\n')")
    launcher = project.restarted() if mode == "auto" else project.launch("--preload=torch")
    lines = [line.split() for line in launcher.expect(0).out.splitlines()]
    assert lines[0][0] == "True"
    assert [one == other for one, other in zip(*lines, strict=True)] == [True, True, False, False, False]


def test_a_job_with_restarts_builds_its_preloader_beside_the_first_round(project, mark):
    project.install("torch/_dynamo", SLOW)
    project.install("lightning", "import torch\nRANK = os.environ['RANK']\ntime.sleep(0.1)")
    project.write("own/__init__.py", "import lightning")
    project.write("train.py", "import own\n" + RUNS + "import os, time\n"
                              "while not os.path.exists('compile'): time.sleep(0.02)\n"
                              "import torch._dynamo as torch\n" + RUNS.partition("\n")[2] + WAITS)
    launcher = project.launch(*RESTARTS)
    launcher.wait_for_text("preloaded torch: ", 60)
    assert "because lightning " in launcher.err
    project.write("compile")
    assert ran(project, 4) == "0000"
    assert restart(project, mark, 8) == "00001111"
    assert finish(project, launcher).err.count("preloaded torch") == 1


def hold_the_preloader(project, imports, rest=RUNS + WAITS):
    """It stops in the module `scipy` until the file "free" exists."""
    project.install("scipy", "if PRELOADED:\n  os.system('touch holds; until [ -e free ]; do sleep 0.05; done')")
    project.write("train.py", f"import {imports}\n" + rest)
    launcher = project.launch(*RESTARTS, "--verbose")
    wait_until((project.folder / "holds").exists, launcher.describe, 60)
    return launcher


@pytest.mark.parametrize("imports, waits", [("scipy, torch", False), ("torch, scipy", True)], ids=["behind", "stuck"])
def test_a_late_preloader_misses_a_round_and_serves_the_next(project, mark, imports, waits):
    launcher = hold_the_preloader(project, imports)
    assert restart(project, mark, 4) == "0000"
    assert ("the workers wait" in launcher.err) == waits
    project.write("free")
    assert restart_when_ready(project, launcher, mark, 6) == "000011"
    finish(project, launcher)


def test_a_late_preloader_continues_beside_workers_that_live_on(project, mark):
    project.variables["PYTHONPATH"] += f":{python_package()}"
    launcher = hold_the_preloader(project, "scipy, torch, ddlaunch, os, time", """
def train(round):
    open('ran', 'ab', 0).write(b'%d' % torch.PRELOADED)
    while not os.path.exists('go'): round.check(); time.sleep(0.02)
ddlaunch.run_elastic(train)
""")
    ran(project, 2)
    assert restart(project, mark, 4) == "0000"
    project.write("free")
    launcher.wait_for_text("% of the import time", 60)
    restart(project, mark, 6)
    assert project.forks(4) == [0, 0, 0, 1]
    finish(project, launcher)


def test_a_round_waits_for_a_preloader_that_is_ahead_of_fresh_workers(project, mark):
    project.install("torch/__init__", "time.sleep(0 if PRELOADED else 4)")
    launcher = hold_the_preloader(project, "torch, scipy")
    os.kill(wait_for_workers(mark, 2)[1], signal.SIGKILL)
    launcher.wait_for_text("the workers wait", 30)
    project.write("free")
    assert ran(project, 4) == "0011"
    finish(project, launcher)


def test_a_spare_preloads_what_the_other_nodes_have_recorded(project, cluster):
    project.install("torch/__init__", SLOW + "assert os.environ['MODE'] == 'set'")
    project.write("train.py", WAITS.replace("go", "begin") + "os.environ['MODE'] = 'set'\n" + RUNS + WAITS)
    hosts = cluster(3)

    def start(host):
        return host.run([project.ddlaunch, "--nnodes=2", "--nproc-per-node=1", "--rdzv-endpoint=h0", *RESTARTS,
                         f"--events={host.name}.events", "train.py"], env=project.variables)

    first, lost = map(start, hosts[:2])
    wait_until(lambda: preloaded(project.folder / "h1.events"), "the first round runs")
    spare = start(hosts[2])
    spare.wait_for_text("spare")
    project.write("begin")
    spare.wait_for_text("preloaded torch", 60)
    lost.signal(signal.SIGKILL)
    assert ran(project, 4) == "0011"
    finish(project, first)
    spare.expect(0)


def start_with_a_spare(project, cluster):
    """Returns the agents of two working nodes and of the spare."""
    agents = []
    for host in cluster(3):
        agents.append(host.run([project.ddlaunch, "--nnodes=2", "--nproc-per-node=1", "--rdzv-endpoint=h0", *RESTARTS,
                                "--verbose", "train.py"], env=project.variables))
        if len(agents) == 2:
            assert ran(project, 2) == "00"
    return agents


def preloader_of(node, mark):
    def find():
        return [pid for pid in preloaders(mark) if stat_fields(pid)[1:2] == [str(node.pid)]]

    return wait_until(find, node.describe, 60)[0]


@pytest.mark.skipif(not os.path.exists("/proc/self/autogroup"), reason="the kernel has no autogroups")
def test_preloaders_of_several_nodes_do_not_yield(project, cluster, mark):
    project.write("train.py", RUNS + WAITS)
    nodes = start_with_a_spare(project, cluster)
    for node in nodes:
        node.wait_for_text("preloaded torch", 60)
        assert read(f"/proc/{preloader_of(node, mark)}/autogroup").endswith(b" nice 0\n")
    finish(project, nodes[0])


@pytest.mark.parametrize("is_package_changed", [False, True])
def test_a_spare_keeps_its_imports_when_the_record_only_grows(project, cluster, mark, is_package_changed):
    project.install("pandas", "time.sleep(0.1)")
    project.write("train.py", RUNS + WAITS.replace("go", "more") + "import pandas\n" + WAITS)
    first, _, spare = start_with_a_spare(project, cluster)
    spare.wait_for_text("preloaded torch", 60)
    before = preloader_of(spare, mark)
    if is_package_changed:
        project.install("torch/__init__", SLOW + "VERSION = 2")
    project.write("more")
    spare.wait_for_text("pandas", 60)
    assert (preloader_of(spare, mark) != before) == is_package_changed
    finish(project, first)


def test_a_spare_that_joins_after_a_takeover_preloads_too(project, cluster):
    project.write("train.py", RUNS + WAITS)
    hosts = cluster(4)

    def start(host):
        return host.run([project.ddlaunch, "--nnodes=2:3", "--nproc-per-node=1", "--rdzv-endpoint=h0,h1,h2", *RESTARTS,
                         "--scale-up=never", "train.py"], env=project.variables)

    lost, *others = map(start, hosts[:3])
    assert ran(project, 3) == "000"
    for node in lost, *others:
        node.wait_for_text("preloaded torch", 60)
    lost.signal(signal.SIGKILL)
    assert ran(project, 5) == "00011"
    start(hosts[3]).wait_for_text("preloaded torch", 60)


def test_spares_keep_their_imports_when_a_node_with_another_record_takes_over(project, cluster, mark):
    project.install("pandas", "time.sleep(0.1)")
    project.write("train.py", "import os\n" + RUNS + "if os.environ['RANK'] == '0': import pandas\n" + WAITS)
    hosts = cluster(5)

    def start(host):
        return host.run([project.ddlaunch, "--nnodes=2", "--nproc-per-node=1", "--rdzv-endpoint=h0,h1", *RESTARTS,
                         "train.py"], env=project.variables)

    lost, successor = map(start, hosts[:2])
    assert ran(project, 2) == "00"
    spares = list(map(start, hosts[2:4]))
    for node in successor, *spares:
        node.wait_for_text("preloaded torch", 60)
    before = [preloader_of(spare, mark) for spare in spares]
    lost.signal(signal.SIGKILL)
    assert ran(project, 4) == "0011"
    start(hosts[4]).wait_for_text("preloaded torch", 60)  # by now the idle spare has asked the successor too
    assert [preloader_of(spare, mark) for spare in spares] == before


def test_a_long_import_is_no_pause(project):
    project.install("scipy", "time.sleep(2.5)")
    project.write("train.py", "import torch, scipy\n" + WAITS)
    launcher = project.launch(*RESTARTS)
    launcher.wait_for_text("% of the import time", 60)
    assert "preloaded scipy, torch: " in finish(project, launcher).err


def test_forks_add_to_the_record(project, mark):
    project.install("torch/later", SLOW)
    project.write("train.py", "import os, time, torch\nif os.environ['TORCHELASTIC_RESTART_COUNT'] != '0':\n"
                              "  import torch.later as torch\n" + RUNS.partition("\n")[2] + WAITS)
    launcher = project.launch(*RESTARTS)
    launcher.wait_for_text("preloaded torch", 60)
    ran(project, 2)
    restart(project, mark, 4)
    assert (restart(project, mark, 6), project.forks(6)) == ("000011", [0, 0, 1, 1, 1, 1])
    finish(project, launcher)


def test_a_job_names_the_package_that_prevents_it(project, mark):
    project.install("torch/__init__", SLOW + "os.getpid()")
    project.write("train.py", RUNS + WAITS)
    launcher = project.launch(*RESTARTS)
    ran(project, 2)
    launcher.wait_for_text("preloaded nothing: torch asks for the process id", 60)
    wait_until(lambda: not preloaders(mark), "the preloader has gone")
    assert restart(project, mark, 4) == "0000"
    assert (finish(project, launcher).err.count("preloaded"), project.forks()) == (1, [0, 0, 0, 0])


def test_a_job_without_restarts_runs_plain_python(project):
    project.variables.update(HOME=str(project.folder / "home"), TMPDIR=str(project.folder / "tmp"))
    project.write("tmp/other")
    project.write("train.py", "import glob, sys, torch\nassert not glob.glob('tmp/*/preload')\n"
                              "load = sys.modules['_frozen_importlib']._load_unlocked\n"
                              "assert load.__qualname__ == '_load_unlocked'")
    for _ in range(2):
        assert "preload" not in project.launch().expect(0).err
    assert (project.forks(), (project.folder / "home").exists()) == ([0] * 4, False)


def test_no_launch_learns_from_another(project):
    project.write("train.py", RUNS + FAILS_ONCE)
    for _ in range(2):
        project.restarted().expect(0)
    assert ran(project, 8) == "0011" * 2


# What only a fork does, and the flags with which that ends a round.
EARLY_ENDS = {
    "error": ("raise SystemExit(3)", []),
    "crash": ("os.abort()", []),
    "hang": ("time.sleep(99)", ["--hang-timeout=4"]),
}


@pytest.mark.parametrize("name", EARLY_ENDS)
def test_a_forked_round_that_fails_early_costs_no_restart(project, name):
    ending, flags = EARLY_ENDS[name]
    project.write("train.py", "import torch" + FAILS_ONCE.replace("time.sleep", "print('waits'); time.sleep") +
                  f"if torch.PRELOADED: {ending}\nopen('ran', 'a').write(os.environ['TORCHELASTIC_RESTART_COUNT'])")
    launcher = project.restarted(*flags, before=["sh", "-c", 'ulimit -c 0; exec "$@"', "sh"]).expect(0, 60)
    assert (project.forks(), ran(project, 2)) == ([0, 0, 1, 1, 0, 0], "11")
    assert launcher.err.count("preloading is the cause") == 1


def test_after_one_failed_round_of_forks_nothing_is_preloaded(project):
    """Each fresh round lasts long enough for a new preloader to get ready."""
    project.write("train.py", f"import torch{FAILS_ONCE}time.sleep(0 if torch.PRELOADED else 2.5)\nraise SystemExit(3)")
    project.restarted("--max-restarts=2", "--restart-backoff=0", "--crash-loop-window=0").expect(3, 60)
    assert project.forks() == [0, 0, 1, 1, 0, 0, 0, 0]


def test_all_nodes_start_fresh_after_an_early_failure_on_one(project, cluster):
    project.write("train.py", f"import torch{FAILS_ONCE}if torch.PRELOADED:\n"
                              "  time.sleep(99 * (os.environ['RANK'] != '2')); raise SystemExit(3)")
    agents = [host.run([project.ddlaunch, "--nnodes=3", "--nproc-per-node=1", "--rdzv-endpoint=h0", "--max-restarts=1",
                        f"--events={host.name}.events", "train.py"], env=project.variables) for host in cluster(3)]
    for one in agents:
        one.wait_for_text("preloaded torch", 60)
    project.write("fail")
    for one in agents:
        one.expect(0, 60)
    assert [preloaded(project.folder / f"h{number}.events")[::2] for number in range(3)] == [[0, 0]] * 3


def test_quick_imports_start_no_preloader(project):
    project.write("train.py", "import json, sys\nsys.exit(3)")
    assert "preload" not in project.launch(*RESTARTS).expect(3).err
    assert set(project.forks()) == {0}


def test_removed_temporary_files_are_made_again(project, mark):
    project.variables["TMPDIR"] = str(project.folder / "tmp")
    project.write("tmp/other")
    project.write("train.py", RUNS + WAITS)
    launcher = project.launch(*RESTARTS)
    ran(project, 2)
    launcher.wait_for_text("preloaded torch", 60)
    shutil.rmtree(*project.folder.glob("tmp/ddlaunch-*/preload"))
    restart(project, mark, 4)
    assert restart(project, mark, 6) == "001111"
    finish(project, launcher)
    assert os.listdir(project.folder / "tmp") == ["other"]


def test_shared_memory_costs_only_its_module(project):
    project.install("scipy", "import mmap\nkept = mmap.mmap(-1, 1)")
    project.write("train.py", "import scipy\nassert not scipy.PRELOADED\n" + RUNS + FAILS_ONCE)
    project.restarted().expect(0)
    assert ran(project, 4) == "0011"


@pytest.mark.parametrize("code, why", [
    ("import _thread; _thread.start_new_thread(time.sleep, (99,))", "starts a thread"),
    ("import socket; kept = socket.socket(socket.AF_UNIX)", "keeps socket:"),
    ("os.open('/dev/zero', 0)", "keeps /dev/zero open"),
    ("import mmap; kept = mmap.mmap(-1, 1)", "maps shared memory"),
    ("os.spawnlp(os.P_NOWAIT, 'sleep', 'sleep', '99')", "starts a process"),
    ("import signal; signal.alarm(99)", "sets a timer"),
    ("_initialized = True; sys.modules['torch.cuda'] = sys.modules['torch']", "initialises CUDA"),
    ("os.getenv('RANK')", "uses $RANK"),
    ("b'MASTER_PORT' in os.environb", "uses $MASTER_PORT"),
    ("os.environ['CUDA_VISIBLE_DEVICES'] = ''", "uses $CUDA_VISIBLE_DEVICES"),
    ("dict(os.environ)", "uses "),
    ("os.getpid()", "asks for the process id"),
    ("import random; random.seed(1)", "uses the generator"),
    ("import numpy; kept = numpy.random.default_rng()", "makes a random generator without a seed"),
    ("sys.stdin.read()", "reads the standard input"),
    ("os.chdir('/')", "changes the working directory"),
    ("sys.argv.append('x')", "changes sys.argv"),
    ("sys.exit(3)", "raises SystemExit: 3"),
])
def test_a_listed_import_that_is_not_safe_is_named(project, code, why):
    project.install("torch/__init__", code)
    assert project.verdict("--virtual-local-rank", "--preload=torch").startswith(f"nothing: import torch {why}")


@pytest.fixture
def driver(project):
    """Like NVIDIA's, it reads the choice of GPUs when it is initialised, and answers 3 until then."""
    project.write("cuda.c", "#include <stdlib.h>\nstatic const char *seen;\n"
                            'int cuInit(int flags) { if (!seen) seen = getenv("CUDA_VISIBLE_DEVICES"); return 0; }\n'
                            "int cuDeviceGetCount(int *count) { return seen ? 0 : 3; }\n"
                            "int device(void) { return atoi(seen); }\n")
    project.run(["cc", "-shared", "-fPIC", "-Wl,-soname,libcuda.so.1", "-o", "libcuda.so.1", "cuda.c"]).expect(0)
    project.install("torch/__init__", SLOW + f"import ctypes\ndriver = ctypes.CDLL('{project.folder}/libcuda.so.1')")
    project.variables["CUDA_VISIBLE_DEVICES"] = "0,1"


def test_a_driver_may_be_loaded_but_not_initialised(project, driver):
    project.install("scipy", "import torch\ntorch.driver.cuInit(0)")
    project.write("train.py", "import scipy\n" + RUNS + "assert not scipy.PRELOADED" + FAILS_ONCE +
                              "assert torch.driver.device() == int(os.environ['RANK'])")
    project.restarted("--virtual-local-rank").expect(0)
    assert ran(project, 4) == "0011"
    verdict = project.verdict("--preload=torch,scipy")
    assert verdict == "torch; stopped preloading because import scipy initialises CUDA"
    project.install("scipy", "_is_in_bad_fork = lambda: True\nsys.modules['torch.cuda'] = sys.modules['scipy']")
    assert "import scipy calls CUDA" in project.verdict("--preload=torch,scipy")


def test_a_fork_asks_the_driver_again_what_the_preloader_was_told(project, driver):
    project.install("torch/_C", "def _cuda_getDeviceCount():\n  sys.modules['torch'].driver.cuInit(0)\n"
                                "  return int(os.pread(os.open('gpus', 0), 1, 0))")
    with open(project.folder / "site-packages/torch/__init__.py", "a") as torch:
        torch.write("\nfrom . import _C")
    project.install("scipy", "import torch\ncount = torch._C._cuda_getDeviceCount()")
    project.write("train.py", "import scipy as torch\nassert torch.count == int(open('gpus').read())\n"
                              + RUNS.partition("\n")[2] + FAILS_ONCE)
    project.write("gpus", "2")
    project.restarted().expect(0)
    launcher = project.restarted(meanwhile=lambda: project.write("gpus", "4")).expect(0)
    assert ran(project, 8) == "00110000"
    assert "module scipy would see different GPUs than when it was preloaded" in launcher.err


def test_networkx_may_look_for_its_own_variables(project):
    project.install("networkx", "own = [value for name, value in os.environ.items() if name.startswith('NETWORKX_')]")
    project.install("torch/__init__", "import networkx")
    assert project.verdict("--preload=torch") == "torch"


@pytest.mark.parametrize(("name", "matters"), [("OTHER", False), ("NETWORKX_OWN", True)])
def test_only_its_own_variables_keep_networkx_from_being_shared(project, name, matters):
    for package in ("networkx", "networkx/utils"):
        project.install(f"{package}/__init__")
    project.install("networkx/utils/backends", "dict(os.environ.items())")
    project.install("torch/graphs", "import networkx.utils.backends")
    project.variables[name] = "0"
    project.write("train.py", f"import os\nos.environ['{name}'] = os.environ['TORCHELASTIC_RESTART_COUNT']\n"
                              "import torch.graphs\n" + FAILS_ONCE)
    assert (f"${name}, which has changed" in project.restarted().expect(0).err) == matters


def test_a_listed_module_sees_no_other_workers_arguments(project):
    project.install("options")
    assert project.verdict("--preload=torch,options", program=["train.py", "1"]) == "torch, options"
    for differing in (["train.py", "${local_rank}"], ["train.py", "${ddlaunch.WORLD_SIZE}"]):
        assert project.verdict("--preload=torch", program=differing) == "torch"
        assert "nothing: options may read the arg" in project.verdict("--preload=torch,options", program=differing)


def test_a_fork_has_room_for_a_value_that_is_longer_than_its_placeholder(project):
    project.write("train.py", "import sys, torch\nassert sys.argv[1] == 'j' * 60\n")
    program = ["train.py", "${ddlaunch.TORCHELASTIC_RUN_ID}"]
    project.launch("--preload=torch", "--rdzv-id=" + "j" * 60, program=program).expect(0)
    assert project.forks() == [1, 1]


def test_the_next_round_finds_the_files_that_a_new_python_would(project):
    project.install("torch/__init__", "import tempfile\nfolder = tempfile.TemporaryDirectory(dir='.')")
    project.variables["PYTHONPATH"] += f":{project.folder}/generated"
    project.write("train.py", "import os, torch\nif not os.path.exists('generated'):\n  os.mkdir('generated')\n"
                              "  open('generated/made.py', 'w').close()\n  raise SystemExit(1)\n"
                              "import made\nassert os.path.isdir(torch.folder.name)")
    project.launch("--preload=torch", *RESTARTS, workers=1).expect(0)
    assert project.forks() == [1, 1]


def test_the_imports_before_a_refused_one_are_kept(project):
    project.install("deepspeed", "sys.stdout.write(os.environ['RANK'] + '\\n')")
    project.write("train.py", "import torch, deepspeed")
    launcher = project.launch("--preload=torch,deepspeed", workers=3).expect(0)
    assert (sorted(launcher.out.split()), project.forks()) == (["0", "1", "2"], [1, 1, 1])
    assert "preloaded torch; stopped preloading because import deepspeed uses $RANK" in launcher.err


@pytest.mark.parametrize("file, text", [
    ("site-packages/torch/__init__.py",
     "import os, time\nif 'ddl' in open('/proc/self/comm').read(): os._exit(9)\n" + SLOW),
    ("site-packages/sitecustomize.py", "import os; os.setsid = lambda: os._exit(9)"),
    ("site-packages/sitecustomize.py", "import sys; sys.settrace(lambda *_: None)"),
], ids=["dies", "fork dies", "tracer"])
def test_in_doubt_workers_start_as_usual(project, file, text):
    project.write(file, text)
    project.write("train.py", f"import torch{FAILS_ONCE}open('ran', 'a').write('x')")
    project.restarted().expect(0)
    assert (project.forks(), read(project.folder / "ran")) == ([0, 0, 0, 0], b"xx")


def test_a_list_yields_to_the_programs_own_module(project):
    project.write("random.py")
    assert project.verdict("--preload=torch") == "nothing: the program has its own module random"


def test_an_import_sees_the_workers_terminal(project):
    project.install("torch/__init__", SLOW + "seen = sys.stdout.isatty()")
    project.write("train.py", "import torch\nassert torch.seen" + FAILS_ONCE)
    terminal = [PYTHON, "-c", "import os, pty, sys; sys.exit(pty.spawn(sys.argv[1:], lambda fd: "
                              "os.write(2, text := os.read(fd, 999)) and text or b'') != 0)"]
    project.restarted(before=terminal).expect(0)
    project.launch("--preload=torch", before=terminal).expect(0)
    assert project.forks() == [0, 0, 1, 1, 0, 0]


def test_what_is_ruled_out_starts_no_interpreter(project):
    project.install("sitecustomize", COUNTS)
    project.write("wrapper", f'#!/bin/sh\nexec {INTERPRETER} "$@"')
    (project.folder / "wrapper").chmod(0o755)
    assert project.verdict("--preload=off") == "nothing: --preload=off"
    assert project.verdict() == "nothing: it serves restarts, and this job has none"
    assert project.verdict(*RESTARTS) == "nothing yet: restarts will get what the first round imports"
    assert "is a wrapper" in project.verdict(*RESTARTS, "--python=./wrapper")
    assert "the option -I" in project.verdict(*RESTARTS, program=[INTERPRETER, "-I", "train.py"])
    assert "neither a script" in project.verdict(*RESTARTS, program=[INTERPRETER, "-c", "import torch"])
    project.variables["HWLOC_SYNTHETIC"] = "pack:1 core:4 pu:1"
    assert "OMP_PLACES" in project.verdict(*RESTARTS, "--bind=cores", "--env=OMP_PLACES=cores")
    assert "different numbers of cpus" in project.verdict(*RESTARTS, "--bind=cores", workers=3)
    assert imports(project) == []


@pytest.mark.parametrize("value", ["torch,", "a b", "on", "torch,off", "train.py", "a..b"])
def test_a_bad_list_is_refused(project, value):
    assert "is not auto, off or a list of modules" in project.launch(f"--preload={value}").expect(2).err


@pytest.mark.parametrize("change", [
    lambda project, mark: project.write("train.py", "edited = 1\n" + RUNS + WAITS),
    lambda project, mark: project.install("torch/__init__", SLOW + "upgraded = 1"),
    lambda project, mark: project.install("installed_since"),
    lambda project, mark: os.kill(*preloaders(mark), signal.SIGSTOP),
], ids=["script edited", "package edited", "package added", "preloader hangs"])
def test_restarts_are_forks_unless_something_has_changed(project, mark, change):
    project.write("train.py", RUNS + WAITS)
    launcher = project.launch(*RESTARTS, "--verbose")
    ran(project, 2)
    launcher.wait_for_text("preloaded torch", 60)
    change(project, mark)
    restart(project, mark, 4)
    assert restart_when_ready(project, launcher, mark, 6) == "000011"
    finish(project, launcher)


def test_a_signal_does_not_wait_for_the_imports(project, stop_signal):
    project.install("torch/__init__", COUNTS + WAITS)
    launcher = project.launch("--preload=torch")
    wait_until(lambda: imports(project), "the import begins", 30)
    launcher.signal(signal.SIGUSR1)
    launcher.wait_for_text("SIGUSR1: not passed on")
    launcher.signal(stop_signal)
    launcher.expect(66)
    assert project.forks(0) == []


def test_garbage_and_open_files_are_finalized_at_the_exit(project):
    project.write("train.py", "import os, torch\nlog = open('ran', 'a')\nlog.write('f')\n"
                              "class Cycle:\n  def __del__(self):\n    import colorsys\n    log.write('c')\n"
                              "    log.flush()\ncycle = Cycle()\ncycle.self = cycle\ndel cycle\n"
                              "torch.log = open('ran', 'a')\ntorch.log.write('t')\n")
    project.launch("--preload=torch").expect(0)
    assert (project.forks(), sorted(ran(project, 6))) == ([1, 1], sorted("fct" * 2))


def test_waiting_for_the_imports_is_no_hang(project):
    project.install("torch/__init__", "import time\ntime.sleep(2)\n")
    project.write("train.py", WAITS)
    project.launch("--preload=torch", "--hang-timeout=0.5").expect(134)
    assert project.forks() == [1, 1]


def test_a_killed_preloader_is_replaced(project, mark):
    project.install("torch/__init__", COUNTS)
    project.write("train.py", "import torch\n" + WAITS)
    launcher = project.launch("--preload=torch", *RESTARTS)
    project.forks()
    os.kill(*preloaders(mark), signal.SIGKILL)
    launcher.wait_for_text("the preloader has ended")
    os.kill(wait_for_workers(mark, 2)[0], signal.SIGKILL)
    finish(project, launcher)
    assert (project.forks(), imports(project)) == ([1, 1, 1, 1], ["torch", "torch"])


def test_daemons_of_a_fork_die_with_it_and_with_the_agent(project, mark):
    project.write("train.py", "import os, time, torch\nif not os.fork():\n  os.setsid()\n  leader = os.getpid()\n"
                              "  if os.fork(): os._exit(0)\n"
                              "  while os.getppid() == leader: time.sleep(0.01)\n"  # it would be taken for the worker
                              "  print(os.getpid())\n" + WAITS)
    launcher = project.launch("--preload=torch", *RESTARTS, workers=1)
    launcher.wait_for_text("\n", 30, "out")
    os.kill(wait_for_workers(mark, 1)[0], signal.SIGKILL)
    wait_until(lambda: launcher.out.count("\n") == 2, "a second daemon", 30)
    assert (stat_fields(launcher.out.split()[0]), project.forks()) == ([], [1, 1])
    launcher.signal(signal.SIGKILL)
    assert_nothing_left(mark, 10)


def test_a_waiting_node_imports_and_its_forks_join_the_cgroup(cluster, project, ddlaunch, mark):
    project.install("torch/__init__", f"open('{project.folder}/imports', 'w').write('torch')")
    project.write("train.py", "import torch\nprint(open('/proc/self/cgroup').read().count('/ddlaunch-'))")
    first, second = cluster(2)
    command = agent(ddlaunch, [project.folder / "train.py"], f"--events={project.folder}/events", nodes=2,
                    workers_here=1, endpoint="h0:29400")
    waiting = first.run(command, env={**project.variables, "DDL_PRELOAD": "torch"})
    wait_until(lambda: imports(project), "the import, before any round", 30)
    ordinary = second.run(command, env=project.variables)
    assert waiting.expect(0).out == ordinary.expect(0).out
    assert sorted(project.forks()) == [0, 1]


def test_a_round_that_ends_during_the_imports_starts_nobody(cluster, project, ddlaunch):
    project.install("torch/__init__", "while not os.path.exists(os.getenv('SLOW', '/')): time.sleep(0.02)")
    project.write("train.py", "import os, torch\ncount = os.environ['TORCHELASTIC_RESTART_COUNT']\nprint(count)\n"
                              "raise SystemExit(count == '0')")
    first, second = cluster(2)
    command = agent(ddlaunch, [project.folder / "train.py"], "--preload=torch", *RESTARTS, nodes=2, workers_here=1,
                    endpoint="h0:29400")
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
    project.launch("--preload=torch", "--max-restarts=3", f"--crash-loop-window={window}", "--restart-backoff=0",
                   workers=1).expect(code)
    assert project.forks(rounds) == [1] * rounds


def test_a_fork_reports_its_uncaught_exception(project):
    project.install("torch/__init__", SLOW)
    project.variables["PYTHONPATH"] += f":{python_package()}"
    project.write("train.py", "import torch, ddlaunch, threading" + FAILS_ONCE +
                  "\nthreading.Timer(600, print).start()\nraise ValueError")
    project.restarted("--restart-grace=0").expect(1)
    assert project.forks()[:4] == [0, 0, 1, 1]
