"""--mpi with shell scripts as PMI clients. tests/interop/test_mpi_programs.py has the real libraries."""
import signal
from pathlib import Path

import pytest
from harness import messages
from harness.launching import agent
from harness.namespaces import run_checked
from harness.procfs import assert_nothing_left

ASK = 'ask() { echo "cmd=$1" >&$PMI_FD; read -r reply <&$PMI_FD; }; ask "init pmi_version=1 pmi_subversion=1"; '


def client(text):
    return ["--no-python", "bash", "-c", ASK + text]


@pytest.mark.parametrize("flags, workers, names", [
    ([], 2, {"PMI_PORT", "OMPI_MCA_mpi_show_mca_params", "OMPI_MCA_mpi_show_mca_params_file"}),
    (["--mpi=off"], 2, set()),
    ([], 1, set()),
], ids=["auto", "off", "alone"])
def test_other_workers_see_no_rank_and_no_descriptor(run, ddlaunch, flags, workers, names):
    show = ["--no-python", "bash", "-c", "env; ls /proc/$$/fd; true"]
    job = run(agent(ddlaunch, show, *flags, workers_here=workers)).expect(0)
    lines = job.out.splitlines()
    assert "RANK=0" in lines and "10" not in lines and "MPI" not in job.err
    variables = [line for line in lines if line.startswith(("PMI", "OMPI_", "MPI_LOCAL", "MPIR_"))]
    assert {line.partition("=")[0] for line in variables} == names


def port_client(text):
    return ["--no-python", "bash", "-c", "exec {PMI_FD}<>/dev/tcp/${PMI_PORT/://}; " + ASK + text]


def test_client_of_the_port_is_a_world_of_one_and_gets_one_warning(run, ddlaunch):
    job = run(agent(ddlaunch, port_client('ask "put key=k value=$RANK"; ask barrier_in; ask "get key=k"; '
                                          'echo $RANK ${reply##*=}; ask finalize'), workers_here=3)).expect(0)
    assert sorted(job.out.splitlines()) == ["0 0", "1 1", "2 2"]
    assert [line.partition("warning: ")[2] for line in job.err.splitlines() if "MPI" in line] == [
        f"a worker has {messages.SEPARATE_MPI_WORLDS}, so the 3 workers do not form one MPI world; "
        "add --mpi=on to join them, or --mpi=off to silence this"]


@pytest.mark.parametrize("request_, warnings", [("spawn", 2), ("abort exitcode=9", 1)])
def test_failed_client_of_the_port_is_cut_off_and_not_killed(run, ddlaunch, request_, warnings):
    job = run(agent(ddlaunch, port_client(f'[ $RANK = 0 ] || ask "{request_}" || echo closed'))).expect(0)
    assert job.out == "closed\n" and job.err.count("--mpi=off") == warnings


def test_another_user_is_not_served_at_the_port(cluster, ddlaunch):
    host = cluster(1)[0]
    job = host.run(agent(ddlaunch, ["--no-python", "sh", "-c", "echo $PMI_PORT; exec sleep 600"]))
    job.wait_for_text("\n", stream="out")
    stranger = ["setpriv", "--reuid=200002", "env", "--ignore-signal=PIPE", *port_client('echo "<$reply>"')[1:]]
    assert host.run(stranger, env={"PMI_PORT": job.out.split()[0]}).expect(0).out == "<>\n"
    job.signal(signal.SIGTERM)
    assert "MPI" not in job.expect(66).err


def test_ranks_exchange_values(run, ddlaunch):
    text = 'ask "put key=k$PMI_RANK value=v$PMI_RANK"; ask barrier_in; ask "get key=k$((1 - PMI_RANK))"; ' \
           'echo $PMI_RANK ${reply##*=}; ask finalize'
    assert sorted(run(agent(ddlaunch, client(text), "--mpi=pmi")).expect(0).out.splitlines()) == ["0 v1", "1 v0"]


def test_abort_ends_a_worker_that_ignores_sigterm(run, ddlaunch):
    job = run(agent(ddlaunch, client("trap '' TERM; ask 'abort exitcode=9'"), "--mpi=pmi", workers_here=1))
    assert "MPI_Abort with code 9" in job.expect(9).err


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_shared_memory_of_mpich_is_removed_unless_in_use(cluster, ddlaunch, mark, number):
    host = cluster(1)[0]
    run_checked(*host.holder.inside("mount", "-t", "tmpfs", "tmpfs", "/dev/shm", mount=True))
    folder = Path(f"/proc/{host.holder.pid}/root/dev/shm")
    job = host.run(agent(ddlaunch, client("cd /dev/shm; touch mpich_shar_tmpAAAAAA mine; echo made; sleep 600"),
                         "--mpi=pmi", workers_here=1))
    job.wait_for_text("made", stream="out")
    with open(folder / "mpich_shm_of_another_job", "wb"):
        job.signal(number)
        assert_nothing_left(mark, 10)
    assert sorted(path.name for path in folder.glob("m*")) == ["mine", "mpich_shm_of_another_job"]


@pytest.mark.tier("release")
def test_node_that_does_not_serve_mpi_is_noticed(cluster, ddlaunch):
    hosts = cluster(2)
    agents = [host.run(agent(ddlaunch, ["--no-python", "true"], f"--mpi={mode}", nodes=2, endpoint="h0:29400"))
              for host, mode in zip(hosts, ("pmi", "off"), strict=True)]
    assert agents[0].wait(90) != 0 and "MPI setup waited 30 s" in agents[0].err
