"""Fails once, and prints how much of each GPU a rank has used for the resume. Simulated kernels compute nothing."""
import os

import ddlaunch
import lightning
import torch

IS_RESTARTED = os.environ["TORCHELASTIC_RESTART_COUNT"] != "0"


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.automatic_optimization = False
        self.layer = torch.nn.Linear(64, 64, bias=False)

    def configure_optimizers(self):
        return torch.optim.AdamW(self.parameters(), fused=True)

    def on_save_checkpoint(self, checkpoint):
        checkpoint["average"] = torch.empty_like(self.layer.weight)

    def on_load_checkpoint(self, checkpoint):
        assert checkpoint["average"].device.index == self.local_rank
        assert checkpoint["state_dict"]["layer.weight"].device.type == "cpu"

    def training_step(self, batch, index):
        if IS_RESTARTED:
            used = [number for number in range(2) if torch.cuda.max_memory_allocated(number)]
            os.write(2, f"rank {self.global_rank} step {self.global_step} GPUs {used}\n".encode())
        if IS_RESTARTED or index == 2:
            ddlaunch.barrier()
            os._exit(0 if IS_RESTARTED else 1)
        self.layer.weight.grad = torch.empty_like(self.layer.weight)
        self.optimizers().step()
        self.trainer.save_checkpoint("own.ckpt")  # a snapshot follows each checkpoint


strategy = lightning.pytorch.strategies.DDPStrategy(init_sync=False, process_group_backend="gloo")
trainer = lightning.Trainer(accelerator="cuda", devices=2, strategy=strategy, max_steps=9, barebones=True)
ddlaunch.fit(trainer, Model(), torch.utils.data.DataLoader(range(20)))
