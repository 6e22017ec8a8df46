"""The example's alert rules, and the manual's metrics and status keys, are those of a real job."""
import json
import re
import urllib.request

import pytest
from harness.fixtures import PYTHON, python_package
from harness.launching import agent
from harness.waiting import wait_until
from pages import ROOT
from prometheus_client.parser import text_string_to_metric_families

# Fails once and reports its progress, so that no list in the status is empty.
WORKER = """import ddlaunch, itertools, time
restarted = ddlaunch.World.from_environment().restart_count > 0
snapshots = ddlaunch.Snapshots("snapshots")
snapshots.resume()
for step in itertools.count():
    ddlaunch.checkpoint_requested(step)
    with ddlaunch.section("load"):
        time.sleep(0.01)
    assert restarted or step < 10
    print(f"step {step}.", flush=True)
"""


@pytest.fixture
def fetch(run, ddlaunch):
    job = run(agent(ddlaunch, ["--no-python", PYTHON, "-c", WORKER], "--status-page=0", "--max-restarts=1/1h",
                    "--hang-timeout=1h"), env={"PYTHONPATH": python_package()})
    wait_until(lambda: job.out.count("step 20.") == 2, job.describe, 30)
    address = re.search(r"http://127.0.0.1:\d+/", job.err)[0]
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def text_of(path):
        with direct.open(address + path) as answer:
            return answer.read().decode()

    return text_of


def table_cells(heading):
    """For each row of the section's tables, the names in each of its cells."""
    section = (ROOT / "docs/reference/outputs.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [[set(re.findall(r"`(\w+)`", cell)) for cell in line.split("|")[1:-1]]
            for line in section.splitlines() if line.startswith("|")]


def keys_in(value):
    if isinstance(value, dict):
        return set(value) | keys_in(list(value.values()))
    return set().union(*map(keys_in, value)) if isinstance(value, list) else set()


def test_alert_rules_select_real_series(fetch):
    series = [sample for family in text_string_to_metric_families(fetch("metrics")) for sample in family.samples]
    selectors = re.findall(r"(ddlaunch_\w+)({.*?})?", (ROOT / "examples/alerts.yaml").read_text())
    assert selectors
    for name, labels in selectors:
        wanted = set(re.findall(r'(\w+)="(.*?)"', labels))
        assert any(one.name == name and wanted <= one.labels.items() for one in series), name + labels


def test_the_reference_lists_every_metric_with_its_labels(fetch):
    text = fetch("metrics")
    listed = {f"ddlaunch_{name}": labels for names, labels, _ in table_cells("Metrics") for name in names}
    assert listed.keys() == set(re.findall(r"^# TYPE (\w+)", text, re.MULTILINE))
    for family in text_string_to_metric_families(text):
        for sample in family.samples:
            assert sample.labels.keys() == listed[sample.name], sample.name


def test_the_reference_lists_every_key_of_the_status(fetch, run, ddlaunch):
    listed = {name for row in table_cells("Status as JSON") for cell in row for name in cell}
    status = run([ddlaunch, "status", "--json", "--sample=1", json.loads(fetch("status.json"))["job_id"]]).expect(0)
    of_null_objects = {"lasted_s", "longest_pause_s", "have_exited", "are_working",
                       "age_s", "disk_step", "write_s", "kind", "remedy", "holds", "lost_s"}
    assert keys_in(json.loads(status.out)) == listed - of_null_objects
