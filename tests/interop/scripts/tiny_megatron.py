"""A tiny GPT for Megatron's own pretrain() and data loader, in each release from 0.17 on."""
import cpu_as_gpu  # noqa: I001  (it must come before Megatron)

import logging
import sys

import megatron.core
import torch
from megatron.core.datasets import utils as dataset_utils
from megatron.core.enums import ModelType
from megatron.core.models.gpt import GPTModel, gpt_layer_specs
from megatron.training import argument_utils, arguments, get_args, global_vars, pretrain

LENGTH, WORDS, VOCABULARY = 16, 32, 256
SETTINGS = f"""--num-layers 2 --hidden-size 32 --num-attention-heads 4 --seq-length {LENGTH} --swiglu
    --max-position-embeddings {LENGTH} --micro-batch-size 2
    --lr 0.01 --lr-decay-style cosine --tokenizer-type NullTokenizer --vocab-size {VOCABULARY} --num-workers 0
    --eval-iters 1 --eval-interval 10 --transformer-impl local --distributed-backend gloo --no-masked-softmax-fusion
    --no-persist-layer-norm --no-gradient-accumulation-fusion --no-rope-fusion --no-one-logger --log-interval 100
    --attention-dropout 0.1 --hidden-dropout 0.1"""


class Rows(torch.utils.data.Dataset):
    def __len__(self):
        return 100_000

    def __getitem__(self, number):
        return torch.randint(WORDS, (LENGTH,), generator=torch.Generator().manual_seed(number))


def datasets(_sizes, vp_stage=None):
    return Rows(), Rows(), Rows()


def build_model(pre_process=True, post_process=True, vp_stage=None, config=None, pg_collection=None):
    args = get_args()
    layer = gpt_layer_specs.get_gpt_layer_local_spec(args.num_experts)
    return GPTModel(config or arguments.core_transformer_config_from_args(args), layer, VOCABULARY, LENGTH,
                    pre_process=pre_process, post_process=post_process, vp_stage=vp_stage, pg_collection=pg_collection,
                    share_embeddings_and_output_weights=not args.untie_embeddings_and_output_weights)


def forward(batches, model):
    tokens = next(batches)
    losses = model(tokens, torch.arange(LENGTH).expand(tokens.shape), None, labels=(tokens + 1) % WORDS)
    return losses, lambda losses: (losses.mean(), {"lm loss": losses.mean().detach().view(1)})


def train(steps):
    """The process's arguments go to Megatron."""
    logging.getLogger("megatron.core.tensor_parallel.random").setLevel(logging.ERROR)
    dataset_utils.compile_helpers = lambda: None
    torch.storage._load_from_bytes = cpu_as_gpu.load_from_bytes
    datasets.is_distributed = True
    batch_size = [] if "--step-batch-size-schedule" in sys.argv else ["--global-batch-size", "4"]
    sys.argv[1:1] = [*SETTINGS.split(), *batch_size, "--train-iters", str(steps)]
    if megatron.core.__version__.startswith("0.17"):
        pretrain(datasets, build_model, ModelType.encoder_or_decoder, forward)
        return
    parsed = arguments.parse_and_validate_args()
    model = argument_utils.gpt_config_from_args(parsed) if hasattr(argument_utils, "gpt_config_from_args") else None
    settings = argument_utils.pretrain_cfg_container_from_args(parsed, model)
    if hasattr(global_vars, "set_run_config"):
        global_vars.set_run_config(settings)
    if megatron.core.__version__.startswith("0.20"):
        global_vars.initialize_runtime_services(parsed, training=True)
        model.vocab_size = VOCABULARY  # Megatron 0.20 builds the model from its configuration
    pretrain(settings, datasets, model_type=ModelType.encoder_or_decoder, forward_step_func=forward,
             model_provider=build_model)
