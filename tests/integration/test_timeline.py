"""`ddlaunch timeline` on files of all kinds. tests/interop/test_browser.py opens what it writes for a real job."""
import json
import signal
from xml.etree import ElementTree

import pytest
from harness.launching import agent


def event(name, node, second, zone="12:00:{:02}.000+00:00", **more):
    """Without a zone: as the first release wrote it."""
    time = {"time": "2026-01-02T" + zone.format(second)} if zone else {}
    return json.dumps({"event": name, **time, "t_ns": second * 10**9, "node": node, "generation": 1, **more}) + "\n"


def start(node, rank, second, **more):
    return (event("round", node, second, group_rank=rank, world_size=2, **more) +
            event("worker_exec", node, second, rank=rank, local_rank=0, pid=7 + rank, **more))


def end(node, rank, second, status, signalled=0, **more):
    return event("worker_reaped", node, second, local_rank=0, pid=7 + rank, signalled=signalled, status=status, **more)


@pytest.fixture
def draw(run, ddlaunch, tmp_path):
    """draw(texts of files): the slices as (name, start, length) in seconds; also sets .said, .trace and .svg."""

    def drawn(*texts):
        for number, text in enumerate(texts):
            (tmp_path / f"{number}").write_text(text)
        drawn.said = run([ddlaunch, "timeline", *range(len(texts)), "-o", "job.svg"]).expect(0, 60).out
        drawn.svg = ElementTree.parse(tmp_path / "job.svg").getroot()
        drawn.trace = json.loads((tmp_path / "job.json").read_text())["traceEvents"]
        return [(one["name"], one["ts"] / 1e6, one.get("dur", 0) / 1e6) for one in drawn.trace if one["ph"] != "M"]

    return drawn


def test_files_of_two_zones_one_cut_off_and_one_given_twice(draw):
    first = start("a", 0, 0) + event("node_lost", "a", 5, host="b") + end("a", 0, 6, 15, 1)
    second = start("b", 1, 1, zone="08:30:{:02}.000-03:30") + '{"event":"worker_rea'
    assert draw(second, first, first) == [("round 1", 0, 6), ("node lost", 5, 0), ("rank 0", 0, 6),
                                          ("rank 1 lost", 1, 4)]
    assert "0: skipped 1 unreadable line\n" in draw.said


def test_clocks_of_the_first_release_are_aligned_by_rounds(draw):
    first = start("a", 0, 100, zone="") + end("a", 0, 104, 15, 1, zone="")
    second = start("b", 1, 90000, zone="") + end("b", 1, 90003, 7, zone="")
    assert draw(first, second) == [("round 1", 0, 4), ("rank 0", 0, 4), ("rank 1 failed", 0, 3)]


def test_a_kept_worker_and_two_agents_of_one_name(draw):
    kept = event("worker_kept", "a", 3, generation=2, rank=0, local_rank=0, pid=8)
    slices = draw(start("a", 0, 0) + start("a", 1, 0) + end("a", 0, 2, 1) + kept + end("a", 1, 9, 0, generation=2))
    assert slices[2:] == [("rank 0 failed", 0, 2), ("rank 1", 0, 3), ("rank 0", 3, 6)]
    assert len({one["tid"] for one in draw.trace if one.get("cat") == "worker"}) == 2


def test_a_real_job_behind_a_line_that_was_cut_off(draw, run, ddlaunch, tmp_path):
    for program, status in (("false", 1), ("true", 0)):
        run(agent(ddlaunch, ["--no-python", program], "--events=events", workers_here=1)).expect(status)
        with (tmp_path / "events").open("a") as file:
            file.write('{"event":"sa')
    names = [name for name, _, _ in draw((tmp_path / "events").read_text())]
    assert names == ["round 1", "round 1", "job over", "job over", "rank 0 failed", "rank 0"]


@pytest.mark.parametrize(("script", "exit_code", "name"), [
    ("trap 'exit 1' TERM; echo up; while :; do sleep 0.1; done", 66, "rank 0"),
    ("kill -TERM $$", 143, "rank 0 failed")])
def test_a_rank_has_failed_only_if_ddlaunch_did_not_stop_it(draw, run, ddlaunch, tmp_path, script, exit_code, name):
    job = run(agent(ddlaunch, ["--no-python", "sh", "-c", script], "--events=events", workers_here=1))
    if exit_code == 66:
        job.wait_for_text("up", 30, "out")
        job.signal(signal.SIGTERM)
    job.expect(exit_code)
    assert draw((tmp_path / "events").read_text())[-1][0] == name


def test_the_end_of_a_lost_node_is_not_the_jobs(draw):
    slices = draw(start("a", 0, 0) + start("a", 0, 5, generation=2), start("b", 1, 0) + event("job_over", "b", 9))
    assert ("node gave up", 9, 0) in slices


def test_users_text_stays_text(draw):
    odd = "</text><b a='\">]]>&lt;{}\\"
    draw(start(odd, 0, 0) + event("restart", odd, 1, text=odd + "\x1b\0\uffff\n"))
    assert {one.tag.partition("}")[2] for one in draw.svg.iter()} == {"svg", "style", "rect", "text", "title", "circle"}
    assert any(text.startswith(odd + "\\x1b") for text in draw.svg.itertext())
    assert {"name": odd} in [one["args"] for one in draw.trace]


def test_a_thousand_nodes_fit_a_screen_and_the_bad_one_is_named(draw):
    assert len(draw("".join(start(f"n{n}", n, 0) + end(f"n{n}", n, 9, int(n == 777)) for n in range(1000)))) == 1001
    assert int(draw.svg.get("height")) < 1300
    assert "n777" in draw.svg.itertext()


@pytest.mark.parametrize(("words", "reason"), [
    ([], "EVENT_FILE is required"), (["missing"], "cannot read missing"), (["/dev/null"], "no events in"),
    (["/dev/zero"], "more than 1 MiB"), (["e.json", "-o", "./e"], "would be overwritten"),
    (["e.json", "-o", "no/folder"], "cannot write no/folder.json")])
def test_mistakes_are_named(run, ddlaunch, tmp_path, words, reason):
    (tmp_path / "e.json").write_text(start("a", 0, 0))
    assert reason in run([ddlaunch, "timeline", *words]).expect(2).err


def test_a_program_called_timeline_is_launched(run, ddlaunch, tmp_path):
    (tmp_path / "timeline").write_text("#!/bin/sh\necho rank $RANK got $1\n")
    (tmp_path / "timeline").chmod(0o755)
    assert run([ddlaunch, "timeline", "x"]).expect(0).out == "rank 0 got x\n"
