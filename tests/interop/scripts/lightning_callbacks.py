"""The callbacks that words in the arguments of snapshot_lightning.py add."""
import torch
from lightning_strategies import lightning
from trainer_cases import CASE

builtin = lightning.callbacks
hidden = {}  # only the callbacks' own hooks can save what is here


class Averaging(lightning.Callback):
    """Saves its average in place of the weights, and ends the training with it."""

    def setup(self, trainer, model, stage):
        hidden["average"] = {name: torch.zeros_like(one) for name, one in model.net.state_dict().items()}

    def on_train_batch_end(self, trainer, model, *_):
        for name, weight in model.net.state_dict().items():
            hidden["average"][name].lerp_(weight, 0.3)

    def on_save_checkpoint(self, trainer, model, checkpoint):
        weights = checkpoint["raw"] = checkpoint["state_dict"]
        checkpoint["sum"] = weights["net.layers.0.weight"].sum() + 0 * torch.rand(())
        checkpoint["state_dict"] = {**weights, **{f"net.{name}": one for name, one in hidden["average"].items()}}

    def on_load_checkpoint(self, trainer, model, checkpoint):
        assert checkpoint["raw"]["net.layers.0.weight"].sum() == checkpoint["sum"]
        hidden["average"] = {name: checkpoint["state_dict"][f"net.{name}"] for name in hidden["average"]}
        model.load_state_dict(checkpoint["raw"])

    def on_train_end(self, trainer, model):
        model.net.load_state_dict(hidden["average"])


class Anchoring(lightning.Callback):
    """Pulls the weights towards earlier ones. Under FSDP2 its state is sharded."""

    def setup(self, trainer, model, stage):
        hidden["anchors"] = {}

    def on_train_batch_end(self, trainer, model, *_):
        for name, weight in model.net.layers.state_dict().items():
            weight.lerp_(hidden["anchors"].setdefault(name, weight.clone()), 0.1)

    def state_dict(self):
        return dict(hidden["anchors"])

    def load_state_dict(self, state):
        hidden["anchors"] = state


class Reading(lightning.Callback):
    def on_save_checkpoint(self, trainer, model, checkpoint):
        if trainer.is_global_zero:
            assert checkpoint["state_dict"]["net.layers.0.weight"].shape == (8, 4)
        checkpoint["was_read"] = True

    def on_load_checkpoint(self, trainer, model, checkpoint):
        assert checkpoint["was_read"]


class Exporting(lightning.Callback):
    def on_save_checkpoint(self, trainer, model, checkpoint):
        if trainer.is_global_zero:
            with open("saves", "a") as saves:
                print("exported", trainer.global_step, file=saves)


class Unfreezing(builtin.BaseFinetuning):
    def freeze_before_training(self, model):
        self.freeze(model.net.layers[:3])

    def finetune_function(self, model, epoch, optimizer):
        if epoch:
            self.unfreeze_and_add_param_group(model.net.layers[4 - 2 * epoch], optimizer)


class Replacing(lightning.Callback):
    def on_train_epoch_start(self, trainer, model):
        if trainer.current_epoch == 1:
            trainer.strategy.setup_optimizers(trainer)


class Peeking(lightning.Callback):
    def on_train_batch_end(self, trainer, *_):
        next(iter(trainer.train_dataloader))


class Opening(lightning.Callback):
    """Opens each loader while Lightning is in the other one's stage."""

    def on_fit_start(self, trainer, model):
        trainer.fit_loop.epoch_loop.val_loop.setup_data()

    def on_sanity_check_start(self, trainer, model):
        trainer.fit_loop.setup_data()


def chosen():
    makers = {"early": lambda: builtin.EarlyStopping("loss", 1e9, 1), "averaging": Averaging, "anchoring": Anchoring,
              "reading": Reading, "unfreezing": Unfreezing, "replacing": Replacing, "peeking": Peeking,
              "swa": lambda: builtin.StochasticWeightAveraging(0.005, 2, 2), "exporting": Exporting,
              "ema": getattr(builtin, "WeightAveraging", Averaging), "opening": Opening,
              "pruning": lambda: builtin.ModelPruning("l1_unstructured", amount=0.1,
                                                      use_lottery_ticket_hypothesis=False)}
    return [make() for word, make in makers.items() if word in CASE]
