"""ruff, with the rules of pyproject.toml: on the lines that changed since the last release, and everywhere for what a
change in one line can break in another."""

import json
import sys
from pathlib import Path

import changes
import tree

EVERYWHERE = ("invalid-syntax", "F4", "F6", "F7", "F8")  # among them unused imports and undefined names


def main() -> None:
    top = tree.root()
    changed = changes.changed_lines(top)
    names = [name for name in tree.files(top) if name.suffix == ".py"]
    done = tree.run_python_tool(top, "ruff", "check", "--no-cache", "--exit-zero", "--output-format=json", *names)
    if done.returncode != 0:
        sys.exit(done.stderr)
    findings = []
    for found in json.loads(done.stdout):
        name, line = Path(found["filename"]).relative_to(top), found["location"]["row"]
        if line in changed.get(name, ()) or found["code"].startswith(EVERYWHERE):
            findings.append(f"{name}:{line}: {found['code']}: {found['message']}")
    tree.finish(findings)


if __name__ == "__main__":
    main()
