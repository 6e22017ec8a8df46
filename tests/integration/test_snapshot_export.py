"""`ddlaunch snapshots export`: what the file holds, which snapshot it is of, and what is refused."""
import json
import struct

import pytest
from harness.snapshots import damage

pytestmark = pytest.mark.release_only  # the shared library is built without sanitizers

# Element (row, column) of the 4 x 6 matrix is 10 * row + column. Its shards overlap, and lie column by column.
MIXED = """
import struct
from piece_probe import OWN, REPLICATED, SHARD, PieceProbe, piece
class Mixed(PieceProbe):
    def pieces(self, owner, step):
        first = 2 * self.rank
        values = [10 * row + column for column in range(first, first + 4) for row in range(4)]
        return [(piece("model.w", SHARD, [4, 6], [4, 4], [0, first], [1, 0], "I32", 4), struct.pack("16i", *values)),
                (piece("model.mean", OWN, []), bytes([owner])),
                (piece('a "b"\\\\', REPLICATED, [1], type_name="triple", element_bytes=3), b"xyz"),
                (piece("empty", REPLICATED, [0, 2]), b""),
                (piece(".hidden", OWN, [1]), b"-")]
probe = Mixed()
probe.resume()
assert probe.take_all(7)
"""


def save(probes, step, arguments=""):
    script = f"from piece_probe import *\nprobe = PieceProbe({arguments})\nprobe.resume()\nprobe.take_all({step})"
    probes.launch(script).expect(0, 60)


def read_file(path):
    """Returns the metadata, and {name: (type, shape, bytes)} in the order of the bytes."""
    content = path.read_bytes()
    start = 8 + int.from_bytes(content[:8], "little")
    header = json.loads(content[8:start])
    metadata, tensors, position = header.pop("__metadata__"), {}, 0
    for name, entry in header.items():
        first, end = entry["data_offsets"]
        assert first == position
        tensors[name], position = (entry["dtype"], entry["shape"], content[start + first:start + end]), end
    assert start % 8 == 0 and start + position == len(content)
    return metadata, tensors


@pytest.fixture
def output(tmp_path):
    return tmp_path / "state.safetensors"


@pytest.fixture
def export(probes, ddlaunch, run, output):
    return lambda *which, to=output: run([ddlaunch, "snapshots", "export", probes.directory, *which, to])


def test_pieces_become_whole_tensors(probes, export, output):
    probes.launch(MIXED).expect(0, 60)
    export().expect(0)
    metadata, tensors = read_file(output)
    assert metadata == {"format": "pt", "step": "7", "world_size": "2", 'type:a "b"\\': "triple"}
    matrix = struct.pack("24i", *[10 * row + column for row in range(4) for column in range(6)])
    assert list(tensors.items()) == [("model.w", ("I32", [4, 6], matrix)), ('a "b"\\', ("U8", [1, 3], b"xyz")),
                                     ("empty", ("U8", [0, 2], b"")), ("model.mean", ("U8", [], b"\0")),
                                     ("rank1.model.mean", ("U8", [], b"\1"))]


def test_tensors_that_are_not_whole_are_named(probes, export, output):
    probes.launch(MIXED.replace(".hidden", ".omitted.model.base")).expect(0, 60)
    _, unjoined, omitted = export().expect(0).out.splitlines()
    assert unjoined.endswith(": model.mean") and omitted.endswith(": model.base")
    assert "omitted:model.base" in read_file(output)[0]


def test_shards_with_a_gap_are_refused(probes, export):
    probes.launch(MIXED, ranks=1).expect(0, 60)
    assert "model.w" in export().expect(1).err


def test_a_large_tensor_needs_little_memory(probes, ddlaunch, run, output):
    save(probes, 1, "rows=640")
    run(["prlimit", f"--data={16 << 20}", ddlaunch, "snapshots", "export", probes.directory, output]).expect(0, 60)
    matrix = read_file(output)[1]["matrix"][2]
    assert all(matrix.startswith(b"<row %d " % row, row * 100_003) for row in range(640))


def test_the_choice_of_the_snapshot(probes, export, output):
    def exported_step(*which):
        export(*which).expect(0)
        return read_file(output)[0]["step"]

    save(probes, 1)
    save(probes, 2)
    assert (exported_step(), exported_step("1")) == ("2", "1")
    next(probes.directory.glob("*-step2-*.rank1")).unlink()
    assert "2 of 3 parts" in export().expect(0).err
    assert exported_step() == "1"
    assert "2 of 3 parts" in export("2").expect(1).err
    part, record = next(probes.directory.glob("*-step1-*.rank0")), next(probes.directory.glob("*.record"))
    save(probes, 5, "identity='other'")
    assert "several" in export().expect(2).err
    assert (exported_step("5"), exported_step(record.stem), exported_step(part)) == ("5", "1", "1")


def test_a_rejected_snapshot_is_exported_with_a_remark(probes, export):
    save(probes, 1)
    assert "is rejected" not in export().expect(0).out
    next(probes.directory.glob("*-step1-*.rank0")).with_suffix(".failed2").touch()
    assert "is rejected" in export().expect(0).out


def test_a_failure_leaves_the_earlier_file(probes, export, output):
    save(probes, 1)
    assert "No such file" in export(to=output / "below").expect(1).err
    assert "regular" in export(to=probes.directory).expect(1).err
    assert "FILE" in export(to="1").expect(2).err
    output.write_text("earlier")
    assert damage(probes.directory.glob("*.rank1"), "row 6", 1) == 1
    assert ".rank1" in export().expect(1).err
    assert [path.read_text() for path in output.parent.glob("state.*")] == ["earlier"]


def test_bytes_without_names_are_refused(probes, export):
    probes.save()
    assert "Training" in export().expect(1).err
