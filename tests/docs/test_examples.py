"""Runs the manual's commands as they are printed, on hosts made of namespaces, and compiles its C++. It does the same
for the examples of the last release's manual that have changed since.

A fixture `with_NAME` provides what a block asks for by `with=NAME`. Its value starts a command and returns the
processes, one for each node on which the reader would type it.
"""
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest
from harness import ssh, warm_start
from harness.builds import ccache_variables
from harness.etcd import Etcd
from harness.fixtures import need, python_package
from harness.hosts import AS_ROOT
from harness.machine import Machine
from harness.namespaces import run_checked
from harness.waiting import wait_until
from pages import ROOT, all_pages
from released_manual import released_blocks, released_commands

LIMIT_S = 300  # Ray starts a dozen Pythons on each node
BUILD_LIMIT_S = 900  # the compilers of one session get one share of a busy machine
IN_RELEASE_TIER = {"ray", "pdb", "debugpy", "nsys", "uv", "apptainer"}  # these are slow, or need a download
COMMANDS = [(page, block) for page in all_pages() for block in page.blocks if block.language == "sh"]
EXAMPLES = [pytest.param(page, block, id=block.where,
                         marks=pytest.mark.tier("release" if "slow" in block.options
                                                or block.options.get("with") in IN_RELEASE_TIER else "full"))
            for page, block in COMMANDS + released_commands() if "by" not in block.options]

# What the C++ examples leave to the reader.
READERS_CODE = """
#include <csignal>
std::uint64_t steps, n;
float *in, *out;
cudaStream_t stream;
const auto train = [](auto&&...) {};
"""


@pytest.fixture
def folder(page, block, tmp_path, ddlaunch):
    """The reader's working directory: like a built clone, with train.py and the page's files."""
    program = f"programs/{block.options['program']}.py" if "program" in block.options else "train.py"
    for name in ("train.py", "train"):
        shutil.copy(Path(__file__).parent / program, tmp_path / name)
    shutil.copytree(ROOT / "examples", tmp_path / "examples")
    (tmp_path / "build").symlink_to(Path(ddlaunch).absolute().parent)
    for name in ("CMakeLists.txt", "LICENSE", "README.md", "cmake", "include", "src", "tests"):
        (tmp_path / name).symlink_to(ROOT / name)
    (tmp_path / "docs/reference").mkdir(parents=True)
    (tmp_path / "ranks").touch()
    for other in page.blocks:
        if "file" in other.options:
            (tmp_path / other.options["file"]).write_text(other.text)
        if "setup" in other.options:
            subprocess.run(["bash", "-ec", other.text], cwd=tmp_path, check=True,
                           env={**os.environ, "PATH": f"{tmp_path / 'build'}:{os.environ['PATH']}"})
    return tmp_path


@pytest.fixture
def on_hosts(block, ddlaunch, tmp_path):
    """on_hosts(hosts, NAME=value): installs ddlaunch there, and returns what starts a command."""
    programs = tmp_path / "bin"
    programs.mkdir()
    (programs / "ddlaunch").symlink_to(Path(ddlaunch).absolute())
    # The mount below would hide the build tools that are installed in /usr/local/bin.
    for name in ("cc", "c++", "cmake"):
        tool = Path(shutil.which(name)).resolve()
        (shutil.copy if tool.parent == Path("/usr/local/bin") else os.symlink)(tool, programs / name)

    def prepare(hosts, **variables):
        for host in hosts:
            run_checked(*host.holder.inside("mount", "--bind", programs, "/usr/local/bin", mount=True))
        variables = {"PATH": "/usr/local/bin:/usr/bin:/usr/sbin", "HOME": str(tmp_path), "DDLAUNCH_BIN": ddlaunch,
                     "XDG_CONFIG_HOME": "", "PYTHONDONTWRITEBYTECODE": "1", **ccache_variables(tmp_path), **variables}
        return lambda command: [host.run(command, {**variables, "NODE_RANK": str(host.index), "OWN_ADDRESS": host.ipv4})
                                for host in hosts[:nodes(block)]]

    return prepare


def nodes(block):
    return int(block.options.get("nodes", 1))


@pytest.fixture
def with_nothing(on_hosts, cluster, block):
    hosts = cluster(nodes(block))
    for host in hosts:  # the README calls the first one `host`
        host.set_hosts(f"{hosts.hosts_text(host.index)}{hosts[0].ipv4} host\n")
    return on_hosts(hosts)


@pytest.fixture
def with_package(on_hosts, cluster):
    return on_hosts(cluster(1), PYTHONPATH=python_package())


@pytest.fixture
def with_job(with_package, folder):
    """The block's program is running on four workers, and has made the file `ready`."""
    (job,) = with_package(["ddlaunch", "--nproc-per-node=4", "--max-restarts=3", "train.py"])
    wait_until((folder / "ready").exists, job.describe, LIMIT_S)
    yield with_package
    job.signal(signal.SIGTERM)
    job.expect(66, LIMIT_S)


@pytest.fixture
def with_nan(with_package, folder):
    """Launches of the block's program have left three snapshots, and the last has a loss of NaN."""
    for _ in range(3):
        (job,) = with_package(["ddlaunch", "train.py"])
        job.expect(0, LIMIT_S)
    assert "loss nan" in job.out
    return with_package


@pytest.fixture
def with_trainer(on_hosts, cluster):
    python = os.environ.get("TRAINER_PYTHON") or str(ROOT / ".venvs/trainer/bin/python")
    if not os.access(python, os.X_OK):
        pytest.skip(f"no {python} (set TRAINER_PYTHON, or run tests/run --full)")
    return on_hosts(cluster(1), PYTHON_EXEC=python, **warm_start.variables("trainers"))


@pytest.fixture
def with_gpus(on_hosts, cluster, tmp_path):
    return on_hosts(cluster(1), LD_LIBRARY_PATH=os.environ["STAND_IN_NVML_DIR"],
                    STAND_IN_NVML=Machine(gpus=[0] * 8).nvml(tmp_path / "nvml"))


@pytest.fixture
def with_ssh(on_hosts, cluster):
    if reason := ssh.why_no_sshd():
        pytest.skip(reason)
    hosts = cluster(2)
    daemons = ssh.Sshd(hosts, hosts)
    daemons.config.write_text(f"{daemons.config.read_text()}  Port {ssh.PORT}\n")
    run_checked(*hosts[0].holder.inside("mount", "--bind", daemons.config, "/etc/ssh/ssh_config", mount=True))
    yield on_hosts(hosts, **AS_ROOT)
    daemons.close()


@pytest.fixture
def with_etcd(on_hosts, cluster, tmp_path, environment):
    need("etcd")
    hosts = cluster(3)
    for host in hosts:
        host.set_hosts(hosts.hosts_text(host.index) + "".join(f"{one.ipv4} e{one.index + 1}\n" for one in hosts))
    etcd = Etcd(tmp_path, environment, hosts=hosts.hosts)
    yield on_hosts(hosts)
    etcd.close()


@pytest.fixture
def with_ray(on_hosts, cluster, block, tmp_path):
    """Kept from calling anything outside its hosts by tests/interop/ray_alone."""
    python = os.environ.get("RAY_PYTHON") or str(ROOT / ".venvs/ray/bin/python")
    if not os.access(python, os.X_OK):
        pytest.skip(f"no {python} (set RAY_PYTHON, or run tests/run --release)")
    alone, library = ROOT / "tests/interop/ray_alone", tmp_path / "own_network.so"
    run_checked("cc", "-shared", "-fPIC", "-o", library, alone / "own_network.c", "-ldl")
    with tempfile.TemporaryDirectory(dir="/tmp", ignore_cleanup_errors=True) as short:  # Ray has sockets below it
        yield on_hosts(cluster(nodes(block)), PATH=f"{Path(python).parent}:/usr/local/bin:/usr/bin", TMPDIR=short,
                       PYTHONPATH=str(alone), LD_PRELOAD=str(library), RAY_USAGE_STATS_ENABLED="0")


@pytest.fixture
def with_slurm(slurm, ddlaunch):
    return lambda command: [slurm(["env", f"PATH={Path(ddlaunch).absolute().parent}:/usr/bin", *command])]


@pytest.fixture
def with_allocation(with_slurm):
    return lambda command: with_slurm(["salloc", "--nodes=2", "--gpus-per-node=2", *command])


@pytest.fixture
def with_pyxis(with_allocation):
    """Pyxis is not installed, so srun runs without the options for a container."""
    srun = 'srun() { for arg; do shift; [[ $arg == --container-* ]] || set -- "$@" "$arg"; done; command srun "$@"; }'
    return within_script(with_allocation, before=srun)


def within_script(start, before="", after=""):
    """Like `start`, but the shell runs further lines before and after those of the block."""
    return lambda command: start([*command[:-1], f"{before}\n{command[-1]}\n{after}"])


@pytest.fixture
def with_docker(with_nothing):
    """Docker is not installed, so the command that follows the image's name runs directly on the host."""
    return within_script(with_nothing, before='docker() { shift; while [[ $1 == --* ]]; do shift; done; "${@:2}"; }')


@pytest.fixture
def with_hangup(with_nothing):
    """The block's background job gets SIGHUP, as from a shell whose terminal is closed, and must still succeed."""
    return within_script(with_nothing, before="set -m",
                         after="until [ -e ready ]; do sleep 0.05; done; kill -HUP %1; touch logged_out; wait $!")


@pytest.fixture
def with_pdb(on_hosts, cluster):
    """The block runs on a terminal, at which three commands are typed once pdb has shown its prompt."""
    python = os.environ.get("TORCH_PYTHON") or str(ROOT / ".venvs/torch/bin/python")
    if not os.access(python, os.X_OK):
        pytest.skip(f"no {python} (set TORCH_PYTHON, or run tests/run --full)")
    start = on_hosts(cluster(1), PYTHON_EXEC=python)
    typist = "until grep -qs '(Pdb)' screen; do sleep 0.1; done; printf '%s\\n' up seen.rank=1 continue"
    return lambda command: start(["bash", "-c", f'({typist}) | script -qefc "$0" screen', shlex.join(command)])


@pytest.fixture
def recipes():
    """The environment with the tools that questions.md has recipes for."""
    python = Path(os.environ.get("RECIPES_PYTHON") or ROOT / ".venvs/recipes/bin/python")
    if not os.access(python, os.X_OK):
        pytest.skip(f"no {python} (set RECIPES_PYTHON, or run tests/run --release)")
    return python.parents[1]


@pytest.fixture
def with_debugpy(on_hosts, cluster, recipes):
    start = on_hosts(cluster(1), PYTHON_EXEC=str(recipes / "bin/python"))
    return within_script(start, before="python3 tests/docs/editor.py 5680 5681 &", after="wait $!")


@pytest.fixture
def with_nsys(on_hosts, cluster, recipes, tmp_path):
    (nsys,) = recipes.glob("nsight/nsight-compute*/host/target-linux-*/nsys")
    return on_hosts(cluster(1), PATH=f"/usr/local/bin:/usr/bin:{nsys.parent}", TMPDIR=str(tmp_path))


@pytest.fixture
def with_uv(on_hosts, cluster, recipes, folder):
    (folder / "pyproject.toml").write_text('[project]\nname = "training"\nversion = "1"\nrequires-python = ">=3.8"\n')
    return on_hosts(cluster(1), PATH=f"/usr/local/bin:/usr/bin:{recipes / 'bin'}", UV_OFFLINE="1")


@pytest.fixture
def with_apptainer(on_hosts, cluster, block, recipes, folder, ddlaunch):
    """The image train.sif has a shell, Python and ddlaunch, with the libraries that they need."""
    root, tools = folder / "image", f"{recipes / 'apptainer/bin'}:/usr/bin:/usr/sbin"
    programs = {"bin/sh": "/bin/sh", "usr/bin/python3": "/usr/bin/python3", "usr/local/bin/ddlaunch": ddlaunch}
    (openssl,) = Path("/usr/lib").glob("*/libssl.so.3")  # ddlaunch loads it on demand, so ldd does not list it
    programs[str(openssl.relative_to("/"))] = openssl
    libraries = re.findall(r"/(\S+) \(0x", run_checked("ldd", *programs.values()))
    for name, source in {**programs, **{library: f"/{library}" for library in libraries}}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, root / name)
    (standard_library,) = Path("/usr/lib").glob("python3.*")
    shutil.copytree(standard_library, root / "usr/lib" / standard_library.name, symlinks=True,
                    ignore=shutil.ignore_patterns("__pycache__", "config-*", "test"))
    run_checked("env", f"PATH={tools}", f"HOME={folder}", "apptainer", "build", folder / "train.sif", root)
    return on_hosts(cluster(nodes(block)), PATH=tools, APPTAINER_NO_PRIVS="1")  # a cluster's users are not root


def shown_output(page, block):
    """A list with the block that shows this block's output, or an empty list."""
    return [one for one in page.blocks[page.blocks.index(block) + 1:][:1] if "output" in one.options]


def missing_output(page, block, process):
    """The lines that the page shows as the block's output and that the process has not printed."""
    shown = [line for one in shown_output(page, block) for line in one.text.splitlines()]
    return [line for line in shown
            if not re.search(".*".join(map(re.escape, line.split("..."))), process.out + process.err)]


@pytest.mark.parametrize("page, block", EXAMPLES)
def test_commands(page, block, folder, request):
    start = request.getfixturevalue("with_" + block.options.get("with", "nothing"))
    server = "server" in block.options
    processes = start(["bash", "-euo", "pipefail", "-c", ("exec " if server else "") + block.text])
    first = processes[0]
    if server:
        wait_until(lambda: not missing_output(page, block, first), first.describe)
        first.signal(signal.SIGTERM)
    limit = BUILD_LIMIT_S if "cmake --build" in block.text else LIMIT_S
    for process in processes:
        process.expect(int(block.options.get("exit", 0)), limit)
    assert not missing_output(page, block, first), first.describe()
    for shown in shown_output(page, block):
        assert shown.options["output"] != "all" or first.out == shown.text, first.describe()
    sizes = re.findall(r"\d+", block.options.get("ranks", ""))
    expected = [f"{rank}/{size}" for size in sizes for rank in range(int(size))]
    assert sorted((folder / "ranks").read_text().split()) == sorted(expected), first.describe()


def test_cpp_compiles():
    """Each block is the body of a function. One file for all of them reads the headers once."""
    blocks = [block for page in all_pages() for block in page.blocks] + released_blocks()
    blocks = [block for block in blocks if block.language == "cpp" and "by" not in block.options]
    include = re.compile(r"^#include.*\n", re.MULTILINE)
    source = "".join(line for block in blocks for line in include.findall(block.text)) + READERS_CODE
    for number, block in enumerate(blocks):
        source += f'#line 1 "{block.where}"\nint example{number}() {{\n{include.sub("", block.text)}return 0;\n}}\n'
    subprocess.run([os.environ.get("CXX", "c++"), "-std=c++17", "-fsyntax-only", f"-I{ROOT}/include",
                    f"-I{ROOT}/tests/support/stand_in_nccl/include", "-xc++", "-"], input=source, text=True, check=True)
