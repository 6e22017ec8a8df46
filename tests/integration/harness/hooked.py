"""Stand-ins for the trainers, and a program that shows whether --snapshots has wrapped them."""
from pathlib import Path

TRAINERS = {"transformers.trainer": "train", "lightning.pytorch.trainer.trainer": "fit",
            "pytorch_lightning.trainer.trainer": "fit"}
TRAINER = '''
PRELOADED = "ddl-preload" in open("/proc/self/comm").read()
class Trainer:
    def {method}(self, work=None, *, steps: int = 1) -> str:
        """Trains."""
        return work() if work else "plain"
    {method}.mark = 7
'''
# The adapters need PyTorch, so this takes their place.
RECORDS_CALLS = """
import importlib.util, os, sys
if importlib.util.find_spec("ddlaunch"):
    from ddlaunch.pytorch.trainers import entry
    entry.run = lambda framework, plain, trainer, args, kwargs: f"{framework}({plain(trainer, *args, **kwargs)})"
"""
PROGRAM = ("from transformers.trainer import Trainer" + RECORDS_CALLS +
           "os.write(1, f'{Trainer().train()}\\n'.encode())\n")
HOOKED = "transformers(plain)\n"


def write_trainers(folder):
    for module, method in TRAINERS.items():
        file = Path(module.replace(".", "/") + ".py")
        (folder / file.parent).mkdir(parents=True)
        (folder / file).write_text(TRAINER.format(method=method))
        for package in file.parents[:-1]:
            (folder / package / "__init__.py").touch()


def write_program(folder):
    """train.py prints HOOKED on each rank that has the hook."""
    write_trainers(folder)
    (folder / "train.py").write_text(PROGRAM)
