"""Jobs on a real Grid Engine of two hosts (sgelab)."""
import subprocess
from pathlib import Path

import pytest
from harness import namespaces
from harness.environment import clean_environment
from harness.waiting import TIME_SCALE

HERE = Path(__file__).resolve().parent
UNPACKED = HERE.parents[1] / ".venvs" / "gridengine" / "debian"

# Grid Engine sends its warning to every process of the job.
SCRIPT = """
cat >train.py <<'END'
import os, signal, sys, time
warned = []
signal.signal(signal.SIGUSR2, lambda *_: warned.append(True))
rank = os.environ["RANK"]
sys.stdout.write(f"rank {rank} of {os.environ['WORLD_SIZE']} on {os.uname().nodename}\\n")
open(f"{sys.argv[1]}.up{rank}", "a").write("started ")
if sys.argv[1] == "deleted":
    while not warned:
        time.sleep(0.05)
    time.sleep(1.5)
    open(f"saved{rank}", "w").close()
END
submit() { echo "$2" >"$1.sh"; qsub -cwd -j y -o "$1.log" -S /bin/bash -pe two 4 "${@:3}" "$1.sh"; }

submit whole 'ddlaunch --launcher=qrsh train.py whole; echo "exit code $?"; ddlaunch train.py alone' -sync y
cat whole.log

id=$(submit deleted 'exec ddlaunch --launcher=qrsh --max-restarts=3 train.py deleted' -terse -notify)
for _ in $(seq 600); do [ "$(cat deleted.up? 2>/dev/null | wc -w)" = 4 ] && break; sleep 0.1; done
qdel "$id"
for _ in $(seq 100); do qstat -j "$id" >/dev/null 2>&1 || break; sleep 0.3; done
cat deleted.log >&2
echo saved? after "$(cat deleted.up? | wc -w)" starts
"""


def test_qrsh_forms_one_job_and_qdel_leaves_time_to_save(ddlaunch, tmp_path):
    if reason := namespaces.why_not() or ("" if UNPACKED.exists() else f"no {UNPACKED} (run tests/run --full)"):
        pytest.skip(reason)
    (tmp_path / "script").write_text(SCRIPT)
    done = subprocess.run([HERE / "sgelab", UNPACKED, ddlaunch, tmp_path / "script"], capture_output=True, text=True,
                          check=False, timeout=240 * TIME_SCALE, env=clean_environment())
    said = done.stdout + done.stderr
    places = sorted(line.partition("rank ")[2] for line in done.stdout.splitlines() if " of 4 on " in line)
    assert [place.split()[0] for place in places] == ["0", "1", "2", "3"], said
    assert sorted(place.split()[-1] for place in places) == ["h0", "h0", "h1", "h1"], said
    assert "exit code 0\n" in done.stdout, said
    assert "try --launcher qrsh" in done.stdout and "rank 0 of 1 " in done.stdout, said
    assert "saved0 saved1 saved2 saved3 after 4 starts" in done.stdout, said
