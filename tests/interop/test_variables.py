"""Every environment variable that the real launchers read or set has its line in --print-compatibility."""
import ast
import re
import subprocess
from pathlib import Path

import pytest

LAUNCHERS = {
    "torchrun": ["torch/distributed/run.py", "torch/distributed/launch.py", "torch/distributed/argparse_util.py",
                 "torch/distributed/launcher", "torch/distributed/elastic", "torch/numa"],
    "deepspeed": ["deepspeed/launcher"],
    "accelerate": ["accelerate/commands/launch.py", "accelerate/commands/config", "accelerate/utils/launch.py"],
}
ENVIRONMENT = re.compile(r"(environ|env|environment)$")
METHOD = re.compile(r"(getenv|add_export|(environ|env|environment)\.(get|pop|setdefault))$")


def constants(tree):
    """Names of texts, which the launchers use for some of the variables."""
    return {target.id: node.value.value for node in ast.walk(tree)
            if isinstance(node, ast.Assign) and isinstance(node.value, ast.Constant)
            for target in node.targets if isinstance(target, ast.Name)}


def variables(path):
    tree = ast.parse(path.read_text(encoding="utf-8"))
    known = constants(tree)
    for node in ast.walk(tree):
        used = []
        if isinstance(node, ast.Subscript) and ENVIRONMENT.search(ast.unparse(node.value)):
            used = [node.slice]
        elif isinstance(node, ast.Call) and METHOD.search(ast.unparse(node.func)):
            used = node.args[:1]
        elif isinstance(node, ast.Compare) and ENVIRONMENT.search(ast.unparse(node.comparators[0])):
            used = [node.left]
        elif isinstance(node, ast.Dict):
            used = node.keys
        for name in used:
            # What is behind a prefix counts by itself.
            name = name.right if isinstance(name, ast.BinOp) else name
            text = known.get(name.id, name.id) if isinstance(name, ast.Name) else getattr(name, "value", None)
            if isinstance(text, str) and re.fullmatch(r"[A-Z][A-Z0-9_]+", text) and not text.endswith("_LAUNCHER"):
                yield text


@pytest.mark.release_only
@pytest.mark.parametrize("tool", LAUNCHERS)
def test_has_its_line(tool, accelerate_python, ddlaunch):
    package = LAUNCHERS[tool][0].split("/", 1)[0]
    asked = [accelerate_python, "-c", f"import importlib.util as u; print(u.find_spec({package!r}).origin)"]
    packages = Path(subprocess.run(asked, capture_output=True, text=True, check=True).stdout.strip()).parents[1]
    files = [file for path in LAUNCHERS[tool] for file in [packages / path, *(packages / path).rglob("*.py")]
             if file.is_file()]
    used = {name for file in files for name in variables(file)}
    assert len(used) > 20, files
    listed = re.findall(r"[A-Z][A-Z0-9_]+\*?", subprocess.check_output([ddlaunch, "--print-compatibility"], text=True))
    groups = tuple(name[:-1] for name in listed if name.endswith("*"))
    missing = {name for name in used if not name.startswith(groups) and not any(one.endswith(name) for one in listed)}
    assert not missing, missing
