"""mypy finds nothing in the Python of src/. Functions that are new since the last release have annotations."""

import json
import os
import sys
from pathlib import Path

import changes
import tree


def main() -> None:
    top = tree.root()
    changed = changes.changed_lines(top)
    names = [name for name in tree.files(top) if name.suffix == ".py" and name.parts[0] == "src"]
    done = tree.run_python_tool(top, "mypy", f"--cache-dir={os.devnull}", "--output=json", "--ignore-missing-imports",
                                "--disallow-untyped-defs", *names)
    if done.returncode not in (0, 1) or done.stderr:
        sys.exit(done.stdout + done.stderr)
    findings = []
    for found in map(json.loads, done.stdout.strip().splitlines()):
        excused = found["code"] == "no-untyped-def" and found["line"] not in changed.get(Path(found["file"]), ())
        if found["severity"] == "error" and not excused:
            findings.append(f"{found['file']}:{found['line']}: {found['message']}")
    tree.finish(findings)


if __name__ == "__main__":
    main()
