"""One command for many hosts, by a real sshd on each of them."""
import os
import re
import signal
import time

import pytest

from harness import messages
from harness.hooked import HOOKED, write_program
from harness.launching import ONE_REQUEST, wait_for_workers
from harness.procfs import MARK_VARIABLE
from harness.waiting import wait_until

SECRET = "blanks  'quotes' \"double\" $HOME `id`\nand a second line"
SLEEP = ["--no-python", "/bin/sleep", "300"]


def test_ranks_variables_and_folder(hosts, tmp_path):
    """And no value in any process's command line, on any host."""
    two = hosts()
    extra = tmp_path / "extra.env"
    extra.write_text("# for the workers\n\nFROM_FILE=one two\nOMP_NUM_THREADS=3\n")
    show = ("import os, pathlib\n"
            "def line(path):\n"
            "    try:\n"
            "        return path.read_bytes()\n"
            "    except OSError:\n"
            "        return b''  # it has just ended\n"
            "names = ('RANK', 'WORLD_SIZE', 'LOCAL_RANK', 'FROM_FILE', 'NCCL_DEBUG', 'OMP_NUM_THREADS')\n"
            "seen = any(b'second' + b' line' in line(p) for p in pathlib.Path('/proc').glob('[0-9]*/cmdline'))\n"
            "values = [*(os.environ.get(n) for n in names), repr(os.environ['MY_SECRET']), os.getcwd(), str(seen)]\n"
            "print('|'.join(values) + '\\n', end='')\n")
    (tmp_path / "show.py").write_text(show)
    done = two.start("--export=MY_SECRET", f"--env-file={extra}", "show.py",
                     env={"MY_SECRET": SECRET, "NCCL_DEBUG": "WARN", "NOT_FOR_THEM": "1"}).expect(0, 60)
    expected = [f"h{rank // 2}: {rank}|4|{rank % 2}|one two|WARN|3|{SECRET!r}|{tmp_path}|False" for rank in range(4)]
    assert sorted(done.out.splitlines()) == expected, done.describe()
    two.assert_nothing_left()


@pytest.mark.tier("release")
def test_a_child_that_runs_on_keeps_no_remote_shell_open(hosts, tmp_path):
    upload = "(until [ -e over ]; do sleep 0.05; done; echo out && echo err >&2 && touch uploaded$RANK) &"
    hosts().start("--no-python", "sh", "-c", upload).expect(0, 60)
    (tmp_path / "over").touch()
    wait_until(lambda: len(list(tmp_path.glob("uploaded*"))) == 4, "all uploads finish", 20)


def test_placeholders_are_filled_in_on_the_hosts(hosts, tmp_path):
    (tmp_path / "extra.env").write_text("A=${ddlaunch.RANK}\n")
    done = hosts().start("--env-file=extra.env", "--env=B=${ddlaunch.GROUP_RANK}", "--no-python", "sh", "-c",
                         "echo $A $B $0", "${ddlaunch.WORLD_SIZE}").expect(0, 60)
    assert sorted(done.out.splitlines()) == [f"h{rank // 2}: {rank} {rank // 2} 4" for rank in range(4)]


@pytest.mark.release_only
def test_the_variable_for_snapshots_reaches_the_hosts(hosts, tmp_path):
    write_program(tmp_path)
    assert hosts().start("train.py", env={"DDL_SNAPSHOTS": "1"}).expect(0, 60).out.count(HOOKED) == 4


def test_programs_beside_python_are_found(hosts, tmp_path):
    """As ninja of a virtual environment, which builds DeepSpeed's extensions."""
    folder = tmp_path / "venv" / "bin"
    folder.mkdir(parents=True)
    (folder / "python3").symlink_to("/usr/bin/python3")
    (folder / "tool").symlink_to("/bin/true")
    (tmp_path / "find.py").write_text("import shutil\nprint(f'{shutil.which(\"tool\")}\\n', end='')\n")
    done = hosts().start("find.py", env={"PATH": f"{folder}:{os.environ['PATH']}"}).expect(0, 60)
    assert [line.split()[1] for line in done.out.splitlines()] == [f"{folder}/tool"] * 4, done.describe()


def test_nodes_are_tested_first(hosts):
    two = hosts()
    words = ["--test-first", "--no-python", "/bin/sh", "-c", "echo $RANK"]
    done = two.start(*words).expect(0, 60)
    assert len(done.out.splitlines()) == 4 and done.err.count("checked 2 nodes: 0 errors") == 1, done.describe()
    two.cluster[1].run(["ip", "link", "set", "eth0", "mtu", "1400"]).expect(0)
    done = two.start("--test-fail-on=warning", *words).expect(67, 60)
    assert len(done.out.splitlines()) == 4, "nothing is added to the first run's lines"
    assert "warning on h1: the MTU of eth0 is 1400, but 1500 on h0" in done.err
    two.assert_nothing_left()


def test_chosen_slots(hosts):
    two = hosts()
    done = two.start("--include=h1:1@h0", "--no-python", "/bin/sh", "-c", "echo $RANK $CUDA_VISIBLE_DEVICES").expect(0, 60)
    assert sorted(done.out.splitlines()) == ["h0: 0", "h0: 1", "h1: 2 1"], done.describe()


@pytest.mark.parametrize("typed", ["--hostfile={hosts}", "deepspeed", "deepspeed --force_multi -H {hosts}"])
def test_slots_are_places_in_what_is_allotted(run, ddlaunch, tmp_path, typed):
    """Also where an agent is told its slots by a starter on the same machine."""
    hosts = tmp_path / "hosts"
    hosts.write_text("localhost slots=4\n")
    words = [ddlaunch, *typed.format(hosts=hosts).split(), "--include=localhost:1,2", "--no_python"]
    script = ["/bin/sh", "-c", "echo $CUDA_VISIBLE_DEVICES"]
    if "deepspeed" in typed:  # --local_rank=N would be the shell's
        words.append("--no_local_rank")
    done = run([*words, *script], env={"CUDA_VISIBLE_DEVICES": "4,5,6,7"}).expect(0, 60)
    assert [line.split()[-1] for line in done.out.splitlines()] == ["5,6"] * 2, done.describe()


def test_the_python_of_this_shell_is_that_of_the_hosts(hosts, tmp_path):
    """As conda has it: nothing but PATH says which one."""
    conda = tmp_path / "conda"
    conda.mkdir()
    (conda / "python3").symlink_to("/usr/bin/python3")
    (tmp_path / "which.py").write_text("import sys\nprint(sys.executable + '\\n', end='')\n")
    two = hosts()
    two.hostfile.write_text("h0 slots=1\nh1 slots=1\n")
    environment = {"PATH": f"{conda}:{os.environ['PATH']}"}
    done = two.start("which.py", env=environment).expect(0, 60)
    assert sorted(done.out.splitlines()) == [f"h0: {conda}/python3", f"h1: {conda}/python3"], done.describe()
    two.cluster[1].run(["mount", "-t", "tmpfs", "none", conda]).expect(0)
    lacking = two.start("which.py", env=environment)
    assert lacking.wait(60) in (2, 127), lacking.describe()  # found before the start, or at it
    assert re.search(rf"h1.*{conda}/python3", lacking.err), lacking.describe()


def test_a_host_more_than_wanted_is_a_spare(hosts):
    two = hosts()
    done = two.start("--nnodes=1", "--no-python", "/bin/sh", "-c", "echo $RANK $WORLD_SIZE").expect(0, 60)
    assert sorted(line.partition(" ")[2] for line in done.out.splitlines()) == ["0 2", "1 2"], done.describe()
    two.assert_nothing_left()


@pytest.mark.parametrize("first, tool", [("localhost", []), ("127.0.0.1", ["deepspeed", "--launcher=ssh"]), ("alias", []),
                                         ("alias", ["deepspeed", "--launcher=ssh"])])
def test_first_host_that_others_do_not_know_by_name(hosts, ddlaunch, first, tool):
    """They are told its address; with "alias" it is another one than the starter's."""
    two = hosts()
    with open(two.daemons.config, "a") as config:
        config.write("Host alias\n  HostName h1\n")
    other = "h0" if first == "alias" else "h1"
    two.hostfile.write_text(f"{first} slots=1\n{other} slots=1\n")
    if tool:
        two.command = [ddlaunch, *tool, "--no_local_rank", *two.command[1:]]
    address = f"10.77.0.{2 if first == 'alias' else 1}"
    done = two.start(*(["--no_python"] if tool else ["--no-python"]), "/bin/sh", "-c", "echo $RANK $MASTER_ADDR").expect(0, 60)
    assert sorted(done.out.splitlines()) == sorted([f"{first}: 0 {address}", f"{other}: 1 {address}"]), done.describe()
    two.assert_nothing_left()


@pytest.mark.parametrize("tool", [[], ["deepspeed", "--launcher=ssh"]], ids=["ddlaunch", "deepspeed"])
def test_first_host_that_only_this_machine_knows(hosts, ddlaunch, tool):
    """By its own /etc/hosts: the others say so, and are told the address."""
    two = hosts()
    two.cluster[0].run(["/bin/sh", "-c", "echo 10.77.0.2 mine >> /etc/hosts"]).expect(0)
    two.hostfile.write_text("mine slots=1\nh0 slots=1\n")
    if tool:
        two.command = [ddlaunch, *tool, "--no_local_rank", *two.command[1:]]
    done = two.start(*(["--no_python"] if tool else ["--no-python"]), "/bin/sh", "-c", "echo $RANK $MASTER_ADDR").expect(0, 60)
    assert sorted(done.out.splitlines()) == ["h0: 1 10.77.0.2", "mine: 0 10.77.0.2"], done.describe()
    retry = "host mine cannot resolve the name mine: retrying the launch with the address 10.77.0.2"
    assert retry in done.err, done.describe()
    two.assert_nothing_left()


def test_exit_code_of_a_worker_ends_all(hosts):
    two = hosts()
    done = two.start("--no-python", "/bin/sh", "-c", "test $RANK = 3 && exit 7; exec sleep 300").expect(7, 60)
    assert done.err.count("first failure: rank 3 on h1") == 1, f"one line for all hosts\n{done.describe()}"
    two.assert_nothing_left()


@pytest.mark.parametrize("signals", [(signal.SIGINT,), (signal.SIGTERM,), (signal.SIGINT, signal.SIGINT)],
                         ids=["INT", "TERM", "INT twice"])
def test_signals_end_all(hosts, mark, signals):
    two = hosts()
    stubborn = len(signals) > 1
    program = ["--no-python", "/bin/sh", "-c", "trap '' TERM INT; echo set; while :; do sleep 1; done"] if stubborn else SLEEP
    starter = two.start(*program)
    wait_for_workers(mark, 4)
    if stubborn:
        wait_until(lambda: starter.out.count("set") == 4, "all traps are set")
    starter.signal(signals[0])
    if stubborn:
        wait_until(lambda: "s to exit" in starter.err and starter.err.count("another signal") == 2,
                   lambda: f"agents were told\n{starter.describe()}")
        time.sleep(ONE_REQUEST)  # from when they have read the first; sooner it is the same request
        starter.signal(signals[1])
    starter.expect(66, 30)
    two.assert_nothing_left()


@pytest.mark.parametrize("seconds", ["2 + RANK / 2 * 2", "4 - RANK / 2 * 2"], ids=["h1", "h0"])
def test_the_stop_command_leaves_the_slower_host_its_grace(hosts, run, ddlaunch, mark, seconds):
    two = hosts()
    script = f"trap 'sleep $(({seconds})); echo saved; exit 0' TERM; echo set; while :; do sleep 0.1; done"
    starter = two.start(f"--rdzv-id={mark}", "--no-python", "/bin/sh", "-c", script)
    wait_until(lambda: starter.out.count("set") == 4, "all traps are set", 30)
    run([ddlaunch, "stop", f"--rdzv-id={mark}"]).expect(0)
    assert starter.expect(66).out.count("saved") == 4, starter.describe()
    assert starter.err.count("round 1 begins") == 1, starter.describe()


def test_a_terminal_that_is_closed_leaves_time_for_a_checkpoint(hosts, mark, tmp_path):
    """It sends SIGHUP twice; the agents hear of one."""
    two = hosts()
    save = f"echo told; while [ ! -e {tmp_path}/go ]; do sleep 0.2; done; echo saved; exit 0"
    starter = two.start("--no-python", "/bin/sh", "-c", f"trap '{save}' TERM; echo set; while :; do sleep 0.1; done")
    wait_until(lambda: starter.out.count("set") == 4, "all traps are set", 30)
    starter.signal(signal.SIGHUP)
    wait_until(lambda: starter.out.count("told") == 4, f"workers were told\n{starter.err}")
    starter.signal(signal.SIGHUP)
    starter.signal(signal.SIGTERM)
    (tmp_path / "go").touch()
    assert starter.wait(30) == 66, starter.describe()
    assert starter.out.count("saved") == 4, starter.describe()
    two.assert_nothing_left()


def test_starter_is_killed(hosts, mark):
    two = hosts()
    starter = two.start(*SLEEP)
    wait_for_workers(mark, 4)
    starter.signal(signal.SIGKILL)
    starter.wait()
    two.assert_nothing_left(10)


def test_host_that_is_not_reached(hosts):
    three = hosts(3)
    three.hostfile.write_text("h0 slots=2\nh1 slots=2\nh2 slots=2\n")
    done = three.start(*SLEEP).expect(65, 30)
    said = [line for line in done.err.splitlines() if "was not reached" in line]
    assert len(said) == 1 and "host h2" in said[0] and "refused" in said[0], done.describe()
    three.assert_nothing_left()


@pytest.mark.parametrize("flag, text", [("--remote-path=/proc/absent/ddlaunch", "use --remote-path"),
                                        ("", "cannot enter {local}")], ids=["program", "folder"])
def test_what_is_missing_there(hosts, tmp_path, flag, text):
    local = tmp_path / "local"
    local.mkdir()
    text = text.format(local=local)
    two = hosts()
    two.cluster[0].run(["mount", "-t", "tmpfs", "none", str(local)]).expect(0)
    two.cluster[0].run(["mkdir", f"{local}/here"]).expect(0)
    words = [*two.command, *([flag] if flag else []), *SLEEP]
    started = two.cluster[0].run(["/bin/sh", "-c", 'cd "$0/here" && exec "$@"', str(local), *words], name="starter")
    started.expect(2, 30)
    assert re.search(rf"host h[01] cannot take part: .*{re.escape(text)}", started.err), started.describe()
    two.assert_nothing_left()


@pytest.mark.parametrize("text, flags, line", [
    ("h0 slots=2\nh1 slots=x\n", [], "hosts:2"),
    ("h0 slots=2\n", ["--include=h7"], "h7"),
    ("h0 slots=2\n", ["--include=h0:5"], "5"),
    ("h0 slots=2\n", ["--export=NOT_SET"], "NOT_SET"),
    ("h0 slots=2\n", ["--max-restarts=x"], "--max-restarts"),
    ("-oProxyCommand=x slots=2\n", [], "not a valid host"),
    ("\ufeff# behind a mark\nme@ slots=2\n", [], "hosts:2"),
    ("localhost:0 slots=2\n", [], "without a port"),
    ("h0\r\nh1 slots=2\r\n", [], f'hosts:1: "h0" {messages.NO_SLOTS}'),
])
def test_bad_input_starts_nothing(run, ddlaunch, tmp_path, text, flags, line):
    hostfile = tmp_path / "hosts"
    hostfile.write_text(text)
    marker = tmp_path / "started"
    stand_in = tmp_path / "ssh"
    stand_in.write_text(f"#!/bin/sh\ntouch {marker}\n")
    stand_in.chmod(0o755)
    done = run([ddlaunch, f"--hostfile={hostfile}", *flags, "--no-python", "/bin/true"],
               env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}).expect(2)
    assert line in done.err and len(done.err.splitlines()) == 1, done.describe()
    assert not marker.exists()


def test_this_machine_alone_needs_no_ssh(run, ddlaunch, tmp_path, mark):
    (tmp_path / "hosts").write_text("localhost slots=2\n")
    done = run([ddlaunch, "--hostfile=hosts", "--no-python", "/bin/sh", "-c", "echo $RANK"],
               env={"PATH": "/proc/absent", MARK_VARIABLE: mark}).expect(0)
    assert sorted(done.out.splitlines()) == ["localhost: 0", "localhost: 1"]


def test_each_host_expands_deepspeed_env_and_keeps_the_python(hosts, ddlaunch, tmp_path):
    (tmp_path / "python3").symlink_to("/bin/false")
    (tmp_path / ".deepspeed_env").write_text(f"A=old\nB=$A:$HOSTNAME\nA=${{ONLY_HERE:-a}}\nPATH={tmp_path}:$PATH\n")
    (tmp_path / "show.py").write_text("import os\nos.system('echo $B $(which python3)')\n")
    two = hosts()
    two.command = [ddlaunch, "deepspeed", "--launcher=ssh", *two.command[1:]]
    done = two.start("--num_gpus=1", "show.py", env={"ONLY_HERE": "1", "PATH": "/usr/bin:/bin:/usr/sbin"}).expect(0, 60)
    assert sorted(done.out.splitlines()) == [f"{host}: a:{host} {tmp_path}/python3" for host in ("h0", "h1")]
