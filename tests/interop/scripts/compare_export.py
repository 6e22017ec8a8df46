"""compare_export.py FILE CHECKPOINT: an exported snapshot has the tensors of a checkpoint of Megatron, bit for bit."""
import cpu_as_gpu  # noqa: F401, I001  (the checkpoint's metadata makes Python import Megatron)

import json
import sys
from pathlib import Path

import torch
import torch.distributed.checkpoint as checkpoint

data = Path(sys.argv[1]).read_bytes()
start = 8 + int.from_bytes(data[:8], "little")
header = json.loads(data[8:start])
del header["__metadata__"]

listed = checkpoint.FileSystemReader(sys.argv[2]).read_metadata().state_dict_metadata
tensors = {name: torch.empty(one.size, dtype=one.properties.dtype) for name, one in listed.items()
           if isinstance(one, checkpoint.TensorStorageMetadata)}
checkpoint.load(tensors, checkpoint_id=sys.argv[2], no_dist=True)

assert header.keys() == tensors.keys(), header.keys() ^ tensors.keys()
assert any("exp_avg_sq" in name for name in header) and any("linear_fc1" in name for name in header)
for name, tensor in tensors.items():
    first, last = header[name]["data_offsets"]
    exported = torch.frombuffer(bytearray(data[start + first:start + last]), dtype=tensor.dtype)
    assert header[name]["shape"] == list(tensor.shape), name
    assert torch.equal(exported, tensor.flatten()), name
