"""The status page and the timeline in a real Chromium. Each test leaves a screenshot in its temporary folder."""
import json
import signal

import pytest
from harness.browser import Browser
from harness.fixtures import PYTHON, ROOT, need
from harness.launching import agent
from harness.waiting import wait_until

pytestmark = pytest.mark.tier("release")

URL = "http://127.0.0.1:9400/"
MARKUP = '</script><img src=x>&amp;"'
WORKER = """
import os, sys, time
while not (os.path.exists("fail") and os.environ["RANK"] == "3" and os.environ["TORCHELASTIC_RESTART_COUNT"] == "0"):
    time.sleep(0.1)
raise RuntimeError(sys.argv[1])
"""


@pytest.fixture
def network(cluster):
    return cluster(3)


@pytest.fixture
def browser(network, tmp_path):
    need("chromium")
    made = Browser(network[0], tmp_path)
    yield made
    made.close()


def test_a_job_from_its_first_node_to_its_timeline(network, browser, ddlaunch, tmp_path):
    (tmp_path / "worker.py").write_text(WORKER)

    def start(host):
        return host.run(agent(ddlaunch, ["--no-python", PYTHON, "worker.py", MARKUP], "--status-page=9400",
                              "--max-restarts=3", f"--events={host.name}.jsonl", "--rdzv-conf=last_call_timeout=60",
                              nodes="2:3", endpoint="h0:29400"))

    agents = [start(network[0])]
    agents[0].wait_for_text(URL)
    browser.open(URL)
    browser.wait_for("#banner", "waiting")
    agents += [start(network[1]), start(network[2])]
    browser.wait_for(".fact", "6 of 6")
    assert browser.texts(".rank.good b") == [f"rank {rank}" for rank in range(6)]

    (tmp_path / "fail").touch()
    browser.wait_for("#history", "round 2")
    browser.wait_for(".mark", "rank 3 failed")
    browser.wait_for(".fact", "6 of 6")
    browser.wait_for("#history", MARKUP)
    assert not browser.texts("img")

    wait_until(lambda: (tmp_path / "h2.jsonl").read_text().count("worker_exec") == 4, "h2's events are written")
    agents[2].signal(signal.SIGKILL)
    browser.wait_for(".fact", "4 of 4")
    browser.wait_for(".fact", "down from 6")
    browser.wait_for(".mark", "h2 lost")
    browser.wait_for(".node:has(.lost)", "h2")
    browser.save_picture(tmp_path / "page.png")

    for one in agents:
        one.signal(signal.SIGTERM)
    assert [one.wait() for one in agents] == [66, 66, 137]
    browser.wait_for("#banner", "the job has ended")
    assert not browser.errors
    assert set(browser.requests) - {"data:,"} == {URL, URL + "status.json"}

    network[0].run([ddlaunch, "timeline", "h0.jsonl", "h1.jsonl", "h2.jsonl"]).expect(0)
    browser.open((tmp_path / "timeline.svg").as_uri())
    browser.wait_for(".title", "3 rounds on 3 nodes")
    browser.wait_for("text", MARKUP)
    assert not browser.texts("img, parsererror")

    trace = json.loads((tmp_path / "timeline.json").read_text())["traceEvents"]
    names = {one["pid"]: one["args"]["name"] for one in trace if one["name"] == "process_name"}
    slices = {f"{names[one['pid']]}: {one['name']}" for one in trace}
    assert {"job: round 3", "job: node lost", "h1: rank 3 failed", "h2: rank 5 lost"} <= slices


def test_one_node_and_a_thousand(network, browser, ddlaunch, tmp_path):
    job = network[0].run(agent(ddlaunch, ["--no-python", "sleep", "600"], "--status-page=9400", workers_here=8))
    job.wait_for_text(URL)
    browser.open(URL)
    browser.wait_for(".fact", "8 of 8")
    browser.save_picture(tmp_path / "one.png")

    status = browser.value("fetch('status.json').then(answer => answer.json())")
    real = status["nodes"][0]
    nodes = [{**real, "name": f"n{n}", "coordinator": n == 0,
              "ranks": [{**rank, "rank": 8 * n + rank["rank"], "silent_for_s": 1, "stdout_seen": True}
                        for rank in real["ranks"]]}
             for n in range(1000)]
    nodes[123]["ranks"][2].update(silent_for_s=400, section=MARKUP)
    nodes[500].update(name=MARKUP, state="lost", answered=False, ranks=[])
    nodes[777]["ranks"][1].update(state="failed", exit_code=1)
    status.update(job_id=MARKUP, program=MARKUP, world_size=8000, nodes=nodes, diagnosis={"pace": "", "ranks": []})
    nodes[0]["ranks"][0].update(steps_per_second=2.5)
    status.update(time_left_s=7500)
    (tmp_path / "status.json").write_text(json.dumps(status))
    (tmp_path / "index.html").symlink_to(ROOT / "src/run/views/status_page.html")
    network[0].run([PYTHON, "-m", "http.server", "-b", "127.0.0.1", "9401"]).wait_for_text("Serving", 30, "out")
    browser.open("http://127.0.0.1:9401/")
    browser.wait_for(".fact", "7991 of 8000")
    browser.save_picture(tmp_path / "thousand.png")
    assert browser.value("new Set([...document.querySelector('.ranks').children].map(one => one.offsetTop)).size") == 1
    assert {"2.5", "2h 05m"} <= set(browser.texts(".fact b"))
    assert browser.texts("h1, code") == [f"Job {MARKUP}", MARKUP]
    assert len(browser.texts("#map button")) == 1000
    assert browser.texts(".node > div > b") == ["n777", MARKUP, "n123"]
    assert browser.value("document.body.scrollHeight") < 1400
    assert not browser.texts("img")

    browser.value("document.querySelector('button[value=n42]').click()")
    assert browser.texts(".node > div > b") == ["n42"]
    browser.value("document.querySelector('input').focus(); document.querySelector('input').select()")
    browser.call("Input.insertText", text="7999")
    browser.wait_for(".node", "n999")

    browser.resize(1280, 800)
    browser.save_picture(tmp_path / "narrow.png")
    for change in ("job.snapshot = {step: 1, age_s: 1}", "job.snapshot = null", "job.time_left_s = null"):
        tops = browser.value(f"{change}; show(job); [...byId('facts').children].map(one => one.offsetTop)")
        assert min(map(tops.count, tops)) > 1, tops
    browser.value("job.at_risk = {steps: 12, time_s: 30}; show(job)")
    assert "12 steps" in browser.texts(".fact b")
    browser.value("job.history.push({event: 'write_failed', host: 'n1', text: 'full', time_ms: job.time_ms - 5000})")
    for disk_age, is_shown in [(9, True), (2, False)]:
        banners = browser.value(f"job.at_risk.disk_age_s = {disk_age}; show(job); byId('banner').textContent")
        assert ("n1: full" in banners) == is_shown
    assert not browser.errors
