"""The preloader's decisions, without any process: what is chosen from a record, and the helpers of a replay."""
import importlib
import importlib.util
import sys

import pytest
from harness.fixtures import ROOT


@pytest.fixture(scope="module")
def package():
    """package(name): that module of the preloader."""
    spec = importlib.util.spec_from_file_location("preloader", ROOT / "src/python/preload/__init__.py")
    sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules[spec.name])
    return lambda name="": importlib.import_module(f"{spec.name}.{name}".strip("."))


def frame(rank, *modules, changes=None):
    """The modules without a dot in front are installed."""
    entries = []
    for name in modules:
        file = name[1:] if name.startswith(".") else f"/site-packages/{name}.py"
        entries.append([name, file, (changes or {}, [], [], ""), 1.0, 0])
    return "loaded", rank, entries, {}, []


def choose(package, *frames):
    record = package("record").Record(frames)
    return package("record").Choice(record, len(record.ranks), lambda file: file.startswith("/site-packages/"))


def names(choice):
    return [entry.name for entry, _ in choice.steps()]


def test_only_frameworks_are_chosen(package):
    choice = choose(package, frame(0, "timm", ".own", "numpy", "torch.x"))
    assert names(choice) == ["numpy", "torch.x"]
    assert choice.outcome(names(choice))[2].startswith("timm is not a known framework")


def test_an_excluded_module_takes_its_submodules(package):
    excluded = "excluded", ["numpy"], "b", "starts a thread"
    choice = choose(package, frame(0, "scipy", "numpy", "numpy.x", "torch"), excluded)
    assert names(choice) == ["scipy", "torch"]
    summary = "scipy, torch: each restart saves 50% of the import time"
    assert choice.outcome(["scipy", "torch"]) == (2.0, summary, "b starts a thread")


def test_what_differs_between_the_ranks_is_unsteady(package):
    facts = package("inputs")
    same = {b"SAME": b"1", facts.DIRECTORY: True, facts.TERMINALS[1]: True}
    choice = choose(package, frame(0, "torch", "numpy", changes={**same, b"CACHE": b"0", facts.TERMINALS[0]: True}),
                    frame(1, "torch", changes={**same, b"CACHE": b"1"}))
    ((entry, _),) = choice.steps()
    assert choice.unsteady(entry) == {b"CACHE", facts.DIRECTORY, facts.TERMINALS[0]}


def test_a_packed_record_has_only_the_variables_that_matter(package, tmp_path):
    record = package("record")
    frames = [frame(0, "torch", changes={b"READ": b"\xff\n", b"TOKEN": b"secret"}), ("excluded", ["x"], "x", "why")]
    (tmp_path / "record").write_text(record.Record(frames).packed(lambda name: name == b"READ"))
    found = record.Record.read(tmp_path)
    assert (found.ranks[0][0].changes, found.excluded) == ({b"READ": b"\xff\n"}, {"x": ("x", "why")})


def test_a_damaged_record_is_read_in_part_or_refused(package, tmp_path):
    record = package("record")
    whole = f"{frame(0, 'a')!a}\n{frame(0, 'b')!a}\n".encode()
    for length in range(len(whole) + 1):
        (tmp_path / "record").write_bytes(whole[:length])
        found = [entry.name for entry in record.Record.read(tmp_path).ranks.get(0, ())]
        assert found == ["a", "b"][:2 * length // len(whole)]
    for line in ("('unknown',)", "('loaded', 0)", "7", "print(1)", "('packed', b'AAAA')", "\xff"):
        (tmp_path / "record").write_text(line + "\n")
        with pytest.raises(package().Refusal):
            record.Record.read(tmp_path)


@pytest.mark.parametrize("before, after, target, result", [
    ("ab", "xaby", "pabq", "xpabqy"), ("ab", "b", "pab", "pb"), ("", "x", "p", "xp"), ("a", "ax", "xa", "xa"),
    ("a", "xa", "ax", "xa")])
def test_a_lists_change_is_repeated_around_the_programs_own(package, before, after, target, result):
    edited = list(target)
    package("effects").edit_list(edited, tuple(before), tuple(after))
    assert "".join(edited) == result


def test_only_variables_are_named_with_a_dollar(package):
    assert [package("inputs").text(key) for key in (b"A", "sys.argv")] == ["$A", "sys.argv"]


def test_a_packed_record_replaces_the_lines_before_it(package, tmp_path):
    record = package("record")
    old, new = (record.Record([frame(0, name)]).packed(bool) for name in "ab")
    (tmp_path / "record").write_text(f"{old}{new}{frame(0, 'c')!a}\n{old[:-1]}")
    assert [entry.name for entry in record.Record.read(tmp_path).ranks[0]] == ["b", "c"]


def test_a_record_continues_another_only_if_the_loaded_modules_stay_right(package):
    record = package("record")

    def continues(*frames):
        return record.Record(frames).continues(record.Record([frame(0, "a", "b")]), ["a", "b"])

    assert continues(frame(0, "a", "b", "c"), ("excluded", ["c"], "c", "why"))
    assert not continues(frame(0, "a", "b", "c"), ("excluded", ["b"], "b", "why"))
    assert not continues(frame(0, "b", "a"))
    assert not continues(frame(0, "a", "b", changes={b"MODE": b"other"}))
