"""Each private name of a framework that the Python package uses is checked before a training, or may be missing.

A name counts as private if it begins with one underscore, and as a framework's if the package does not define it. It is
checked if it is in needed_names.py, or among the arguments of a call of require()."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import tree

PACKAGE = Path("src/python/ddlaunch")
TABLES = PACKAGE / "pytorch/needed_names.py"
PRIVATE = re.compile(r"(?<!\w)_[A-Za-z]\w*")
UNCHECKED = {
    "Python's own": "_codecs _compile _current_frames _fields _getframe _operator _io _local _Unpickler",
    "parts of texts and paths": "_extra_state _mask _per_second _snapshots _tensors _optim_states",
    "only compared with the names in stored pickles":
        "_reconstruct _make _mt19937 _pcg64 _philox _sfc64 _get_layout _Sync _nn _annealing_cos _annealing_linear "
        "_exp_range_scale_fn _triangular_scale_fn _triangular2_scale_fn _rebuild_from_type_v2 _load_from_bytes "
        "_frombuffer _core",
    "only used with earlier releases": "_LRScheduler _shutdown_backend",
    "only compared with the program's names": "_dataloader _inner_training_loop _push_from_checkpoint",
    "only for a warning, or to tell trainings apart":
        "_BaseDataLoaderIter _sampler_iter _get_sequence_nr "
        "_config _scale _schedulers _indices _name_or_path _rand _bit_generator _seed_seq _add_backup_optimizer_state",
    "used where a failure is caught": "_internal_call _C _cuda_hasPrimaryContext _StridedShard",
    "without it, nothing is left to do": "_distributed_excepthook _iter_arrow _last_loaded_step _lazy_seed_tracker "
                                         "_ddp_params_and_buffers_to_ignore",
}


def defined_in(module: ast.AST) -> Iterator[str]:
    for node in ast.walk(module):
        if isinstance(node, (ast.FunctionDef, ast.ClassDef)):
            yield node.name
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            yield node.id
        elif is_of_self(node) and isinstance(node.ctx, ast.Store):
            yield node.attr
        elif isinstance(node, ast.Call) and ast.unparse(node.func) == "vars(self).update":
            yield from (keyword.arg for keyword in node.keywords)


def is_of_self(node: ast.AST) -> bool:
    return isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id in ("self", "cls")


def used_by(node: ast.AST) -> str:
    """The names in one node, as a text."""
    if isinstance(node, ast.Attribute) and not is_of_self(node):
        return node.attr
    if isinstance(node, ast.keyword):
        return node.arg or ""
    if isinstance(node, ast.Constant) and isinstance(node.value, str) and re.fullmatch(r"[\w.]+", node.value):
        return node.value
    if isinstance(node, ast.Import) or (isinstance(node, ast.ImportFrom) and not node.level):
        return ast.unparse(node)
    return ""


def required_in(module: ast.Module) -> Iterator[str]:
    """An argument may also be a constant of the module."""
    constants = {ast.unparse(node.targets[0]): node.value for node in module.body if isinstance(node, ast.Assign)}
    for node in ast.walk(module):
        if isinstance(node, ast.Call) and ast.unparse(node.func).rpartition(".")[2] == "require":
            for argument in node.args[1:]:
                yield from PRIVATE.findall(ast.unparse(constants.get(ast.unparse(argument).lstrip("*"), argument)))


def main() -> None:
    top = tree.root()
    names = [name for name in tree.files(top) if name.suffix == ".py" and name.is_relative_to(PACKAGE)]
    modules = {name: ast.parse(tree.read(top, name)) for name in names}
    known = {*" ".join(UNCHECKED.values()).split(), *(name.stem for name in names)}
    for name, module in modules.items():
        known.update(defined_in(module), required_in(module))
        if name == TABLES:
            known.update(PRIVATE.findall(tree.read(top, name)))
    findings = []
    for name, module in modules.items():
        if name.is_relative_to(PACKAGE / "pytorch") or name.stem in ("_torch", "_torch_results"):
            findings += [f"{name}:{node.lineno}: nothing checks {private}; add it to {TABLES.name}, or require() it"
                         for node in ast.walk(module) for private in PRIVATE.findall(used_by(node))
                         if private not in known]
    tree.finish(findings)


if __name__ == "__main__":
    main()
