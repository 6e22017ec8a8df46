"""What the workers of `ddlaunch ft_launcher` find: the timeouts of the line and its file, and the import hook."""
import json

import pytest

pytestmark = pytest.mark.release_only  # a build with sanitizers has no Python package

CONFIG = """\
training:
  - fault_tolerance:
      initial_rank_heartbeat_timeout: null
      rank_heartbeat_timeout: 60
      rank_out_of_section_timeout: 30.5
      rank_section_timeouts: {setup: 20, idle: null}
      safety_factor: 5
"""
SHOWS_SETTINGS = """
import json, os, sys
has_hook = any(type(finder).__module__.endswith("_trainer_hook") for finder in sys.meta_path)
print(json.dumps([has_hook, os.environ.get("DDLAUNCH_FT_CLIENT"), json.loads(os.environ["DDLAUNCH_FT_TIMEOUTS"])]))
"""


@pytest.mark.parametrize("flags, client", [([], "only"), (["--snapshots"], None), (["--hostfile=hosts"], "only")])
def test_workers_get_the_hook_and_the_timeouts(run, ddlaunch, tmp_path, flags, client):
    (tmp_path / "ft.yaml").write_text(CONFIG)
    (tmp_path / "hosts").write_text("localhost slots=1\n")
    (tmp_path / "train.py").write_text(SHOWS_SETTINGS)
    done = run([ddlaunch, "ft_launcher", *flags, "--ft-cfg-path=ft.yaml", "--ft-rank-heartbeat-timeout", "7",
                "train.py"]).expect(0)
    found = json.loads(done.out.removeprefix("localhost: "))
    assert found == [True, client, {"heartbeat": 7, "out_of_section": 30.5, "sections": {"setup": 20}}]
    assert "ft.yaml:7: safety_factor" in done.err
    assert ("snapshots" in done.err) == ("--snapshots" in flags)
