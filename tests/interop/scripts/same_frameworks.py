"""Imports the packages named as arguments, behind what programs commonly set up first."""
import same_result  # isort: split

import importlib
import logging
import multiprocessing
import os
import sys
import warnings

multiprocessing.set_start_method("spawn")
sys.excepthook = own_hook = lambda *error: sys.__excepthook__(*error)
logging.basicConfig(level=logging.INFO)
warnings.filterwarnings("ignore", category=FutureWarning)
os.environ.update(OMP_NUM_THREADS="2", HF_HOME="hub", TRANSFORMERS_VERBOSITY="info")
packages = {name: importlib.import_module(name) for name in sys.argv[1:]}
same_result.imports_are_done()

torch = packages["torch"]
torch.manual_seed(1)
loggers = {name: [one.level, len(one.handlers), one.propagate] for name, one in logging.root.manager.loggerDict.items()
           if isinstance(one, logging.Logger) and name in packages}
same_result.report(torch.nn.Linear(2, 1), torch.get_num_threads(), multiprocessing.get_start_method(),
                   sys.excepthook is own_hook, loggers, repr(warnings.filters), sys.path,
                   str(packages["datasets"].config.HF_DATASETS_CACHE),
                   sorted(name for name in os.environ if not name.startswith(("DDLAUNCH_", "PYTHONHASHSEED"))))
