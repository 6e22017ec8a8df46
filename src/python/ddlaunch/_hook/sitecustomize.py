"""With --snapshots, each Python below a worker starts here: it installs the hook, then runs the user's sitecustomize.

This folder is in PYTHONPATH, so it holds no other module. The syntax is that of any Python.
"""
import os
import sys

FOLDER = os.path.dirname(__file__)

sys.path[:] = [entry for entry in sys.path if entry != FOLDER]
# A wrapper may ask whether PYTHONPATH is set. The preloaded library brings the folder to its children.
if os.environ.get("PYTHONPATH") == FOLDER and "/ddlaunch-hook.so" in os.environ.get("LD_PRELOAD", ""):
    del os.environ["PYTHONPATH"]

# Under a name in the package, this file does not count as one of the program's.
sys.modules["ddlaunch._hook.sitecustomize"] = sys.modules.pop("sitecustomize")
try:
    if os.environ.get("DDLAUNCH_HOOK") == FOLDER and sys.hexversion >= 0x03080000:
        from importlib.util import module_from_spec, spec_from_file_location

        # The package loads only when a trainer is called, but has to know which settings were read until then.
        for name in ("_program_files", "_program_variables", "_after_import", "_notes", "_seed", "_trainer_hook"):
            spec = spec_from_file_location("ddlaunch." + name, os.path.join(os.path.dirname(FOLDER), name + ".py"))
            if spec and spec.loader and spec.name not in sys.modules:
                sys.modules[spec.name] = module_from_spec(spec)
                spec.loader.exec_module(sys.modules[spec.name])
        sys.modules["ddlaunch._trainer_hook"].install()
finally:
    __import__("sitecustomize")  # if the user has none, Python ignores the ImportError
