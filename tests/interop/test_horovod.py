"""`ddlaunch horovodrun` against Horovod 0.28.1 itself.

HOROVOD_PYTHON names a Python that has it, else .venvs/horovod, where tests/run puts its Python files alone: they are the
judge of places and of the rendezvous' protocol. HOROVOD_BUILT_PYTHON names one with its library, which takes half an
hour to build: only where it is set there is a test that adds up numbers with it.
"""
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from harness import ssh

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
LIMIT_S = 90
BUILT = os.environ.get("HOROVOD_BUILT_PYTHON")

# The places by Horovod's own reckoning, then the rendezvous by its own client, as each rank uses it.
JUDGE = """\
import os, sys, time
from horovod.runner.common.util.hosts import get_host_assignments, parse_hosts
from horovod.runner.gloo_run import create_slot_env_vars
from horovod.runner.http.http_client import put_data_into_kvstore, read_data_from_kvstore

place = {name: os.environ.get(name) for name in os.environ if name.startswith("HOROVOD_")}
rank, size = int(place["HOROVOD_RANK"]), int(place["HOROVOD_SIZE"])
expected = create_slot_env_vars(get_host_assignments(parse_hosts(sys.argv[1]), size)[rank])
for name, value in expected.items():
    if name != "HOROVOD_HOSTNAME":
        assert place[name] == value, (name, place[name], value)
server = place["HOROVOD_GLOO_RENDEZVOUS_ADDR"], place["HOROVOD_GLOO_RENDEZVOUS_PORT"]
put_data_into_kvstore(*server, "global", str(rank), ["of rank", rank])
other = str((rank + 1) % size)
for _ in range(3000):
    try:
        found = read_data_from_kvstore(*server, "global", other)
        break
    except RuntimeError as error:
        assert "404" in str(error), error
        time.sleep(0.01)
assert found == ["of rank", int(other)], found
# In one piece: other ranks write, too.
sys.stdout.write(f"agreed {rank} {place['HOROVOD_HOSTNAME']} {place['HOROVOD_GLOO_IFACE']}\\n")
"""


def works(python, statement):
    return os.access(python, os.X_OK) and subprocess.run([python, "-c", statement], capture_output=True,
                                                         check=False).returncode == 0


@pytest.fixture(scope="session")
def horovod_python():
    python = os.environ.get("HOROVOD_PYTHON") or str(ROOT / ".venvs" / "horovod" / "bin" / "python")
    if not works(python, "import horovod.runner.gloo_run"):
        pytest.skip(f"no Horovod for {python} (set HOROVOD_PYTHON, or run tests/run --full)")
    return python


@pytest.fixture
def horovodrun(hosts, ddlaunch, tmp_path):
    """horovodrun(*words): on h0, which reaches h1 by ssh."""
    two = hosts()
    caller = tmp_path / "bin" / "ssh"  # a user has such settings in ~/.ssh
    caller.parent.mkdir()
    caller.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F {two.daemons.config} "$@"\n')
    caller.chmod(0o755)

    def start(*words):
        variables = {"PATH": f"{caller.parent}:{os.environ['PATH']}", "PYTHONPATH": os.environ.get("PYTHONPATH", "")}
        return two.cluster[0].run([ddlaunch, "horovodrun", "-p", ssh.PORT, *words], env=variables)

    return start


@pytest.mark.parametrize("hosts_and_slots", ["h0:2,h1:2", "h0:1,h1:3"])
def test_places_and_rendezvous_by_horovods_own_files(horovodrun, horovod_python, tmp_path, hosts_and_slots):
    (tmp_path / "judge.py").write_text(JUDGE)
    done = horovodrun("-np", 4, "-H", hosts_and_slots, horovod_python, "judge.py", hosts_and_slots).expect(0, LIMIT_S)
    seen = sorted(line.split("agreed ")[1] for line in done.out.splitlines() if "agreed" in line)
    first = int(hosts_and_slots[3])
    assert seen == [f"{rank} h{int(rank >= first)}-{int(rank >= first)} eth0" for rank in range(4)], done.describe()


def test_a_new_round_meets_nothing_of_the_last_one(run, ddlaunch, horovod_python, tmp_path):
    (tmp_path / "once.py").write_text(
        "import os, sys\n"
        "from horovod.runner.http.http_client import put_data_into_kvstore, read_data_from_kvstore\n"
        "server = os.environ['HOROVOD_GLOO_RENDEZVOUS_ADDR'], os.environ['HOROVOD_GLOO_RENDEZVOUS_PORT']\n"
        "try:\n"
        "    print('found', read_data_from_kvstore(*server, 'global', '0'))\n"
        "except RuntimeError as error:\n"
        "    print('empty' if '404' in str(error) else error)\n"
        "put_data_into_kvstore(*server, 'global', '0', 'old')\n"
        "sys.exit(os.environ['TORCHELASTIC_RESTART_COUNT'] == '0')\n")
    done = run([ddlaunch, "--standalone", "--env=HOROVOD_CONTROLLER=gloo", "--max-restarts=1", "--no-python",
                horovod_python, "once.py"], env={"PYTHONPATH": os.environ.get("PYTHONPATH", "")}).expect(0, LIMIT_S)
    assert done.out.split() == ["empty", "empty"], done.describe()


if BUILT:
    @pytest.mark.parametrize("words", [["-np", 4], ["-np", 4, "-H", "h0:2,h1:2"], ["-np", 4, "-H", "h0:3,h1:2"]],
                             ids=["one node", "2+2", "3+1"])
    def test_allreduce(horovodrun, words):
        done = horovodrun(*words, BUILT, HERE / "scripts" / "horovod_sum.py").expect(0, LIMIT_S)
        assert done.out.count("sum 10 rank") == 2 * 4, done.describe()
