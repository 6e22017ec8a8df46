"""Unmodified programs of real MPI libraries as workers (packages libmpich-dev and libopenmpi-dev).

MPI_PREFIXES names further installations, between colons, for which the same cases run.
"""
import json
import os
import re
import signal
import subprocess
import time
from pathlib import Path

import pytest
from harness import messages
from harness.fixtures import PYTHON, need
from harness.launching import PORT, agent, launch_on, wait_for_workers
from harness.namespaces import run_checked
from harness.preloading import WAITS, Project
from harness.procfs import assert_nothing_left, marked, read, status_value, workers
from harness.waiting import wait_until

SOURCE = Path(__file__).with_name("scripts") / "mpi_probe.c"
FURTHER = [f"{prefix}/bin/mpicc" for prefix in os.environ.get("MPI_PREFIXES", "").split(":") if prefix]
only_open_mpi = pytest.mark.parametrize("mpicc", ["mpicc.openmpi"], indirect=True)
only_mpich = pytest.mark.parametrize("mpicc", ["mpicc.mpich"], indirect=True)

# Over UCX's TCP, MPICH 4.0 can hang in MPI_Finalize, under its own mpiexec too (pmodels/mpich#6596). So jobs that end
# well use System V memory, which the test hosts share. TCP is for those in which a peer has to notice a death.
OVER_TCP = {"UCX_TLS": "tcp,self"}


def compile_with(mpicc, *arguments):
    need(mpicc)
    rpath = [f"-Wl,-rpath,{Path(mpicc).parents[1]}/lib"] if mpicc in FURTHER else []
    subprocess.run([mpicc, *rpath, *map(str, arguments)], check=True,
                   env={**os.environ, "MPICH_CC": "gcc", "OMPI_CC": "gcc", "I_MPI_CC": "gcc"})


@pytest.fixture(scope="session", params=["mpicc.mpich", "mpicc.openmpi", *FURTHER])
def mpicc(request):
    return request.param


@pytest.fixture(scope="session")
def probe(mpicc, tmp_path_factory):
    path = tmp_path_factory.mktemp("mpi") / "probe"
    compile_with(mpicc, SOURCE, "-o", path)
    return str(path)


@pytest.fixture
def machines(cluster, tmp_path, environment, mark):
    """machines(n): hosts with a /dev/shm and a TMPDIR of their own, in which nothing may be left in the end.

    With `served=False` only ddlaunch's files count, because Open MPI may leave its own if it runs without a launcher.
    """
    temporary = tmp_path / "tmp"
    temporary.mkdir()
    environment.update(TMPDIR=str(temporary), OMP_NUM_THREADS="1", UCX_TLS="sysv,self", UCX_NET_DEVICES="eth0",
                       FI_PROVIDER="tcp", OMPI_MCA_btl_tcp_if_include="eth0")
    made, beginnings = [], []

    def make(count, served=True):
        beginnings.append("" if served else "ddlaunch")
        made.extend(hosts := cluster(count))
        for host in hosts:
            run_checked(*host.holder.inside("mount", "-t", "tmpfs", "tmpfs", "/dev/shm", mount=True))
        return hosts

    yield make
    assert_nothing_left(mark, 10)
    left = [*temporary.iterdir(), *(path for host in made for path in shared_memory(host))]
    names = [path.name for path in left if path.name.startswith(tuple(beginnings))]
    assert [name for name in names if not name.startswith("ddlaunch-ports")] == []


def shared_memory(host):
    return list(Path(f"/proc/{host.holder.pid}/root/dev/shm").iterdir())


def places(*counts):
    """The probe's lines for nodes with these numbers of workers."""
    size = sum(counts)
    firsts = [sum(counts[:node]) for node in range(len(counts))]
    return sorted(f"rank {first + local}/{size} local {local}/{count} first {first} sum {size * (size - 1) // 2}"
                  for first, count in zip(firsts, counts, strict=True) for local in range(count))


def printed(*processes):
    return sorted(line for process in processes for line in process.out.splitlines() if line.startswith("rank "))


def wait_for_lines(processes, count):
    wait_until(lambda: len(printed(*processes)) >= count, lambda: "".join(p.describe() for p in processes), 60, 0.05)


def warnings(job):
    return job.err.count(messages.SEPARATE_MPI_WORLDS)


def need_mpi4py():
    if subprocess.run([PYTHON, "-c", "import mpi4py"], check=False).returncode != 0:
        pytest.skip("mpi4py is missing (package python3-mpi4py)")


def first_death(tmp_path):
    return json.loads((tmp_path / "result.json").read_text())["deaths"][0]


def test_one_host_is_one_world(machines, ddlaunch, probe):
    job = machines(1)[0].run(agent(ddlaunch, [probe], workers_here=3)).expect(0, 60)
    assert printed(job) == places(3) and "ddlaunch" not in job.err, job.describe()


def test_a_world_forms_after_the_temporary_files_were_removed(machines, ddlaunch, probe):
    """The hosts have a /dev/shm of their own."""
    script = ("if [ $TORCHELASTIC_RESTART_COUNT = 0 ]; then "
              "[ $RANK = 0 ] || exec sleep 600; rm -rf /dev/shm/* $TMPDIR/*; sleep 0.3; exit 3; fi; exec " + probe)
    command = agent(ddlaunch, ["--no-python", "/bin/sh", "-c", script], "--mpi=on", "--max-restarts=1")
    assert printed(machines(1)[0].run(command).expect(0, 60)) == places(2)


def test_hosts_of_different_sizes_with_a_token(machines, ddlaunch, probe):
    agents = launch_on(machines(2), ddlaunch, [probe], workers_per_host=[1, 2], env={"DDLAUNCH_TOKEN": "t" * 32})
    assert printed(*(one.expect(0, 60) for one in agents)) in (places(1, 2), places(2, 1))


@pytest.mark.parametrize("nodes", [pytest.param(1, marks=pytest.mark.tier("release")), 2])
def test_killed_rank_is_named_and_the_next_round_is_a_new_world(machines, ddlaunch, probe, mark, tmp_path, nodes):
    agents = launch_on(machines(nodes), ddlaunch, [probe, "loop"], "--max-restarts=1", "--result-file=result.json",
                       env=OVER_TCP)
    size = 2 * nodes
    for round_number, victim in ((1, 0), (2, size - 1)):
        wait_for_lines(agents, round_number * size)
        assert all(status_value(one.pid, "Threads") == 1 for one in agents)
        os.kill(workers(mark)[victim], signal.SIGKILL)
    assert printed(*(one.expect(137, 60) for one in agents)) == sorted(2 * places(*nodes * [2]))
    assert (first_death(tmp_path)["rank"], first_death(tmp_path)["kind"]) == (size - 1, "signalled")


@pytest.mark.tier("release")
def test_peer_that_aborts_sooner_than_the_kill_is_noticed_is_not_blamed(machines, ddlaunch, probe, mark, tmp_path):
    agents = launch_on(machines(2), ddlaunch, [probe, "loop"], "--result-file=result.json", workers_per_host=[1, 1],
                       env=OVER_TCP)
    wait_for_lines(agents, 2)
    ranks = workers(mark)
    agents[1].signal(signal.SIGSTOP)
    os.kill(ranks[1], signal.SIGKILL)
    time.sleep(1)  # some libraries abort within this time, others wait for ever
    agents[1].signal(signal.SIGCONT)
    for one in agents:
        one.expect(137, 60)
    assert first_death(tmp_path)["rank"] == 1


def test_world_shrinks_with_the_job(machines, ddlaunch, probe, tmp_path):
    command = agent(ddlaunch, [probe, "loop"], "--max-restarts=1", nodes="1:2", endpoint=f"h0:{PORT}")
    stays, leaves = (host.run(command) for host in machines(2))
    wait_for_lines([stays, leaves], 4)
    before = printed(stays)
    leaves.signal(signal.SIGKILL)
    wait_for_lines([stays], 4)
    (tmp_path / "go").touch()
    assert printed(stays.expect(0, 60)) == sorted(before + places(2))


def test_abort_names_the_rank_and_its_code(machines, ddlaunch, probe, tmp_path):
    agents = launch_on(machines(2), ddlaunch, [probe, "abort", 1, 7], "--result-file=result.json",
                       workers_per_host=[1, 1])
    for one in agents:
        one.expect(7, 60)
    assert first_death(tmp_path)["rank"] == 1 and "MPI_Abort with code 7" in agents[0].err, agents[0].describe()


def test_flag_serves_a_wrapper_that_hides_an_abort(machines, ddlaunch, probe, tmp_path):
    wrapped = ["--no-python", "sh", "-c", f"trap '' TERM; {probe} abort 1 0; true"]
    job = machines(1)[0].run(agent(ddlaunch, wrapped, "--mpi=on", "--result-file=result.json", "--shutdown-timeout=0"))
    job.expect(1, 60)
    assert (first_death(tmp_path)["rank"], first_death(tmp_path)["message"]) == (1, "MPI_Abort with code 0")


def script(text):
    return ["--no-python", "sh", "-c", text]


# These tests start at most one Open MPI without a launcher on a host. Two that start together remove each other's
# session directory now and then, with or without ddlaunch (open-mpi/ompi#8510).
def expect_refusal(*jobs):
    """The workers wait for the file `go`, which never comes."""
    for job in jobs:
        assert messages.SEPARATE_MPI_WORLDS in job.expect(67, 60).err


def test_wrapper_without_the_flag_ends_the_job(machines, ddlaunch, probe):
    wrapped = script(f'dir={Path(probe).parent}; stdbuf -oL "$dir/probe" loop; true')
    agents = launch_on(machines(2, served=False), ddlaunch, wrapped, "--max-restarts=3", workers_per_host=[1, 1])
    expect_refusal(*agents)
    assert re.search(rf"probe \(pid \d+\) has {messages.SEPARATE_MPI_WORLDS}, so the 2 workers do not form "
                     "one MPI world; add --mpi=on to join them, or --mpi=off", agents[0].err)


@only_mpich
def test_the_line_of_torchrun_only_gets_a_warning(machines, ddlaunch, probe, tmp_path):
    line = [ddlaunch, "torchrun", "--standalone", "--nproc-per-node=2", *script(f"{probe} loop; true")]
    job = machines(1)[0].run(line)
    job.wait_for_text(messages.SEPARATE_MPI_WORLDS, 60)
    (tmp_path / "go").touch()
    assert (printed(job.expect(0, 60)), warnings(job)) == (2 * places(1), 1)


def test_library_that_one_rank_loads_is_refused_once_it_is_started(machines, ddlaunch, mpicc, tmp_path):
    """Rank 0 is looked at first, and only loads it."""
    compile_with(mpicc, "-shared", "-fPIC", SOURCE, "-o", tmp_path / "libsolver.so")
    (tmp_path / "late.py").write_text("import ctypes, os, time\n"
                                      "solver = ctypes.CDLL('./libsolver.so', os.RTLD_GLOBAL)\n"
                                      "solver.MPI_Initialized(ctypes.byref(ctypes.c_int()))\n"
                                      "open('loaded' + os.environ['RANK'], 'w').close()\n"
                                      "while not os.path.exists('loaded0'): time.sleep(0.02)\n"
                                      "if os.environ['RANK'] == '1':\n"
                                      "    print(os.getpid(), flush=True)\n"
                                      "    solver.main(2, (ctypes.c_char_p * 2)(b'', b'loop'))\n" + WAITS)
    job = machines(1, served=False)[0].run(agent(ddlaunch, ["late.py"], f"--python={PYTHON}"))
    expect_refusal(job)
    assert f"(pid {job.out.split()[0]})" in job.err


@only_mpich
def test_wrapper_that_drops_the_variables_is_refused_despite_the_flag(machines, ddlaunch, probe):
    job = machines(1)[0].run(agent(ddlaunch, ["--no-python", "env", "-i", probe, "loop"], "--mpi=on"))
    expect_refusal(job)
    assert "its wrapper must pass on the variables" in job.err


@only_mpich
def test_mpi_that_starts_in_a_later_round_is_refused(machines, ddlaunch, probe):
    wrapped = script(f"[ $TORCHELASTIC_RESTART_COUNT = 1 ] && exec {probe} loop; sleep 600 & exit 3")
    expect_refusal(machines(1)[0].run(agent(ddlaunch, wrapped, "--max-restarts=1")))


@only_mpich
def test_wrapper_in_another_network_namespace_is_refused(machines, ddlaunch, probe):
    job = machines(1)[0].run(agent(ddlaunch, ["--no-python", "unshare", "--net", "--mount", probe, "loop"]))
    expect_refusal(job)


def test_nvshmem_is_refused(machines, ddlaunch, tmp_path):
    """Its default bootstrap, which needs no GPU."""
    torch_python = Path(os.environ.get("TORCH_PYTHON", SOURCE.parents[3] / ".venvs/torch/bin/python"))
    plugin = next(torch_python.parents[1].glob("lib/*/site-packages/nvidia/nvshmem/lib/*_bootstrap_pmi.so.3"), None)
    if plugin is None:
        pytest.skip("TORCH_PYTHON has no NVSHMEM")
    (tmp_path / "boot.py").write_text("import ctypes, os\nhandle = (ctypes.c_int * 64)()\n"
                                      f"plugin = ctypes.CDLL('{plugin}')\n"
                                      "assert plugin.nvshmemi_bootstrap_plugin_init(None, handle, 30000) == 0\n"
                                      + WAITS)
    job = machines(1)[0].run(agent(ddlaunch, ["boot.py"], f"--python={PYTHON}"))
    expect_refusal(job)


@only_mpich
def test_off_leaves_worlds_of_one(machines, ddlaunch, probe):
    job = machines(1)[0].run(agent(ddlaunch, [probe], "--mpi=off")).expect(0, 60)
    assert (printed(job), warnings(job)) == (2 * places(1), 0)


@pytest.mark.parametrize("counts", [[2], [1, 1]], ids=["one-host", "two-hosts"])
def test_rank_that_never_joins_fails_the_others(machines, ddlaunch, probe, counts):
    agents = launch_on(machines(len(counts)), ddlaunch, [probe, "skip", 1], workers_per_host=counts)
    assert "rank 1 exited without calling MPI_Init" in agents[0].expect(1, 60).err


def test_program_that_only_links_mpi(machines, ddlaunch, probe):
    for one in launch_on(machines(2), ddlaunch, [probe, "unused"]):
        assert "MPI" not in one.expect(0).err


def test_mpi_behind_another_library(machines, ddlaunch, mpicc, tmp_path):
    (tmp_path / "lib").mkdir()
    compile_with(mpicc, "-shared", "-fPIC", "-Dmain=solve", SOURCE, "-o", tmp_path / "lib/libsolver.so")
    (tmp_path / "main.c").write_text("int solve(int, char**);\nint main(int n, char** a) { return solve(n, a); }\n")
    subprocess.run(["gcc", "main.c", "-Llib", "-lsolver", "-Wl,-rpath,$ORIGIN/lib", "-o", "main"],
                   cwd=tmp_path, check=True)
    assert printed(machines(1)[0].run(agent(ddlaunch, ["./main"])).expect(0, 60)) == places(2)


@only_open_mpi
def test_agent_killed_during_mpi_init_leaves_nothing(machines, ddlaunch, probe, mark):
    host = machines(1)[0]
    job = host.run(agent(ddlaunch, [probe, "late", 1]))
    first = wait_for_workers(mark, 2)[0]
    wait_until(lambda: b"/dev/shm/" in read(f"/proc/{first}/maps"), "MPI_Init has made shared memory", 30)
    job.signal(signal.SIGKILL)


@only_open_mpi
def test_lost_pmix_process_fails_the_round(machines, ddlaunch, probe, mark):
    job = machines(1)[0].run(agent(ddlaunch, [probe, "loop"]))
    wait_for_lines([job], 2)
    os.kill(next(pid for pid in marked(mark) if read(f"/proc/{pid}/comm") == b"ddl-pmix\n"), signal.SIGKILL)
    assert "the PMIx process has ended" in job.expect(1, 60).err


@only_open_mpi
@pytest.mark.parametrize(("library", "status"), [("/proc/absent/libpmix.so.2", 2), ("/etc/passwd", 126)],
                         ids=["missing", "broken"])
def test_without_libpmix_one_line_says_so(machines, ddlaunch, probe, library, status):
    host = machines(1)[0]
    variables = {"DDLAUNCH_PMIX_LIBRARY": library}
    lines = host.run(agent(ddlaunch, [probe, "unused"]), env=variables).expect(0).err.splitlines()
    assert len(lines) == 1 and "separate MPI world" in lines[0] and library in lines[0]
    asked = host.run(agent(ddlaunch, [probe, "unused"], "--mpi=pmix"), env=variables)
    asked.expect(status)
    assert library in asked.err


@pytest.mark.parametrize("mpirun", [["mpirun.mpich"], ["mpirun.openmpi", "--allow-run-as-root", "--bind-to", "none"]],
                         ids=["hydra", "orte"])
def test_under_mpirun(machines, ddlaunch, probe, mpirun):
    job = machines(1)[0].run([*mpirun, "-np", "1", ddlaunch, "--nproc-per-node=2", probe])
    assert printed(job.expect(0, 60)) == places(2)


@pytest.mark.parametrize("plugin", ["pmi2", pytest.param("none", marks=pytest.mark.tier("release"))])
def test_under_srun(slurm, ddlaunch, probe, plugin):
    job = slurm(["srun", "-N1", "-n1", f"--mpi={plugin}", ddlaunch, "--nproc-per-node=2", probe],
                env={"UCX_TLS": "sm,self"})
    assert printed(job.expect(0, 60)) == places(2)


@pytest.mark.tier("release")
def test_tasks_of_a_node_share_memory_and_outlive_a_restart(slurm, ddlaunch, probe):
    """The ranks alternate between the nodes. A script hides the program, and Open MPI may not use TCP on one node."""
    once = f"{probe} && [ $TORCHELASTIC_RESTART_COUNT$RANK != 03 ]"
    job = slurm(["srun", "-N2", "-n4", "--distribution=cyclic", "--mpi=pmi2", ddlaunch, "--max-restarts=1", "/bin/sh",
                 "-c", once], env={"UCX_TLS": "sm,self", "OMPI_MCA_btl_tcp_if_include": "lo"})
    assert printed(job.expect(0, 90)) == sorted(2 * [f"rank {rank}/4 local {rank // 2}/2 first {rank % 2} sum 6"
                                                     for rank in range(4)])
    job = slurm(["salloc", "-N1", "-n2", ddlaunch, "-np", "2", "--mca", "btl", "^tcp", probe],
                env={"UCX_TLS": "sm,self", "OMPI_MCA_pml": "ob1"})
    assert printed(job.expect(0, 60)) == places(2)


def test_mpi4py_forms_one_world_under_sruns_mpi_after_a_restart(slurm, ddlaunch, tmp_path):
    need_mpi4py()
    (tmp_path / "sum.py").write_text("import os\nfrom mpi4py import MPI\n"
                                     "ranks = MPI.COMM_WORLD.allgather(MPI.COMM_WORLD.rank)\n"
                                     "if os.environ['TORCHELASTIC_RESTART_COUNT'] == '0': os._exit(1)\n"
                                     "print(f'rank {ranks}\\n', end='')\n")
    job = slurm(["srun", "-N2", "--mpi=pmi2", ddlaunch, "--max-restarts=1", f"--python={PYTHON}", "sum.py"],
                env={"UCX_TLS": "sm,self", "OMPI_MCA_btl_tcp_if_include": "lo"})
    assert printed(job.expect(0, 60)) == 2 * ["rank [0, 1]"]


def test_worker_that_runs_mpirun_keeps_its_own_world(machines, ddlaunch, mpicc, probe):
    mpirun = "mpiexec".join(mpicc.rsplit("mpicc", 1))
    variables = {"OMPI_ALLOW_RUN_AS_ROOT": "1", "OMPI_ALLOW_RUN_AS_ROOT_CONFIRM": "1"}
    wrapped = script(f"[ $RANK = 0 ] || exec {mpirun} -host localhost:2 -np 2 {probe}")
    job = machines(1)[0].run(agent(ddlaunch, wrapped), env=variables).expect(0, 60)
    assert (printed(job), warnings(job)) == (places(2), 0)


def test_module_that_uses_mpi4py_is_refused(machines, ddlaunch, tmp_path):
    need_mpi4py()
    (tmp_path / "solver.py").write_text("from mpi4py import MPI\n" + WAITS)
    expect_refusal(*launch_on(machines(2, served=False), ddlaunch, ["-m", "solver"], f"--python={PYTHON}",
                              workers_per_host=[1, 1]))


def test_forked_worker_that_imports_mpi4py_is_refused(machines, ddlaunch, tmp_path):
    need_mpi4py()
    project = Project(tmp_path, machines(1, served=False)[0].run, ddlaunch)
    project.install("solver", "if os.environ['RANK'] == '1': from mpi4py import MPI")
    project.write("train.py", "import torch, solver\n" + WAITS)
    expect_refusal(project.launch("--preload=torch"))
    assert project.forks() == [1, 1]


def test_mpi4py(machines, ddlaunch, tmp_path):
    need_mpi4py()
    (tmp_path / "sum.py").write_text("import numpy\nfrom mpi4py import MPI\n"
                                     "print(f'rank {MPI.COMM_WORLD.allgather(MPI.COMM_WORLD.rank)}\\n', end='')\n")
    job = machines(1)[0].run(agent(ddlaunch, ["sum.py"], f"--python={PYTHON}", "--mpi=on", "--preload=numpy"))
    assert printed(job.expect(0, 60)) == 2 * ["rank [0, 1]"]
    assert warnings(job) == 0


def test_declarations_agree_with_the_headers_of_libpmix():
    flags = subprocess.run(["pkg-config", "--cflags", "pmix"], capture_output=True, text=True, check=False)
    if flags.returncode != 0:
        pytest.skip("PMIx's headers are missing (package libpmix-dev)")
    subprocess.run(["g++", "-std=c++20", "-fsyntax-only", "-fpermissive", "-w", *flags.stdout.split(),
                    f"-I{SOURCE.parents[3] / 'src'}", SOURCE.with_name("pmix_layouts.cc")], check=True)
