"""DeepSpeed's pipelines and experts in a loop of the program's own, for model_parallel_rounds.py."""
import ddlaunch
import step_log
import torch.distributed as dist
from model_parallel_engines import MICRO_BATCHES, make_loader, make_mixture, make_pipeline
from model_parallel_rounds import note, play


def train_step(engine, batches):
    if engine.pipeline_parallelism:
        loss = engine.train_batch(batches)
    else:
        for _ in range(MICRO_BATCHES):
            loss = engine(*next(batches))
            engine.backward(loss)
            engine.step()
    note(engine.global_steps, engine, loss)


def train(name, has_snapshots):
    options = name.split("-")
    engine = make_pipeline(options) if "pipeline" in options else make_mixture(options)
    data = ddlaunch.Batches(make_loader(engine.dp_world_size, dist.get_rank(engine.data_parallel_group)))
    if not has_snapshots:
        batches = data.endless()
        for _ in range(step_log.STEPS):
            train_step(engine, batches)
        return
    training = ddlaunch.Training(name, identity=name, engine=engine, data=data)
    batches = data.endless()
    for _ in range(training.step, step_log.STEPS):
        train_step(engine, batches)
        training.step_done()
    training.finish()


play(train)
