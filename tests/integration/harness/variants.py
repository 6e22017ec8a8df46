"""Changes a Python program mechanically, without changing its meaning.

Each function in CHANGES takes a Program and returns another. The new names and texts are such as might mislead a
launcher that judges a program by its words.
"""
import ast
import dataclasses
import itertools
import subprocess
import zlib

SCRIPT = "train.py"

# These names suggest a label, a place, a time, a checkpoint or a seed. They hold no word for a secret, and no flag that
# docs/reference/snapshots.md lists as left out, since such names are meant to count.
FLAG_NAMES = ("run_name", "model_name", "output_dir", "seed", "host", "load", "ckpt", "timestamp", "resume", "exp_id")
ATTRIBUTE_NAMES = ("output_dim", "time_steps", "start_time", "node_features", "optimizer_name", "last_epoch", "log_std",
                   "cache_path", "world_model_lr", "t0", "checkpoint")
OTHER_NAMES = ("now", "trange", "tqdm", "tic", "load_state_dict", "job_id", "fire", "addr", "port", "uuid", "version",
               "history", "gpu", "split", "rank", "getenv", "environ", "super_init", "date", "worker")
VARIABLE_NAMES = ("DATA_HOST", "SEED", "HEAD_NODE", "SERVER_PORT")
TEXTS = ("random.seed(0)", "import ddlaunch", "ddlaunch.Training(", "scheduler.last_epoch", "list(set(words))",
         'os.environ["X"]', 'os.getenv("PATH")', '"RANK"', '"LOCAL_RANK"', '"SLURM_PROCID"', "for step in range(100):",
         "range(training.step, 100)", "time.time()", "super().training_step(", "import lightning")
# These keywords of Training are its options. All others are names that the program has chosen.
TRAINING_OPTIONS = {"step", "identity", "stall_budget", "disk_interval", "frozen_weights", "place"}


@dataclasses.dataclass(frozen=True)
class Program:
    modules: dict[str, str]  # Maps each file's name to its text. SCRIPT is among them.
    variables: frozenset[str]  # The environment variables that are the program's own settings.
    new_names: dict[str, str] = dataclasses.field(default_factory=dict)  # Those of its flags and variables.
    is_compiled: bool = False

    def write(self, folder, python):
        """Writes the program's files into a new folder, and returns the name of the file that starts it."""
        folder.mkdir()
        for name, text in self.modules.items():
            (folder / name).write_text(text)
        if not self.is_compiled:
            return SCRIPT
        code = ("import py_compile, sys\n"
                "for name in sys.argv[1:]: py_compile.compile(name, name + 'c', doraise=True)")
        subprocess.run([python, "-S", "-c", code, *self.modules], cwd=folder, check=True)
        for name in self.modules:
            (folder / name).unlink()
        return SCRIPT + "c"

    def argument(self, original):
        """Returns this program's form of the original's argument `--flag=value`."""
        flag, _, value = original.partition("=")
        return f"{self.new_names.get(flag, flag)}={value}"


def with_other_names(program):
    """Renames the script's functions, classes, variables, attributes, flags and environment variables."""
    source = program.modules[SCRIPT]
    tree = ast.parse(source)
    strings = {node.value for node in _nodes(tree, ast.Constant) if isinstance(node.value, str)}
    flags = _pair({text[2:] for text in strings if text.startswith("--")}, FLAG_NAMES, source)
    keywords = _named_state(tree)
    stored = {node.attr for node in _nodes(tree, ast.Attribute) if isinstance(node.ctx, ast.Store)}
    attributes = {**_pair(stored | {one.arg for one in keywords}, ATTRIBUTE_NAMES, source), **flags}
    names = _pair(_own_names(tree), OTHER_NAMES + ATTRIBUTE_NAMES + FLAG_NAMES, source)
    assert not set(names.values()) & {node.id for node in _nodes(tree, ast.Name)}, "a new name is already in use"
    new_names = _pair(program.variables, VARIABLE_NAMES, source)
    new_names.update({f"--{old}": f"--{new}" for old, new in flags.items()})

    _rename(_nodes(tree, ast.Name), "id", names)
    _rename(_nodes(tree, ast.arg), "arg", names)
    _rename(_definitions(tree), "name", names)
    _rename(_nodes(tree, ast.Attribute), "attr", attributes)
    _rename(keywords, "arg", attributes)
    _rename(_nodes(tree, ast.Constant), "value", new_names)
    assert names and not _own_names(tree) & names.keys()
    assert program.variables <= strings
    return _with_modules(dataclasses.replace(program, new_names=new_names), {SCRIPT: ast.unparse(tree)})


def with_misleading_texts(program):
    """Adds a string to each function and loop of the script, a comment to each line, and a tuple of strings."""
    tree = ast.parse(program.modules[SCRIPT])
    calls = [f"{name}.load_state_dict(saved); {name}.step()" for name in sorted(_own_names(tree))]
    text = "; ".join([*TEXTS, *calls])
    for node in _nodes(tree, (ast.FunctionDef, ast.For, ast.While)):
        node.body.insert(0, ast.Expr(ast.Constant(text)))
    tree.body.insert(1, ast.parse(f"REMARKS = {(*TEXTS, *calls, 'RANK', 'PATH', 'X')!r}").body[0])
    tree.body[0] = ast.Expr(ast.Constant(text))
    commented = "".join(f"{line}  # {text}\n" for line in ast.unparse(tree).splitlines())
    assert ast.dump(ast.parse(commented)) == ast.dump(tree)
    return _with_modules(program, {SCRIPT: commented})


def behind_a_thin_script(program):
    """Moves the script's body into a module. Only a final `if __name__ == "__main__"` stays in the script."""
    tree = ast.parse(program.modules[SCRIPT])
    script = "import experiment\n"
    if ast.unparse(tree.body[-1]).startswith("if __name__ == '__main__':"):
        script = f"from experiment import *\n{ast.unparse(tree.body.pop())}\n"
    return _with_modules(program, {SCRIPT: script, "experiment.py": ast.unparse(tree)})


def as_bytecode(program):
    """Leaves only .pyc files."""
    return dataclasses.replace(program, is_compiled=True)


CHANGES = {"renamed": with_other_names, "commented": with_misleading_texts, "imported": behind_a_thin_script,
           "compiled": as_bytecode}


def _with_modules(program, modules):
    assert ast.dump(ast.parse(modules[SCRIPT])) != ast.dump(ast.parse(program.modules[SCRIPT])), "nothing has changed"
    return dataclasses.replace(program, modules={**program.modules, **modules})


def _nodes(tree, kinds):
    return [node for node in ast.walk(tree) if isinstance(node, kinds)]


def _methods(tree):
    return [node for one in _nodes(tree, ast.ClassDef) for node in one.body if isinstance(node, ast.FunctionDef)]


def _definitions(tree):
    """Returns the classes and functions. Methods are left out, because a framework calls them by their names."""
    methods = _methods(tree)
    return [node for node in _nodes(tree, (ast.ClassDef, ast.FunctionDef)) if node not in methods]


def _own_names(tree):
    """Returns the names that the script is free to choose. A framework may pass a method's parameters by keyword."""
    names = {node.id for node in _nodes(tree, ast.Name) if isinstance(node.ctx, ast.Store)}
    names.update(node.name for node in _definitions(tree))
    names.update(node.arg for node in _nodes(tree, ast.arg))
    called = [method for method in _methods(tree) if method.name != "__init__"]
    return names - {"self", *(node.arg for method in called for node in _nodes(method.args, ast.arg))}


def _named_state(tree):
    """Returns the keyword arguments with which the script names its state."""
    calls = [node for node in _nodes(tree, ast.Call) if ast.unparse(node.func) == "ddlaunch.Training"]
    return [keyword for call in calls for keyword in call.keywords if keyword.arg not in TRAINING_OPTIONS]


def _pair(old_names, new_names, source):
    """Gives each old name a new one. The source decides where in `new_names` to begin, so that programs get others."""
    assert len(old_names) <= len(new_names)
    first = zlib.crc32(source.encode()) % len(new_names)
    return dict(zip(sorted(old_names), itertools.islice(itertools.cycle(new_names), first, None), strict=False))


def _rename(nodes, field, new_names):
    for node in nodes:
        old = getattr(node, field)
        setattr(node, field, new_names.get(old, old))
