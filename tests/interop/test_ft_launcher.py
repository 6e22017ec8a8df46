"""`ddlaunch ft_launcher` against the parser of nvidia-resiliency-ext itself (RESILIENCY_PYTHON)."""
import json
import re
import subprocess

import pytest

pytestmark = pytest.mark.tier("release")

# Prints each flag's spellings and whether it takes a value, and what the real launcher makes of the arguments.
ASKS_PARSER = """
import dataclasses, json, sys
from nvidia_resiliency_ext.fault_tolerance import config, launcher

parser = launcher.get_args_parser()
flags = [(action.option_strings, action.nargs != 0) for action in parser._actions if action.option_strings]
args = parser.parse_args(sys.argv[1:])
settings = dataclasses.asdict(config.FaultToleranceConfig.from_args(args))
print(json.dumps({"flags": flags, "settings": vars(args) | settings}, default=str))
"""
ONLY_IN_OTHER_RELEASES = {"--ft_ignore_missing_cfg", "--ft_use_infra_group_rank", "--ft_no_restart_exit_code",
                          "--ft_attribution_export_url", "--ft_attribution_stop_action"}
TIMEOUTS = {"initial_heartbeat": "initial_rank_heartbeat_timeout", "heartbeat": "rank_heartbeat_timeout",
            "out_of_section": "rank_out_of_section_timeout", "sections": "rank_section_timeouts"}


def ask_parser(python, folder, *words):
    done = subprocess.run([python, "-c", ASKS_PARSER, *words], cwd=folder, check=True, stdout=subprocess.PIPE,
                          text=True)
    return json.loads(done.stdout.splitlines()[-1])


def test_each_flag_of_the_real_parser_is_known(run, ddlaunch, resiliency_python, tmp_path):
    flags = ask_parser(resiliency_python, tmp_path, "train.py")["flags"]
    words = []
    for spellings, takes_value in flags:
        for spelling in spellings:
            words += [spelling, "1"] if takes_value else [spelling]
    # A wrong number of values would end the flags early, and --help would then be the program's.
    words = [word for word in words if word not in ("-h", "--help")]
    listed = run([ddlaunch, "ft_launcher", *words, "--help"]).expect(0).out
    ours = set(re.findall(r"^ +(--\w+)", listed, re.MULTILINE))
    theirs = {"--" + spellings[0][2:].replace("-", "_") for spellings, _ in flags}
    assert ours - theirs == ONLY_IN_OTHER_RELEASES
    assert {flag for flag in theirs if flag.startswith("--ft_")} <= ours


@pytest.mark.parametrize("flags", [
    [],
    ["--ft-cfg_path=ft.yaml", "--ft-rank_section_timeouts", " load : 1e2,step:2", "--ft-rank-heartbeat-timeout=None",
     "--ft-initial-rank-heartbeat-timeout=1_0", "--term_timeout=2.5"],
], ids=["defaults", "file and flags"])
def test_timeouts_are_those_of_the_real_launcher(run, ddlaunch, resiliency_python, tmp_path, flags):
    (tmp_path / "ft.yaml").write_text("a: {fault_tolerance: {rank_heartbeat_timeout: 5, rank_out_of_section_timeout: 6,"
                                      " rank_section_timeouts: {setup: 7}}}\n")
    (tmp_path / "train.py").write_text("import os; print(os.environ['DDLAUNCH_FT_TIMEOUTS'])")
    real = ask_parser(resiliency_python, tmp_path, *flags, "train.py")["settings"]
    found = json.loads(run([ddlaunch, "ft_launcher", *flags, "train.py"]).expect(0).out)
    assert found == {key: real[name] for key, name in TIMEOUTS.items() if real[name]}
    plan = run([ddlaunch, "ft_launcher", "--dry-run", *flags, "train.py"]).expect(0).out
    assert re.search(rf"--shutdown-timeout\W+{real['term_timeout']}\b", plan)
    assert re.search(rf"--restart-grace\W+{real['workers_stop_timeout']}\b", plan)
    assert re.search(rf"--rdzv-backend\W+{real['rdzv_backend']}\b", plan)
