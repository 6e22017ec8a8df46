"""With --snapshots, each Python below a worker starts here: it installs the hook, then runs the user's sitecustomize.

A restart after an edit starts here too, with or without --snapshots, so that it runs the launched text.

This folder is in PYTHONPATH, so it holds no other module. The syntax is that of any Python.
"""
import os
import sys

FOLDER = os.path.dirname(__file__)
LAUNCHED_TEXT = os.environ.get("DDLAUNCH_LAUNCHED_TEXT")


def load(*names):  # type: (str) -> None
    """Loads these modules of the package, but not the package itself."""
    from importlib.util import module_from_spec, spec_from_file_location

    for name in names:
        spec = spec_from_file_location("ddlaunch." + name, os.path.join(os.path.dirname(FOLDER), name + ".py"))
        if spec and spec.loader and spec.name not in sys.modules:
            sys.modules[spec.name] = module_from_spec(spec)
            spec.loader.exec_module(sys.modules[spec.name])


sys.path[:] = [entry for entry in sys.path if entry != FOLDER]
# A wrapper may ask whether PYTHONPATH is set. The preloaded library brings the folder to its children.
if os.environ.get("PYTHONPATH") == FOLDER and "/ddlaunch-hook.so" in os.environ.get("LD_PRELOAD", ""):
    del os.environ["PYTHONPATH"]

# Under a name in the package, this file does not count as one of the program's.
sys.modules["ddlaunch._hook.sitecustomize"] = sys.modules.pop("sitecustomize")
try:
    if os.environ.get("DDLAUNCH_HOOK") == FOLDER and sys.hexversion >= 0x03080000:
        if LAUNCHED_TEXT:
            load("_notes", "_launched")
            sys.modules["ddlaunch._launched"].install()
        if LAUNCHED_TEXT != "only":
            # The package loads only when a trainer is called, but has to know which settings were read until then.
            load("_notes", "_listed_folders", "_program_files", "_program_variables", "_after_import", "_seed",
                 "_trainer_hook")
            sys.modules["ddlaunch._trainer_hook"].install()
finally:
    __import__("sitecustomize")  # if the user has none, Python ignores the ImportError
