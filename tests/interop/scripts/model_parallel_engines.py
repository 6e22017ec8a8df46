"""Small pipelines and mixtures of experts of DeepSpeed on the CPU. A set-up's name has its options between dashes."""
import os
import random
import sys

import numpy
import step_log
import torch
from torch import nn
from torch.utils.data import DataLoader, DistributedSampler

os.environ["DS_ACCELERATOR"] = "cpu"
import deepspeed  # noqa: E402
from deepspeed.moe.layer import MoE  # noqa: E402
from deepspeed.moe.utils import configure_moe_param_groups  # noqa: E402
from deepspeed.pipe import PipelineModule, TiedLayerSpec  # noqa: E402

sys.modules["deepspeed.comm.torch"].build_shm_op = lambda: None  # it would compile an optional allreduce
deepspeed.get_accelerator().is_fp16_supported = lambda: True  # PyTorch emulates it on any processor
deepspeed.init_distributed("gloo")

TOKENS, BATCH_SIZE, MICRO_BATCHES = 31, 4, 2
WIDTH = 384  # square layers of this width are copied while the next step computes
BATCHES_PER_EPOCH = 5  # so epochs end in the middle of a step


class Texts(torch.utils.data.Dataset):
    def __init__(self, replicas):
        self._tokens = torch.randint(TOKENS, (BATCHES_PER_EPOCH * BATCH_SIZE * replicas, 5),
                                     generator=torch.Generator().manual_seed(0))

    def __len__(self):
        return len(self._tokens)

    def __getitem__(self, index):
        return self._tokens[index, :-1], self._tokens[index, 1:]


def make_loader(replicas, replica):
    texts = Texts(replicas)
    return DataLoader(texts, BATCH_SIZE, sampler=DistributedSampler(texts, replicas, replica))


def loss_of(logits, labels):
    return nn.functional.cross_entropy(logits.flatten(0, 1).float(), labels.flatten())


def seed_each_rank():
    for seed in (torch.manual_seed, random.seed, numpy.random.seed):
        seed(1 + step_log.RANK)


def make_config(options):
    stage = next(int(one[-1]) for one in options if one.startswith("zero"))
    zero = {"stage": stage, "reduce_bucket_size": 400_000, "allgather_bucket_size": 400_000}
    if "offload" in options:
        zero["offload_optimizer"] = {"device": "cpu"}
    config = {"train_micro_batch_size_per_gpu": BATCH_SIZE, "gradient_accumulation_steps": MICRO_BATCHES,
              "gradient_clipping": 1.0, "zero_optimization": zero, "zero_force_ds_cpu_optimizer": False,
              "bf16": {"enabled": "bf16" in options},
              "fp16": {"enabled": "fp16" in options, "initial_scale_power": 4, "loss_scale_window": 3},
              "scheduler": {"type": "WarmupLR", "params": {"warmup_min_lr": 1e-4, "warmup_num_steps": 20}}}
    if "fp32_gradients" in options:
        config["data_types"] = {"grad_accum_dtype": "fp32"}
    return config


def new_block():
    return nn.Sequential(nn.Linear(WIDTH, WIDTH), nn.Tanh(), nn.Dropout(0.2))


def new_experts(options):
    """Each gate draws random numbers: for its noise, for the tokens that it drops, or for the second expert."""
    return MoE(WIDTH, new_block(), num_experts=4, ep_size=4 if "spread" in options else 2,
               k=2 if "top2" in options else 1, min_capacity=2, use_residual="residual" in options,
               noisy_gate_policy="Jitter" if "jitter" in options else "RSample")


class Mixture(nn.Module):
    def __init__(self, options):
        super().__init__()
        seed_each_rank()
        self.embedding, self.experts = nn.Embedding(TOKENS, WIDTH), new_experts(options)
        self.head = nn.Linear(WIDTH, TOKENS)

    def forward(self, tokens, labels):
        hidden = self.embedding(tokens)
        mixed, balance_loss, _ = self.experts(hidden)
        return loss_of(self.head(hidden + mixed), labels) + 0.01 * balance_loss

    def make_optimizer(self):
        return torch.optim.AdamW(configure_moe_param_groups(list(self.parameters())))


def make_mixture(options, mpu=None):
    model = Mixture(options)
    return deepspeed.initialize(model=model, optimizer=model.make_optimizer(), config=make_config(options), mpu=mpu)[0]


def make_pipeline(options, more_layers=(), topology=None, training_data=None):
    """The first and the last stage share the embedding."""
    seed_each_rank()
    layers = [TiedLayerSpec("embedding", nn.Embedding, TOKENS, WIDTH), *(new_block() for _ in range(6)), *more_layers,
              TiedLayerSpec("embedding", nn.Embedding, TOKENS, WIDTH,
                            forward_fn=lambda embedding, hidden: hidden @ embedding.weight.T / WIDTH)]
    model = PipelineModule(layers, num_stages=None if topology else 4 if "deep" in options else 2, topology=topology,
                           loss_fn=loss_of, partition_method="uniform", seed_layers="seeded" in options)
    return deepspeed.initialize(model=model, optimizer=torch.optim.AdamW(model.parameters()),
                                config=make_config(options), training_data=training_data)[0]
