"""A convolutional network under Lightning, with a loss scaler and cudnn.benchmark, that knows nothing of ddlaunch."""
import sys

import lightning
import marks
import torch
from torch import nn

BATCH, SIDE = (4, 8) if marks.IS_ON_CPU else (64, 48)


class Images(torch.utils.data.Dataset):
    def __len__(self):
        return BATCH * 200

    def __getitem__(self, index):
        return torch.randn(3, 8, 8) + index % 10 / 5, index % 10


def convolution(inputs, outputs):
    return nn.Sequential(nn.Conv2d(inputs, outputs, 3, stride=2, padding=1, bias=False), nn.BatchNorm2d(outputs),
                         nn.ReLU())


class Classifier(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.net = nn.Sequential(convolution(3, 32), convolution(32, 64), convolution(64, 128), nn.AdaptiveAvgPool2d(1),
                                 nn.Flatten(), nn.Linear(128, 10)).to(memory_format=torch.channels_last)

    def on_train_start(self):
        marks.mark_loaded(self.global_step, self.net)

    def training_step(self, batch, _):
        images = nn.functional.interpolate(batch[0], SIDE).contiguous(memory_format=torch.channels_last)
        return nn.functional.cross_entropy(self.net(images), batch[1])

    def on_train_batch_end(self, *_):
        marks.mark_step(self.global_step)
        if "--kill" in sys.argv and marks.stage_a_kill():
            self.trainer.should_stop = True

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.02, momentum=0.9, weight_decay=1e-4)


lightning.seed_everything(1, workers=True)
loader = torch.utils.data.DataLoader(Images(), BATCH, shuffle=True, num_workers=2, pin_memory=not marks.IS_ON_CPU)
trainer = lightning.Trainer(accelerator="cpu" if marks.IS_ON_CPU else "cuda", devices=1, strategy="ddp", benchmark=True,
                            precision="32" if marks.IS_ON_CPU else "16-mixed", max_steps=10_000, default_root_dir="out",
                            logger=False, enable_progress_bar=False, enable_model_summary=False)
trainer.fit(Classifier(), loader)
