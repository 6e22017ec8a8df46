"""${ddlaunch.NAME} in arguments and variables: filled in for each worker and each round, and nothing else is."""
import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent, launch_on

PLACE = "{RANK}/{WORLD_SIZE}@{MASTER_ADDR}:{MASTER_PORT}#{TORCHELASTIC_RESTART_COUNT}"
PLACEHOLDERS = PLACE.replace("{", "${ddlaunch.")
CHECK = f'''test "$1 $MINE" = "{PLACE.replace("{", "${")} $1" || exit 9
[ $TORCHELASTIC_RESTART_COUNT = 1 ] && echo ${{1%@*}}'''
FAILS_ONCE = ["--no-python", "sh", "-c", CHECK, "sh", PLACEHOLDERS]


@pytest.mark.parametrize("flags, variables", [(["--env", f"MINE={PLACEHOLDERS}"], {}), (["--config=job.conf"], {}),
                                              ([], {"MINE": PLACEHOLDERS})], ids=["flag", "config", "inherited"])
def test_a_restart_fills_them_in_anew(run, ddlaunch, tmp_path, flags, variables):
    (tmp_path / "job.conf").write_text(f"env: MINE='{PLACEHOLDERS}'\n")
    done = run(agent(ddlaunch, FAILS_ONCE, "--max-restarts=1", *flags), env=variables).expect(0, 20)
    assert sorted(done.out.split()) == ["0/2", "1/2"]


def test_on_two_hosts(cluster, ddlaunch):
    agents = launch_on(cluster(2), ddlaunch, FAILS_ONCE, "--max-restarts=1", "--env", f"MINE={PLACEHOLDERS}")
    assert sorted("".join(one.expect(0, 30).out for one in agents).split()) == ["0/4", "1/4", "2/4", "3/4"]


def test_what_a_shell_or_the_program_expands_arrives_unchanged(run, ddlaunch):
    program = ["--no-python", "bash", "-c", 'rank=x$RANK; echo ${rank} ${RANK} "$1" "$MINE"', "sh", "${world_size}"]
    done = run(agent(ddlaunch, program, "--env", "MINE=${rank}", workers_here=1)).expect(0, 10)
    assert done.out == "x0 0 ${world_size} ${rank}\n"


@pytest.mark.release_only
def test_a_survivor_gets_its_variables_anew(run, ddlaunch, tmp_path):
    (tmp_path / "worker.py").write_text(f"""import ddlaunch, os
rounds = []
def train(round):
    rounds.append(os.environ["MINE"])
    assert rounds[-1] == "{PLACE}".format(**os.environ)
    ddlaunch.barrier()
    if (round.world.rank, round.world.restart_count) == (1, 0):
        os._exit(1)
    ddlaunch.barrier()
ddlaunch.run_elastic(train)
os.write(1, b"%d\\n" % len(set(rounds)))
""")
    done = run(agent(ddlaunch, ["--no-python", PYTHON, "worker.py"], "--max-restarts=1", "--restart-grace=10",
                     "--env", f"MINE={PLACEHOLDERS}"), env={"PYTHONPATH": python_package()}).expect(0, 30)
    assert sorted(done.out.split()) == ["1", "2"]
