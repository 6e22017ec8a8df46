"""Which of a program's imports may run ahead of it. Reads source files and runs nothing."""
from __future__ import annotations

import ast
import os
import re
import sys
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec, resolve_name
from typing import NamedTuple

from . import Refusal, read

# They change nothing that a heavy package looks at, so the worker can import them afterwards.
PASSED_OVER = {"ddlaunch", "yaml", "tqdm", "typing_extensions", "packaging", "click", "omegaconf", "PIL", "einops"}
INERT_CALLS = {"logging.getLogger", "os.path.abspath", "os.path.dirname", "os.path.join"}
STANDARD = os.path.dirname(os.__file__)
# PyTorch imports its compiler with the first optimizer or DDP model. That takes almost as long as `import torch`.
COMPILER = "torch._dynamo"
# DeepSpeed's ZeRO also imports the compiler's backend, which takes as long again.
BACKEND = "torch._inductor.compile_fx"
NEEDED_BY = {COMPILER: rb"\boptim\b|DistributedDataParallel|torch\.compile|deepspeed\.initialize",
             BACKEND: rb"deepspeed\.initialize"}
# The compiler reads its variables when it is imported, and the program might set one before that.
UNRELATED = rb"""["'](?:MASTER_|RANK|LOCAL_RANK|WORLD_SIZE|NCCL_|TORCH_NCCL_|GLOO_|TOKENIZERS_|WANDB_)"""
MAY_CONFIGURE_COMPILER = (rb"putenv|dotenv|hydra|del os\.environ|environ(?:\.update|\.pop|\s*\|="
                          rb"|\.setdefault\((?!%b)|\[(?!%b)[^=]*\]\s*\+?=[^=])" % (UNRELATED, UNRELATED))
# What runs code that is not found from here, or sets variables under another name.
HIDES_CODE = rb"(?m)sys\.path|addsitedir|import_module|__import__|runpy|\bexec\(|= *(?:os\.)?environ\s*(?:[;#]|$)"
MOST_FILES = 50


class Import(NamedTuple):
    module: str
    names: tuple[str, ...] = ()  # after `from module import`

    @property
    def package(self) -> str:
        return self.module.partition(".")[0]


def find(module: str, path: list[str]) -> list[ModuleSpec]:
    """The packages that lead to the module, and the module, as far as they exist."""
    specs = []
    for part in module.split("."):
        spec = PathFinder.find_spec(part, path)
        if spec is None:
            break
        specs.append(spec)
        locations = spec.submodule_search_locations
        path = [] if locations is None else list(locations)
    return specs


def imports_of(statement: ast.AST, package: str) -> list[Import]:
    if isinstance(statement, ast.Import):
        return [Import(alias.name) for alias in statement.names]
    if isinstance(statement, ast.ImportFrom):
        module = resolve_name("." * statement.level + (statement.module or ""), package)
        return [Import(module, tuple(alias.name for alias in statement.names))]
    return []


def dotted_name(node: ast.AST) -> str:
    if isinstance(node, ast.Attribute):
        return f"{dotted_name(node.value)}.{node.attr}"
    return node.id if isinstance(node, ast.Name) else ""


def is_inert(node: ast.AST) -> bool:
    """It does no more than bind names in its own module."""
    if isinstance(node, ast.If) and dotted_name(node.test) in ("TYPE_CHECKING", "typing.TYPE_CHECKING"):
        return all(map(is_inert, node.orelse))
    if isinstance(node, ast.Call) and dotted_name(node.func) in INERT_CALLS:
        return all(map(is_inert, ast.iter_child_nodes(node)))
    if isinstance(node, ast.FunctionDef):
        return not node.decorator_list and is_inert(node.args) and is_inert(node.returns or ast.Pass())
    if isinstance(node, ast.stmt) and not isinstance(node, (ast.Expr, ast.Assign, ast.AnnAssign, ast.Pass)):
        return False
    stores_elsewhere = isinstance(node, (ast.Attribute, ast.Subscript)) and isinstance(node.ctx, ast.Store)
    return not stores_elsewhere and not isinstance(node, ast.Call) and all(map(is_inert, ast.iter_child_nodes(node)))


class Beginning:
    """Follows a program, and the modules that it imports, up to the first statement that may have an effect."""

    def __init__(self, heavy: list[str], path: list[str]) -> None:
        self.heavy = heavy
        self.path = path  # the program's folder comes first
        self.found: list[Import] = []
        self.visited: set[str] = set()
        self.why_no_more = ""  # where a heavy package of the program is left to the workers

    def is_heavy(self, one: Import) -> bool:
        return one.package in self.heavy and not find(one.package, self.path[:1])

    def is_standard(self, one: Import) -> bool:
        return one.package in sys.builtin_module_names or any(
            (spec.origin or "").startswith(STANDARD + "/") and "-packages/" not in (spec.origin or "")
            for spec in find(one.package, self.path))

    def files_of(self, one: Import) -> list[tuple[str, str]]:
        """What the import runs, each file with the package of its relative imports."""
        files = {}
        for module in [one.module, *(f"{one.module}.{name}" for name in one.names)]:
            for depth, spec in enumerate(find(module, self.path)):
                if spec.origin:
                    files[spec.origin] = ".".join(module.split(".")[:depth + bool(spec.submodule_search_locations)])
        return list(files.items())

    def follow_import(self, one: Import) -> None:
        if one.package == "deepspeed" and self.is_heavy(one):
            self.follow_import(Import("torch"))  # as DeepSpeed does, before it probes the GPUs and may be refused
        if self.is_heavy(one) or self.is_standard(one):
            self.found.append(one)
        elif one.package not in PASSED_OVER or find(one.package, self.path[:1]):
            files = self.files_of(one)
            if not files:
                raise Refusal(f"the source of {one.module} was not found")
            for file, package in files:
                self.follow_file(file, package)

    def follow_file(self, file: str, package: str) -> None:
        if file in self.visited:
            return
        self.visited.add(file)
        if file.endswith((".so", ".pyc")):
            raise Refusal(f"{file} runs before the heavy imports")
        for statement in ast.parse(read(file), file).body:
            imports = imports_of(statement, package)
            if not imports and not is_inert(statement):
                raise Refusal(f"{file}:{statement.lineno} runs before the heavy imports")
            for one in imports:
                self.follow_import(one)

    def compiler_modules(self, files: list[tuple[str, str]]) -> list[str]:
        """Those that may be loaded, by these files and all that they import, other than installed packages."""
        files = list(files)
        sources = b""
        for file, package in files:
            source = read(file)
            if len(files) > MOST_FILES or re.search(MAY_CONFIGURE_COMPILER, source) or re.search(HIDES_CODE, source):
                return []
            sources += source + b"\n"
            try:
                imports = [one for node in ast.walk(ast.parse(source)) for one in imports_of(node, package)]
            except (SyntaxError, ValueError, ImportError):
                return []
            for one in imports:
                if not (self.is_heavy(one) or self.is_standard(one) or one.package in PASSED_OVER):
                    if not find(one.package, self.path) and (one.package in sys.modules or find_spec(one.package)):
                        return []  # an editable install
                    files += [new for new in self.files_of(one) if new not in files and "-packages/" not in new[0]]
        may_configure_backend = b"_inductor" in sources
        return [module for module in ([COMPILER] if may_configure_backend else [COMPILER, BACKEND])
                if re.search(NEEDED_BY[module], sources) and len(find(module, self.path)) > module.count(".")]

    def imports(self, target: str, is_module: bool) -> list[Import]:
        """In their order, up to the last heavy one. Raises Refusal if there is none."""
        files = self.files_of(Import(target, ("__main__",))) if is_module else [(target, "")]
        if is_module and files and files[-1][1] and self.is_heavy(Import(target)):
            files = files[-1:]
            self.found.append(Import(files[0][1]))
        stopped_by = ""
        try:
            for file, package in files:
                self.follow_file(file, package)
        except Refusal as stop:
            stopped_by = str(stop)
        while self.found and not self.is_heavy(self.found[-1]):
            self.found.pop()
        if not self.found:
            raise Refusal(stopped_by or f"no import of a heavy package was found in {target}")
        words = {word.decode() for word in re.findall(rb"(?m)^\s*(?:import|from) +(\w+)", read(files[-1][0]))}
        if any(self.is_heavy(Import(word)) for word in words - {one.package for one in self.found}):
            self.why_no_more = stopped_by
        if any(one.package == "torch" for one in self.found):
            self.found += map(Import, self.compiler_modules(files))
        return list(dict.fromkeys(self.found))
