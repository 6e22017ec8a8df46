"""Fine-tunings of a small language model with Trainer, its subclasses and TRL. Run it with --snapshots.

They share one process, since the imports take longer than any of them. A failure is an exception, and the next call
stands for the next launch. Each argument is a scenario with its parameters, such as `sharded:zero3:bf16:lora`.
"""
import contextlib
import gc
import inspect
import itertools
import json
import os
import sys
import traceback
from pathlib import Path

import cpu_sharding
import ddlaunch
import next_launch
import step_log
import torch
import trainer_cases
import transformers
from transformers import Trainer

TOP = Path.cwd()
WORDS = ["?", "end", "a", "b", "c", "d"]
ROWS = [{"input_ids": row, "labels": row}
        for row in torch.randint(len(WORDS), (28, 6), generator=torch.Generator().manual_seed(0))]
folders = itertools.count()


def expect(actual, expected):
    assert actual == expected, (actual, expected)


def settings(kind=transformers.TrainingArguments, sharding=None, precision="fp32", fsdp=None, **changes):
    """With two ranks an epoch has four steps, and the last has only one batch."""
    keywords = {"max_steps": step_log.STEPS, "learning_rate": 0.01, "per_device_train_batch_size": 2, "bf16": False,
                "gradient_accumulation_steps": 2, "optim": "adamw_torch", "logging_steps": 3, "save_strategy": "no",
                "report_to": [], "disable_tqdm": True, "dataloader_pin_memory": False}
    if sharding:
        keywords.update(cpu_sharding.arguments(sharding, precision, **(fsdp or {})))
    else:
        keywords.update(use_cpu=True, ddp_backend="gloo")
    return kind("out", **{**keywords, **changes})


def language_model():
    transformers.set_seed(0)
    return transformers.LlamaForCausalLM(transformers.LlamaConfig(
        vocab_size=len(WORDS), hidden_size=8, intermediate_size=8, num_hidden_layers=2, num_attention_heads=2,
        attention_dropout=0.1, pad_token_id=0, eos_token_id=1, use_cache=False))


def with_lora(model):
    import peft
    return peft.get_peft_model(model, peft.LoraConfig(r=2, task_type="CAUSAL_LM"))


def tokenizer():
    import tokenizers
    words = tokenizers.Tokenizer(tokenizers.models.WordLevel({word: WORDS.index(word) for word in WORDS}, "?"))
    words.pre_tokenizer = tokenizers.pre_tokenizers.Whitespace()
    return transformers.PreTrainedTokenizerFast(tokenizer_object=words, pad_token="?", eos_token="end")


def weights(model):
    return step_log.digest(getattr(one, "ds_tensor", one) for one in model.parameters())


def logs(trainer):
    keys = ("step", "epoch", "loss", "eval_loss", "train_loss", "reward")
    if not transformers.integrations.is_deepspeed_zero3_enabled():  # it would count the weights that are gathered
        keys += ("total_flos",)
    return [[entry.get(key) for key in keys] for entry in trainer.state.log_history]


class Job:
    """The launches of one training. `make` returns its trainer, and `observe` what else must be as without faults."""

    def __init__(self, make, observe=lambda trainer: None):
        self.make, self.observe, self.notes = make, observe, set()
        self.path = TOP / f"folder{next(folders)}"
        self.path.mkdir(exist_ok=True)

    def train(self, fail=None, snapshots="all", call=lambda trainer: trainer.train()):
        """Returns the first step that was made."""
        os.chdir(self.path)
        trainer_cases.choose([f"snapshots={snapshots}", f"fail={fail}"])
        next_launch.begin()
        trainer, steps = self.make(), []

        def note(step):
            steps.append(step)
            self.notes.add(repr((step, weights(trainer.model), self.observe(trainer), logs(trainer))))
            trainer_cases.reach(str(step))

        class Watch(transformers.TrainerCallback):
            def on_step_end(self, args, state, control, **_):
                note(state.global_step)

        trainer.remove_callback(transformers.PrinterCallback)
        trainer.add_callback(Watch())
        with contextlib.suppress(trainer_cases.Failure):
            call(trainer)
            note("end")
        ddlaunch.barrier()
        return steps[0]

    def files(self):
        paths = (one.relative_to(self.path) for one in self.path.rglob("*"))
        return sorted(str(one) for one in paths if {"_snapshots", ".out.snapshots"}.isdisjoint(one.parts))

    def survives(self, failures=(2, 4, 5, 8, "end"), **options):
        expect([self.train(fail, **options) for fail in (*failures, None)], [1, *failures])
        reference = Job(self.make, self.observe)
        reference.train(call=inspect.unwrap(Trainer.train))
        assert not list(reference.path.rglob("*[._]snapshots"))
        assert self.notes == reference.notes, sorted(self.notes ^ reference.notes)[:4]
        expect(self.files(), reference.files())


def sharded(sharding, precision="fp32", lora=""):
    def make():
        arguments = settings(sharding=sharding, precision=precision, eval_strategy="steps", eval_steps=4,
                             save_strategy="steps", save_steps=4, load_best_model_at_end=True, label_names=["labels"])
        model = with_lora(language_model()) if lora else language_model()
        return Trainer(model, arguments, train_dataset=ROWS, eval_dataset=ROWS[:4])

    Job(make).survives()


def half_written(sharding, pattern, kind="SHARDED_STATE_DICT"):
    """A whole checkpoint wins over a much older snapshot, and one with a shortened file is passed over."""
    def make():
        fsdp = {"state_dict_type": kind} if "fsdp" in sharding else {}
        arguments = settings(sharding=sharding, fsdp=fsdp, save_strategy="steps", save_steps=4)
        return Trainer(language_model(), arguments, train_dataset=ROWS)

    job = Job(make)
    expect([job.train(2), job.train(9, "none"), job.train(9, "none")], [1, 2, 9])
    if step_log.RANK == 0:
        file = max(Path("out/checkpoint-8").rglob(pattern))
        os.truncate(file, file.stat().st_size // 2)
    expect(job.train(), 2)  # The checkpoint of step 4 is not far enough ahead of the snapshot.


def resized():
    """The first launch fails. The second has another number of ranks, and must begin with the same state."""
    class Compare(transformers.TrainerCallback):
        def on_step_begin(self, args, state, control, model, optimizer, **_):
            if state.global_step == 5:
                moments = [optimizer.state[one]["exp_avg"] for one in model.parameters()]
                digest = step_log.digest(one.full_tensor() for one in (*model.parameters(), *moments))
                if is_first:
                    Path(f"digest{step_log.RANK}").write_text(digest)
                else:
                    expect(digest, Path("digest0").read_text())

    def make():
        arguments = settings(sharding="fsdp2", per_device_train_batch_size=6 // trainer_cases.WORLD_SIZE)
        return Trainer(language_model(), arguments, train_dataset=ROWS, callbacks=[Compare()])

    job = Job(make)
    is_first = not (job.path / "digest0").exists()
    expect(job.train(6 if is_first else None), 1 if is_first else 6)


def other_uses_of_the_same_names():
    """The subclass fetches from a second iterator, and saves its weights through Accelerate."""
    class Other(Trainer):
        def compute_loss(self, *args, **kwargs):
            batches, _ = self.get_batch_samples(iter([{"other": 1}]), 1, self.args.device)
            expect(batches, [{"other": 1}])
            return super().compute_loss(*args, **kwargs)

        def save_model(self, output_dir=None, _internal_call=False):
            self.accelerator.save_model(self.model, "weights")

        def _load_optimizer_and_scheduler(self, folder):
            super()._load_optimizer_and_scheduler(folder)

    Job(lambda: Other(language_model(), settings(), train_dataset=ROWS)).survives([6])


def extending_subclass(call=""):
    """Its counters are no attributes, so that only its own files can bring them back."""
    counters = {}

    def save(folder, name):
        Path(folder, name).write_text(json.dumps(counters[name]))

    def load(folder, *names):
        for name in names if folder else ():
            counters[name] = json.loads(Path(folder, name).read_text())

    class Extending(Trainer):
        def train(self, resume_from_checkpoint=None):
            return super().train(resume_from_checkpoint)

        def get_batch_samples(self, *args):
            noise = torch.rand(()).item()
            batches, count = super().get_batch_samples(*args)
            counters.update({name: value + noise * len(batches) for name, value in counters.items()})
            return batches, count

        def _save_checkpoint(self, *args, **kwargs):
            super()._save_checkpoint(*args, **kwargs)
            save(f"{self.args.output_dir}/checkpoint-{self.state.global_step}", f"rank{step_log.RANK}")
            self.state.best_model_checkpoint = self.args.output_dir

        def save_model(self, output_dir=None, _internal_call=False):
            super().save_model(output_dir, _internal_call)
            save(output_dir, "model")

        def _save(self, output_dir=None, state_dict=None):
            self.through_a_helper(output_dir, state_dict)
            save(output_dir, "only of rank 0")

        def through_a_helper(self, *args):
            super()._save(*args)

        def _save_optimizer_and_scheduler(self, output_dir):
            super()._save_optimizer_and_scheduler(output_dir)
            save(output_dir, "optimizer")

        def _load_from_checkpoint(self, folder, model=None):
            super()._load_from_checkpoint(folder, model)
            load(folder, "model", "only of rank 0")

        def _load_optimizer_and_scheduler(self, folder):
            super()._load_optimizer_and_scheduler(folder)
            load(folder, "optimizer", f"rank{step_log.RANK}")

    def make():
        counters.update({"model": 0, "only of rank 0": 0, "optimizer": 0, f"rank{step_log.RANK}": step_log.RANK})
        return Extending(language_model(), settings(), train_dataset=ROWS)

    job = Job(make, lambda trainer: (counters, trainer.state.best_model_checkpoint))
    job.survives(call=ddlaunch.train if call else Extending.train)


def replacing_subclass():
    """As that of sentence-transformers, it saves and loads the weights by itself."""
    calls = []

    class Replacing(Trainer):
        def _save(self, output_dir=None, state_dict=None):
            calls.append("save")
            Path(output_dir, "weights").touch()

        def _load_from_checkpoint(self, folder):
            Path(folder, "weights").stat()
            calls.append("load")

        def _load_optimizer_and_scheduler(self, folder):
            super()._load_optimizer_and_scheduler(folder)
            if folder:
                Path(folder, "optimizer.pt").stat()

    Job(lambda: Replacing(args=settings(), model_init=language_model, train_dataset=ROWS)).survives([6])
    expect("load" in calls, False)
    expect(calls.count("save") <= 3, True)  # once for each trainer


def persistent_workers():
    def make():
        arguments = settings(eval_strategy="steps", eval_steps=2, dataloader_num_workers=1,
                             dataloader_persistent_workers=True)
        return Trainer(language_model(), arguments, train_dataset=ROWS, eval_dataset={"a": ROWS[:4], "b": ROWS[4:8]})

    Job(make).survives([2, 6])


def long_history():
    class Talkative(transformers.TrainerCallback):
        def on_step_begin(self, args, state, control, **_):
            if state.global_step == 5:
                del state.log_history[:7]
            state.log_history += [{"step": state.global_step, "loss": number} for number in range(150)]

    Job(lambda: Trainer(language_model(), settings(), train_dataset=ROWS, callbacks=[Talkative()])).survives([5, 8])


def shortened_epoch():
    class Shorten(transformers.TrainerCallback):
        def on_step_end(self, args, state, control, **_):
            control.should_epoch_stop = state.global_step == 2

    Job(lambda: Trainer(language_model(), settings(), train_dataset=ROWS, callbacks=[Shorten()])).survives([4, 8])


def start_hook(change):
    """A callback changes the weights or the optimiser when the training begins, and so again at each resume."""
    def make():
        class Change(transformers.TrainerCallback):
            @torch.no_grad()
            def on_train_begin(self, args, state, control, model, **_):
                if change == "weights":
                    model.lm_head.weight.mul_(0.5)
                else:
                    trainer.optimizer = torch.optim.SGD(model.parameters(), 0.1, momentum=0.9)
                    trainer.lr_scheduler = torch.optim.lr_scheduler.StepLR(trainer.optimizer, 4)

        trainer = Trainer(language_model(), settings(), train_dataset=ROWS, callbacks=[Change()])
        return trainer

    Job(make).survives([6])


def generation_engine():
    """TRL notes the step whose weights vLLM has. A restart's engine has none of them."""
    noted = []

    class Generating(Trainer):
        def training_step(self, *args):
            noted.append(self._last_loaded_step)
            self._last_loaded_step, self._buffered_inputs = self.state.global_step, torch.rand(2)
            return super().training_step(*args)

    def make():
        noted.clear()
        trainer = Generating(language_model(), settings(), train_dataset=ROWS)
        trainer._last_loaded_step = -1
        return trainer

    job = Job(make)
    expect([job.train(3), job.train(3), noted[0]], [1, 3, -1])


def stream():
    class Rows(torch.utils.data.IterableDataset):
        def __iter__(self):
            return iter(ROWS)

    Job(lambda: Trainer(language_model(), settings(), train_dataset=Rows())).survives([3, 6, 9])


def added_tokens():
    """Each start draws other embeddings for the new tokens, and LoRA freezes them."""
    seeds, base = itertools.count(), TOP / "base"
    settings()
    language_model().save_pretrained(base, is_main_process=step_log.RANK == 0)
    ddlaunch.barrier()

    def make():
        model = transformers.LlamaForCausalLM.from_pretrained(base)
        torch.manual_seed(next(seeds))
        model.resize_token_embeddings(len(WORDS) + 2, mean_resizing=False)
        return Trainer(with_lora(model), settings(), train_dataset=ROWS)

    job = Job(make)
    expect([job.train(6), job.train(6), len(job.notes)], [1, 6, 6])


def grpo(sharding=None):
    """A generation lasts for four steps."""
    import datasets
    import trl

    def reward(completions, **_):
        return [float(one.count("a")) for one in completions]

    def make():
        arguments = settings(trl.GRPOConfig, sharding, num_generations=2, max_completion_length=3,
                             steps_per_generation=4, num_iterations=2)
        prompts = datasets.Dataset.from_list([{"prompt": "a b"}, {"prompt": "c d"}] * 8)
        return trl.GRPOTrainer(language_model(), reward, arguments, prompts, processing_class=tokenizer())

    Job(make).survives([2, 3, 5, 8])


def following_reference(sharding=None):
    import datasets
    import trl

    def make():
        arguments = settings(trl.DPOConfig, sharding, sync_ref_model=True, ref_model_sync_steps=2)
        pairs = datasets.Dataset.from_list([{"prompt": "a b", "chosen": " c a", "rejected": " d b"}] * 16)
        return trl.DPOTrainer(language_model(), language_model(), arguments, train_dataset=pairs,
                              processing_class=tokenizer())

    Job(make, lambda trainer: weights(trainer.ref_model)).survives([4, 7])


def main():
    failed = []
    for argument in sys.argv[1:]:
        name, *parameters = argument.split(":")
        gc.freeze()  # Accelerate and DeepSpeed collect garbage at each start
        try:
            globals()[name](*parameters)
        except Exception:
            failed.append(argument)
            print(f"FAILED {argument}: {traceback.format_exc()}", file=sys.stderr, flush=True)
        else:
            print(f"passed {argument}", file=sys.stderr, flush=True)
    ddlaunch.barrier()
    gc.unfreeze()
    torch.distributed.destroy_process_group()
    sys.exit(f"failed: {failed}" if failed else 0)


main()
