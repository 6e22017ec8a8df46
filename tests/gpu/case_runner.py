"""Runs each case of this folder in a pytest of its own, and prints the outcomes.

A case thus has its own log, its own /dev/shm and a deadline. The cases run side by side, and those that are marked
`alone` run afterwards, one at a time.
"""
import re
import shutil
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from xml.etree import ElementTree

from installation import HERE, run_logged

# These files have the longest cases, so they start first. Other files follow.
LONGEST_FIRST = ("test_resumes_gpu.py", "test_training_gpu.py", "test_guide_gpu.py", "test_failures_gpu.py")
FILES_WITH_BUILT_PROGRAMS = ("test_programs_gpu.py", "test_nccl_gpu.py")
MAX_LOG_BYTES = 4 << 20


@dataclass
class Outcome:
    case: str
    state: str  # "passed", "failed" or "skipped"
    seconds: float = 0
    reason: str = ""
    # What ddlaunch has said of the case's resume or failure, if the case records that.
    judgement: str = ""

    def line(self):
        return f"{self.state:8}{self.seconds:4.0f} s  {self.case}  {' '.join(self.reason.split())[:150]}".rstrip()


def file_of(case):
    return case.partition("::")[0]


def read_outcome(case, report, seconds):
    result = ElementTree.parse(report).find(".//testcase") if report.exists() else None
    if result is None or "name" not in result.attrib:
        return Outcome(case, "failed", seconds, "pytest has reported no result")
    judgement = "; ".join(one.get("value") for one in result.iterfind(".//property[@name='judgement']"))
    for tag, state in (("failure", "failed"), ("error", "failed"), ("skipped", "skipped")):
        if (found := result.find(tag)) is not None:
            return Outcome(case, state, seconds, found.get("message", ""), judgement)
    return Outcome(case, "passed", seconds, "", judgement)


def remove_bulky_files(folder):
    """Leaves the logs, and removes snapshots, models and builds."""
    for path in [*folder.glob("files/*/*")]:
        if path.is_dir():
            shutil.rmtree(path, ignore_errors=True)
        elif path.is_file() and path.stat().st_size > MAX_LOG_BYTES:
            path.unlink()


class Runner:
    def __init__(self, installed, logs, deadline):
        self._installed, self._logs, self._deadline = installed, logs, deadline

    def collect(self, phase, options):
        """Returns the cases of the phase "together" or "alone", in the order in which they should start."""
        log = self._logs / f"cases-{phase}.log"
        log.unlink(missing_ok=True)
        if self._pytest(["--collect-only", *options], log, DDLAUNCH_TEST_PHASE=phase) != 0:
            raise SystemExit(log.read_text())
        cases = re.findall(r"^(?:tests/gpu/)?(test_\w+\.py::.*)", log.read_text(), re.MULTILINE)
        order = {name: place for place, name in enumerate(LONGEST_FIRST)}
        return sorted(cases, key=lambda case: order.get(file_of(case), len(order)))

    def build(self):
        began = time.monotonic()
        has_worked = self._installed.build(self._deadline)
        outcome = Outcome("the build of programs/", "passed" if has_worked else "failed", time.monotonic() - began)
        print(outcome.line(), "" if has_worked else (self._logs / "build.log").read_text()[-3000:], flush=True)
        return outcome

    def run(self, case, build):
        if file_of(case) in FILES_WITH_BUILT_PROGRAMS:
            build.result()
        began = time.monotonic()
        if began > self._deadline:
            return Outcome(case, "failed", 0, "no time was left to start it")
        folder = self._logs / re.sub(r"\W+", "-", case.replace("test_", "").replace("_gpu.py", "")).strip("-")[:120]
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        options = ["-rA", f"--basetemp={folder}/files", f"--junit-xml={folder}/report.xml", "-ojunit_family=xunit1"]
        if self._pytest([case, *options], folder / "pytest.log") is None:
            outcome = Outcome(case, "failed", time.monotonic() - began, "the time has run out")
        else:
            outcome = read_outcome(case, folder / "report.xml", time.monotonic() - began)
        remove_bulky_files(folder)
        with open(self._logs / "outcomes.log", "a") as log:
            print(outcome.line(), outcome.judgement, file=log)
        print({"passed": ".", "failed": "F", "skipped": "s"}[outcome.state], end="", flush=True)
        return outcome

    def _pytest(self, options, log, **variables):
        command = [self._installed.python, "-B", HERE.parent / "run_pytest.py", *options]
        return run_logged(command, log, {**self._installed.environment, **variables}, self._deadline, cwd=HERE)


def summary_of(outcomes):
    judged = [f"  {one.case.partition('::test_')[2]}\n      {one.judgement[:200]}" for one in outcomes if one.judgement]
    counts = Counter(outcome.state for outcome in outcomes)
    total = ", ".join(f"{counts[state]} {state}" for state in ("passed", "failed", "skipped"))
    return "\n".join(["", *(["What ddlaunch has judged:", *judged] if judged else []), "",
                      *(outcome.line() for outcome in outcomes), total])


def run_all(installed, logs, options_for_pytest, jobs, deadline):
    """Returns the exit code, which is 0 if no case has failed and one has passed."""
    runner = Runner(installed, logs, deadline)
    with ThreadPoolExecutor(2) as background, ThreadPoolExecutor(jobs) as pool:
        together, alone = background.map(runner.collect, ("together", "alone"), 2 * [options_for_pytest])
        needs_build = any(file_of(case) in FILES_WITH_BUILT_PROGRAMS for case in together + alone)
        build = background.submit(runner.build) if needs_build else None
        outcomes = list(pool.map(runner.run, together, len(together) * [build]))
        outcomes += [runner.run(case, build) for case in alone]
    summary = summary_of(([build.result()] if build else []) + outcomes)
    (logs / "summary.log").write_text(summary + "\n")
    print(summary)
    states = {outcome.state for outcome in outcomes}
    return int("failed" in states or "passed" not in states or bool(build and build.result().state == "failed"))
