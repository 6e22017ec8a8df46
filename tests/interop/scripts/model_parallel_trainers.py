"""DeepSpeed's experts under Trainer and Lightning, for model_parallel_rounds.py."""
import cpu_sharding
import ddlaunch
import lightning.pytorch as pl
import lightning_strategies
import step_log
import torch.distributed as dist
import transformers
from model_parallel_engines import BATCH_SIZE, MICRO_BATCHES, Mixture, Texts
from model_parallel_rounds import note, play
from torch.utils.data import DataLoader


class TrainerMixture(Mixture):
    def forward(self, tokens, labels):
        return {"loss": super().forward(tokens, labels)}


class Trainer(transformers.Trainer):
    def create_optimizer(self, *_):
        self.optimizer = self.model.make_optimizer()
        return self.optimizer


class Steps(transformers.TrainerCallback):
    trainer = None

    def on_step_end(self, args, state, control, **_):
        note(state.global_step, self.trainer.model_wrapped)


def with_trainer(name, has_snapshots):
    _, sharding, precision = options = name.split("-")
    arguments = transformers.TrainingArguments(
        name, max_steps=step_log.STEPS, per_device_train_batch_size=BATCH_SIZE, save_strategy="no", report_to=[],
        gradient_accumulation_steps=MICRO_BATCHES, disable_tqdm=True, **cpu_sharding.arguments(sharding, precision))
    texts = [{"tokens": tokens, "labels": labels} for tokens, labels in Texts(dist.get_world_size())]
    Steps.trainer = trainer = Trainer(TrainerMixture(options), arguments, train_dataset=texts, callbacks=[Steps])
    if has_snapshots:
        ddlaunch.train(trainer, identity=name)
    else:
        trainer.train()


class LightningMixture(pl.LightningModule):
    def __init__(self, options):
        super().__init__()
        self.mixture = Mixture(options)

    def configure_optimizers(self):
        return self.mixture.make_optimizer()

    def training_step(self, batch, _index):
        return self.mixture(*batch)

    def on_train_batch_end(self, *_):
        note(self.global_step, self.trainer.strategy.deepspeed_engine)


def with_lightning(name, has_snapshots):
    options, ranks = name.split("-"), dist.get_world_size()
    trainer = pl.Trainer(accelerator="cpu", devices=ranks, strategy=lightning_strategies.sharded(options[1], ranks),
                         max_steps=step_log.STEPS, default_root_dir=name, enable_checkpointing=False, logger=False,
                         enable_progress_bar=False, enable_model_summary=False)
    model, loader = LightningMixture(options), DataLoader(Texts(ranks), BATCH_SIZE, shuffle=True)
    if has_snapshots:
        ddlaunch.fit(trainer, model, loader, identity=name)
    else:
        trainer.fit(model, loader)


def train(name, has_snapshots):
    loops = {"trainer": with_trainer, "lightning": with_lightning}
    loops[name.partition("-")[0]](name, has_snapshots)


play(train)
