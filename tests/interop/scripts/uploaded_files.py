"""Takes a snapshot in each of the given directories, and prints the files that an upload of `out` would send."""
import sys
from pathlib import Path

import ddlaunch
from huggingface_hub import hf_api

for directory in sys.argv[1:]:
    snapshots = ddlaunch.Snapshots(directory, identity=directory)
    snapshots.resume()
    snapshots.take(1, b"weights")
    snapshots.close()
Path("out/any name/later.txt").touch()

# upload_folder() adds this list to its caller's patterns, and then sends the files that are left.
names = sorted(str(one.relative_to("out")) for one in Path("out").rglob("*") if one.is_file())
print(*hf_api.filter_repo_objects(names, ignore_patterns=hf_api.DEFAULT_IGNORE_PATTERNS), sep="\n")
