"""The modules of the Python package import each other without circles, and its PyTorch layers only look down.

Imports inside functions and under TYPE_CHECKING count too."""

import ast
import graphlib
import importlib.util
from collections.abc import Iterator
from pathlib import Path

import tree

PACKAGE = Path("src/python/ddlaunch")
# The folders in ddlaunch/pytorch.
LEVELS = {"data": 0, "state": 1, "stored_formats": 2, "attributes": 3, "training": 4, "trainers": 5}
STORED_FORMATS = "ddlaunch.pytorch.stored_formats"


def module_of(name: Path) -> str:
    return ".".join(name.relative_to(PACKAGE.parent).with_suffix("").parts).removesuffix(".__init__")


def imports_of(text: str, package: str, modules: dict[str, Path]) -> Iterator[str]:
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            source = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            for alias in node.names:
                submodule = f"{source}.{alias.name}"
                yield submodule if submodule in modules else source


def is_against_the_layers(importer: str, imported: str) -> bool:
    own, other = (one.removeprefix("ddlaunch.pytorch.").partition(".")[0] for one in (importer, imported))
    return own != other and own in LEVELS and other in LEVELS and LEVELS[other] >= LEVELS[own]


def bypasses_the_entry(importer: str, imported: str) -> bool:
    return imported.startswith(f"{STORED_FORMATS}.") and not importer.startswith(STORED_FORMATS)


def main() -> None:
    top = tree.root()
    names = [name for name in tree.files(top) if name.suffix == ".py"]
    modules = {module_of(name): name for name in names if name.is_relative_to(PACKAGE)}
    graph, findings = {}, []
    for module, name in modules.items():
        graph[module] = sorted(set(imports_of(tree.read(top, name), module_of(name.parent), modules)))
        for imported in graph[module]:
            if is_against_the_layers(module, imported):
                findings.append(f"{name}:1: {imported} is not in a lower layer; see src/python/README.md")
            elif bypasses_the_entry(module, imported):
                findings.append(f"{name}:1: {imported} is no entry to stored_formats/; see src/python/README.md")
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        circle = error.args[1][::-1]
        findings.append(f"{modules[circle[0]]}:1: a circle of imports: {' -> '.join(circle)}")
    tree.finish(findings)


if __name__ == "__main__":
    main()
