"""tests/totals.py counts cases as GoogleTest, pytest and unittest print them, and loses no failure."""

import subprocess
import sys
import tempfile
import unittest
import xml.etree.ElementTree as ElementTree
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

import totals  # noqa: E402

GOOGLETEST = """[==========] Running 3 tests from 1 test suite.
[ RUN      ] Kv.Set
[       OK ] Kv.Set (0 ms)
[ RUN      ] Kv.Slow
kv_test.cpp:12: Skipped
no second address

[  SKIPPED ] Kv.Slow (1 ms)
[ RUN      ] Kv.Get
kv_test.cpp:20: Failure
[  FAILED  ] Kv.Get (0 ms)
[==========] 3 tests from 1 test suite ran. (1 ms total)
[  PASSED  ] 1 test.
[  SKIPPED ] 1 test, listed below:
[  SKIPPED ] Kv.Slow
[  FAILED  ] 1 test, listed below:
[  FAILED  ] Kv.Get

 1 FAILED TEST
"""
PYTEST = """collected 6 items
=========================== short test summary info ============================
SKIPPED [2] test_two.py:9: needs a second host
FAILED test_two.py::test_a - AssertionError
ERROR test_two.py::test_b - OSError
=============== 1 failed, 2 passed, 2 skipped, 1 error in 0.53s ================
"""
UNITTEST = """test_a (x.T.test_a) ... ok
test_b (x.T.test_b) ... skipped 'no compiler'
test_c (x.T.test_c) ... FAIL
Ran 3 tests in 0.001s

FAILED (failures=1, skipped=1)
"""


def case(status: str, output: str = "", skipped: str | None = None) -> ElementTree.Element:
    element = ElementTree.Element("testcase", name="t", status=status)
    if skipped is not None:
        ElementTree.SubElement(element, "skipped", message=skipped)
    ElementTree.SubElement(element, "system-out").text = output
    return element


class Outcomes(unittest.TestCase):
    def check(self, element: ElementTree.Element, passed: int, failed: int, skips: list[str]) -> None:
        outcome = totals.outcome_of(element)
        self.assertEqual((outcome.passed, outcome.failed, outcome.skips), (passed, failed, skips))

    def test_frameworks(self):
        self.check(case("fail", GOOGLETEST), 1, 1, ["Kv.Slow: no second address"])
        self.check(case("fail", PYTEST), 2, 2, ["test_two.py:9: needs a second host"] * 2)
        self.check(case("fail", UNITTEST), 1, 1, ["no compiler"])

    def test_quiet_pytest(self):
        self.check(case("run", "...\n3 passed in 0.01s\n"), 3, 0, [])
        self.check(case("run", "== 2 passed, 1 deselected, 1 xfailed in 61.01s (0:01:01) ==\n"), 2, 0,
                   ["no reason given"])

    def test_plain_programs(self):
        self.check(case("run", "fine\n"), 1, 0, [])
        self.check(case("fail", "bad\n"), 0, 1, [])
        self.check(case("notrun", "one\nSKIP: no compiler\n", "SKIP_RETURN_CODE=77"), 0, 0, ["SKIP: no compiler"])

    def test_a_crash_after_passes_is_a_failure(self):
        self.check(case("fail", "3 passed in 0.01s\nSegmentation fault\n"), 3, 1, [])

    def test_a_failure_is_named_with_its_cause(self):
        output = "..F\n____ test_one[a] ____\n    wait()\nE   AssertionError: too late\n1 failed in 1s\n"
        self.assertEqual(totals.causes_in(output), ["    ____ test_one[a] ____", "    E   AssertionError: too late"])

    def test_a_program_that_is_missing_is_a_failure(self):
        self.check(case("notrun", "", "Unable to find executable"), 0, 1, [])


class Sums(unittest.TestCase):
    def total(self, strict: bool) -> tuple[int, int, int]:
        with tempfile.TemporaryDirectory() as name:
            folder = Path(name)
            suite = ElementTree.Element("testsuite")
            suite.append(case("run", "2 passed, 1 skipped in 0.1s\n"))
            (folder / "a.xml").write_bytes(ElementTree.tostring(suite))
            gpu = case("notrun", "SKIP: no GPU", "SKIP_RETURN_CODE=77")
            suite[:] = [gpu]
            (folder / "b.xml").write_bytes(ElementTree.tostring(suite))
            (folder / "b.json").write_text('{"tests": [{"name": "t", "properties": '
                                           '[{"name": "LABELS", "value": ["interop", "gpu"]}]}]}', encoding="utf-8")
            (folder / "extra.txt").write_text("passed bench/startup\nfailed build tsan\n", encoding="utf-8")
            sum_, _ = totals.add_up(folder, strict)
            return sum_.passed, sum_.failed, len(sum_.skips)

    def test_sums(self):
        self.assertEqual(self.total(strict=False), (3, 1, 2))

    def test_strict_spares_gpu_tests_only(self):
        self.assertEqual(self.total(strict=True), (3, 2, 1))

    def test_failures_come_after_skips(self):
        with tempfile.TemporaryDirectory() as name:
            suite = ElementTree.Element("testsuite")
            suite[:] = [case("fail", GOOGLETEST), case("notrun", "SKIP: no GPU", "SKIP_RETURN_CODE=77")]
            (Path(name) / "a.xml").write_bytes(ElementTree.tostring(suite))
            _, lines = totals.add_up(Path(name), strict=False)
            self.assertEqual([line.split()[0] for line in lines], ["SKIPPED", "SKIPPED", "FAILED", "kv_test.cpp:20:"])

    def test_cases_of_higher_tiers_are_named_and_not_counted(self):
        with tempfile.TemporaryDirectory() as name:
            suite = ElementTree.Element("testsuite")
            suite.append(case("run", "LEFT OUT [3] for --full\n3 deselected in 0.1s\n"))
            suite.append(case("run", "LEFT OUT [2] for --full\n1 passed, 2 deselected in 0.1s\n"))
            (Path(name) / "a.xml").write_bytes(ElementTree.tostring(suite))
            sum_, lines = totals.add_up(Path(name), strict=True)
            self.assertEqual((sum_.passed, sum_.failed), (1, 0))
            self.assertEqual(lines, ["  5 cases of the files that ran belong to --full"])

    def test_a_run_without_tests_is_a_failure(self):
        with tempfile.TemporaryDirectory() as name:
            (Path(name) / "a.xml").write_text("<testsuite/>", encoding="utf-8")
            sum_, lines = totals.add_up(Path(name), strict=False)
            self.assertEqual((sum_.failed, lines), (1, ["FAILED  a: no tests were found"]))


class Times(unittest.TestCase):
    def printed(self, files: dict[str, str]) -> list[str]:
        with tempfile.TemporaryDirectory() as folder:
            for name, text in files.items():
                (Path(folder) / name).write_text(text, encoding="utf-8")
            command = [sys.executable, "-B", totals.__file__, folder]
            return subprocess.run(command, capture_output=True, text=True, check=False).stdout.splitlines()

    def test_the_tables_come_before_the_failures_and_the_closing_line(self):
        quick = "".join(f'<testcase name="t{number}" status="run" time="{number}"/>' for number in range(25))
        lines = self.printed({"times.txt": "90 building release\n6 a\n", "a.xml": f"<testsuite>{quick}</testsuite>",
                              "b.xml": '<testsuite><testcase name="slow" status="fail" time="100.52"/></testsuite>'})
        self.assertEqual(lines, ["Minutes  Stage", "    1.5  building release", "    0.1  a",
                                 "Seconds  Slowest tests", "  100.5  b: slow",
                                 *[f"{number:5}.0  a: t{number}" for number in range(24, 5, -1)],
                                 "FAILED  b: slow", "25 passed, 1 failed, 0 skipped"])

    def test_empty_tables_are_left_out(self):
        self.assertEqual(self.printed({"extra.txt": "failed build release\n"}),
                         ["FAILED  build release", "0 passed, 1 failed, 0 skipped"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
