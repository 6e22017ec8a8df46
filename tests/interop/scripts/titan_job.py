"""A small Llama for `-m torchtitan.train --module titan_job --config tiny`. It needs rows.json and tokenizer/.

torchtitan saves a checkpoint in every fourth step. A snapshot is due only at SNAPSHOT_STEP. In each round, rank 1 dies
in the next of the steps that KILLED_STEPS lists, before that step is saved.
"""
import json
import os
import signal

import ddlaunch
import step_log
import titan_on_cpu  # noqa: F401
from torchtitan.components.checkpointer import CheckpointManager
from torchtitan.components.data.text_datasets import DATASETS
from torchtitan.components.optim import EMA
from torchtitan.config.parallelism import ParallelismConfig
from torchtitan.trainer import Trainer
from torchtitan_recipes.tests.models.llama3 import llama3_debugmodel

SNAPSHOT_STEP = 6
KILLED_STEPS = json.loads(os.environ["KILLED_STEPS"])
ROUND = int(os.environ["TORCHELASTIC_RESTART_COUNT"])


def noted_step(trainer, batches, train_step=Trainer.train_step):
    train_step(trainer, batches)
    engine = trainer.engine
    step, averages = engine.num_completed_steps, engine.optim.ema.state_dict()
    step_log.note(step, engine.ntokens_seen, *engine.model_parts[0].parameters(), *averages.values())
    if step_log.RANK == 1 and step in KILLED_STEPS[ROUND:ROUND + 1]:
        os.kill(os.getpid(), signal.SIGKILL)


def is_due(snapshots, step, due=ddlaunch.Snapshots.due):
    due(snapshots, step)
    return step == SNAPSHOT_STEP


def tiny():
    Trainer.train_step, ddlaunch.Snapshots.due = noted_step, is_due
    DATASETS["c4_test"].source.load_dataset_kwargs["data_files"] = "rows.json"
    config = llama3_debugmodel(8, parallelism=ParallelismConfig())
    del config.model.layers[1:]
    config.hf_assets_path = "tokenizer"
    config.activation_remat = config.dataloader.max_num_documents = None
    config.training.steps, config.training.disable_cuda_graphs = step_log.STEPS, True
    config.training.mixed_precision_param = "float32"
    config.debug.seed, config.debug.enable_structured_logging = 1, False
    config.optim.ema = EMA.Config(decays=[0.9])
    config.checkpointer = CheckpointManager.Config(interval=4)
    return config
