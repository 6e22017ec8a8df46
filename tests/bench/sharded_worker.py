"""The worker of sharded.py: `TURNS fsdp2|zero2|zero3|lightning`. Rank 0 writes the samples to the file `samples`."""
import ctypes
import json
import sys
import time
from pathlib import Path

import cpu_sharding
import ddlaunch
import torch
import transformers
from ddlaunch.pytorch.state.overlap import Overlap
from state_worker import COLD_TURNS, settle, timed
from torch.distributed.fsdp import fully_shard

TURNS, SETUP, RANKS = int(sys.argv[1]), sys.argv[2], 2
STEPS = COLD_TURNS + 2 * TURNS
COMPUTING_SECONDS = 0.25
DATA = [{"input_ids": one, "labels": one} for one in torch.zeros(100, 2, dtype=torch.int64)]
CONFIG = transformers.LlamaConfig(vocab_size=32, hidden_size=320, intermediate_size=1024, num_hidden_layers=32,
                                  num_attention_heads=4, use_cache=False)


class Meter:
    """Makes a snapshot due before each step, and has the last TURNS of them copied at once."""

    def __init__(self, share):
        self._source, self._target = b"x" * share, ctypes.create_string_buffer(share)
        self.samples, self._stall, self._ended = [], 0, time.perf_counter()
        due, taking, wait = ddlaunch.Snapshots.due, Overlap.taking, Overlap.settle

        def always_due(snapshots, step):
            self._snapshots = snapshots
            return due(snapshots, step) or True

        def taking_in_turn(overlap, step, at_once):
            return taking(overlap, step, at_once or len(self.samples) >= STEPS - TURNS)

        def timed_wait(overlap):
            self._stall += timed(wait, overlap)

        ddlaunch.Snapshots.due, Overlap.taking, Overlap.settle = always_due, taking_in_turn, timed_wait

    def begin_step(self):
        self._stall = time.perf_counter() - self._ended
        time.sleep(COMPUTING_SECONDS)

    def end_step(self):
        settle(self._snapshots)
        stall = ddlaunch.all_reduce(self._stall, "max")
        self.samples.append((stall, timed(ctypes.memmove, self._target, self._source, len(self._source))))
        ddlaunch.barrier()
        self._ended = time.perf_counter()


def with_trainer(model, meter):
    class Steps(transformers.TrainerCallback):
        def on_step_begin(self, *_, **__):
            meter.begin_step()

        def on_step_end(self, *_, **__):
            meter.end_step()

    if SETUP == "fsdp2":
        sharding = cpu_sharding.arguments(SETUP)
    else:
        sharding = cpu_sharding.arguments(SETUP, "bf16", reduce_bucket_size=5_000_000)
    arguments = transformers.TrainingArguments("out", max_steps=STEPS, per_device_train_batch_size=1, report_to=[],
                                               save_strategy="no", disable_tqdm=True, **sharding)
    transformers.Trainer(model, arguments, train_dataset=DATA, callbacks=[Steps]).train()


def with_lightning(model, meter):
    import lightning

    class Module(lightning.LightningModule):
        def configure_model(self):
            for part in (*model.model.layers, model):
                fully_shard(part, mesh=self.device_mesh["data_parallel"])
            self.model = model

        def configure_optimizers(self):
            return torch.optim.AdamW(self.parameters(), fused=True)

        def training_step(self, batch):
            meter.begin_step()
            return self.model(**batch).loss

        def on_train_batch_end(self, *_):
            meter.end_step()

    strategy = lightning.pytorch.strategies.ModelParallelStrategy(data_parallel_size=RANKS, tensor_parallel_size=1)
    trainer = lightning.Trainer(accelerator="cpu", devices=RANKS, strategy=strategy, max_steps=STEPS, logger=False,
                                enable_checkpointing=False, enable_progress_bar=False, enable_model_summary=False)
    trainer.fit(Module(), torch.utils.data.DataLoader(DATA))


def main():
    model = transformers.LlamaForCausalLM(CONFIG)
    meter = Meter(3 * sum(one.nbytes for one in model.parameters()) // RANKS)
    (with_lightning if SETUP == "lightning" else with_trainer)(model, meter)
    if torch.distributed.get_rank() == 0:
        ways = {"overlapped": meter.samples[COLD_TURNS:-TURNS], "at once": meter.samples[-TURNS:]}
        Path("samples").write_text(json.dumps(ways))
    torch.distributed.destroy_process_group()


if __name__ == "__main__":
    main()
