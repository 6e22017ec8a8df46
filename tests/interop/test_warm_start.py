"""A warm interpreter of tests/support/warm_start is a process like any other, except that its imports are done."""
import json

import pytest

pytestmark = [pytest.mark.warm_start("torch"), pytest.mark.parametrize("torch_python", ["newest"], indirect=True)]

REPORT_SCRIPT = """
import json, os, signal, sys, threading
was_warm = "torch._dynamo" in sys.modules
import numpy, random, torch
import sitecustomize
unclosed = open(sys.argv[1], "w")
unclosed.write("written at the exit")
print(json.dumps({"warm": was_warm, "thread": threading.get_native_id(),
                  "numbers": [random.random(), numpy.random.rand(), torch.rand(1).item()],
                  "as_if_fresh": [sys.argv[0], sys.path, sys.prefix, __name__, os.environ["OWN"], sitecustomize.IS_OWN,
                                  sys.stdout.write_through, list(signal.pthread_sigmask(signal.SIG_BLOCK, [])),
                                  open("/proc/self/personality").read(), os.listdir("/proc/self/fd")]}))
sys.exit(7)
"""


def test_it_has_its_own_arguments_variables_seeds_and_exit(run, torch_python, tmp_path):
    if run(["setarch", "-R", torch_python, "-S", "-c", "from _testinternalcapi import set_config"]).wait() != 0:
        pytest.skip("this system or this Python allows no warm start")
    (tmp_path / "report.py").write_text(REPORT_SCRIPT)
    (tmp_path / "sitecustomize.py").write_text("IS_OWN = True\n")

    def report_of(name, **variables):
        env = {"OWN": "a value", "PYTHONPATH": str(tmp_path), **variables}
        process = run([torch_python, "report.py", name], env=env)
        answer = json.loads(process.expect(7, 120).out)
        assert answer["thread"] == process.pid and process.err == ""
        assert (tmp_path / name).read_text() == "written at the exit"
        return answer

    run([torch_python, "-c", "pass"], env={"OWN": "the value of the process that makes the image"}).expect(0, 120)
    first, second, fresh = report_of("first"), report_of("second"), report_of("fresh", TEST_WARM_START="")
    assert first["warm"] and second["warm"] and not fresh["warm"]
    assert first["as_if_fresh"] == second["as_if_fresh"] == fresh["as_if_fresh"]
    assert len({*first["numbers"], *second["numbers"]}) == 6
