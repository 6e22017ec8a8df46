"""A finding that any worker reports is said once, and reaches every output of the job."""
import json
import re
import urllib.request

import pytest
from harness.fixtures import PYTHON
from harness.launching import agent
from harness.waiting import wait_until

# Every rank reports weights that are not finite, as the library does, and exits when the file "end" exists.
WORKER = """
import os, socket, struct, time
def text(value): return struct.pack("<Q", len(value)) + value
texts = [b"", b"", b"`mixer` is odd", b"", b"mend `mixer`"]
finding = struct.pack("<Q", 1) + b"".join(map(text, texts)) + struct.pack("<QQ", 100, 0)
with socket.socket(socket.AF_UNIX) as agent:
    agent.connect(os.environ["DDLAUNCH_AGENT_SOCKET"])
    agent.sendall(b"DDLNOTE1" + struct.pack("<Q", 2) + text(b"finding/") + text(finding) + bytes(24))
    agent.recv(100)
while not os.path.exists("end"): time.sleep(0.05)
"""
SAID = "`mixer` is odd; mend `mixer`"


@pytest.mark.parametrize("flags, code", [((), 0), (("--strict",), 67)])
def test_a_finding_reaches_every_output(run, ddlaunch, mark, tmp_path, flags, code):
    state = {"XDG_STATE_HOME": str(tmp_path / "state")}
    job = run(agent(ddlaunch, ["--no-python", PYTHON, "-c", WORKER], "--nproc-per-node=2", f"--rdzv-id={mark}",
                    "--status-page=0", "--events=events", "--result-file=result", *flags), env=state)
    job.wait_for_text(SAID, 30)
    assert SAID in run([ddlaunch, "status", mark]).expect(0).out
    address = re.search(r"http://127.0.0.1:\d+/", job.err)[0]
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(address + "metrics") as answer:
        assert 'ddlaunch_findings{kind="not_finite"} 1\n' in answer.read().decode()
    (tmp_path / "end").touch()

    lines = job.expect(code).err.splitlines()
    assert sum(SAID in line for line in lines) == 1
    assert re.search(r"cost \d+ %", lines[-2]) and f"exit code {code}" in lines[-1] and "finite" in lines[-1]
    events = [json.loads(line) for line in (tmp_path / "events").read_text().splitlines()]
    assert [(one["finding"], one["text"]) for one in events if one["event"] == "finding"] == [("not_finite", SAID)]
    result = json.loads((tmp_path / "result").read_text())
    assert result["exit_code"] == code and result["weights_finite"] is False and result["findings"][0]["lost_s"] > 0
    wait_until(lambda: SAID in run([ddlaunch, "status", mark], env=state).expect(1).err, job.describe, 10)
