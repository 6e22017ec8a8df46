"""The jobs of tests/interop/test_results.py: variants of one training, their seeded faults, and the right result.

The programs read their variant from TRAINING_* variables, and the faults from the file "faults" in the job's folder.
The faults come in order, at most one in a round. Its victim adds "GENERATION PID STEP" to the file "begun", and then
makes at most three more steps, so that the job cannot finish first. Each rank prints "resumes GENERATION PID STEP" in
each round, and "result RANK STEP SHARED OWN" before it exits.
"""
import random
from typing import NamedTuple

SAVE_EVERY = 4
STEPS_PER_FAULT = 8

# The ways to recover, by what the program uses. snapshot: it takes a snapshot in each step in which it does not save.
# own: each rank also has state of its own. tag: the bytes that a rank writes contain its pid.
WAYS = {"restart": "", "source": "source", "source_save": "source save", "snapshot": "snapshot", "save": "save",
        "snapshot_save": "snapshot save", "shards": "own save_shard", "shards_snapshot": "own save_shard snapshot",
        "own_snapshot": "own snapshot", "tagged_save": "tag save"}

# The longest delay after each moment, as a power of ten of microseconds.
MOMENTS = {"connecting": 5, "loading": 3.5, "reducing": 3.7, "saving": 3.5, "taking": 3.5}
IN_RECOVERY = ("connecting", "loading")


class Variant(NamedTuple):
    language: str  # cpp, python, or c: the C interface
    backend: str
    restart: str  # plain, or elastic: under run_elastic
    # Where the program calls check(). checked: between a collective and its update. unchecked: never. waited: never,
    # but it uses Communicator::call and wait. top: at the top of the loop. late: after the update.
    style: str
    way: str

    def __str__(self):
        return "-".join(self)

    def uses(self, *features):
        return bool(set(features) & set(WAYS[self.way].split()))


class Fault(NamedTuple):
    # timer: SIGKILL from the victim's own timer. exception: it throws. The test sends SIGKILL for the others, to the
    # victim (kill), to it and then to another rank while that recovers (two), or to its agent (node).
    kind: str
    victim: int
    moment: str
    step: int  # the first at which it may come
    delay_us: int


class Plan(NamedTuple):
    seed: int
    variant: Variant
    workers: tuple  # of each node
    faults: tuple

    @property
    def ranks(self):
        return sum(self.workers)

    @property
    def steps(self):
        return STEPS_PER_FAULT * (len(self.faults) + 1)

    @property
    def has_spare(self):
        return any(fault.kind == "node" for fault in self.faults)

    @property
    def survivors_stay(self):
        """Nothing can interrupt PyTorch while it connects with NCCL, so the launcher replaces such a survivor."""
        language, backend, restart, style, _ = self.variant
        may_be_connecting = any(fault.moment in IN_RECOVERY or fault.kind == "two" for fault in self.faults)
        if (language, backend) == ("python", "nccl") and may_be_connecting:
            return False
        return restart == "elastic" and (backend == "gloo" or style in ("checked", "waited"))

    def variables(self, folder):
        values = {**self.variant._asdict(), "features": WAYS[self.variant.way], "steps": self.steps, "folder": folder}
        return {f"TRAINING_{name.upper()}": str(value) for name, value in values.items()}


def draw_fault(chance, variant, ranks, index, may_recover):
    moments = ["reducing", *["saving"] * variant.uses("save", "save_shard"), *["taking"] * variant.uses("snapshot")]
    moment = chance.choice(IN_RECOVERY if may_recover and chance.random() < 0.4 else moments)
    kind = chance.choice(["timer", "kill", "kill", "exception"] if moment == "reducing" else
                         ["timer"] * 4 + ["exception"])
    only_rank_0_writes = moment in ("saving", "taking") and not variant.uses("own")
    victim = 0 if only_rank_0_writes and chance.random() < 0.6 else chance.randrange(ranks)
    step = 0 if moment in IN_RECOVERY else STEPS_PER_FAULT * index + chance.randint(1, SAVE_EVERY)
    return Fault(kind, victim, moment, step, int(10 ** chance.uniform(1, MOMENTS[moment])))


def draw(seed, variant, count):
    """At most two faults come without a step between them, so one of three ranks always holds the state."""
    chance = random.Random(seed)
    is_cheap = variant.language != "python"  # each node imports PyTorch
    workers = chance.choice([(3,), (3,), (2, 1), (2, 2)]) if is_cheap else (3,)
    faults = []
    for index in range(count):
        may_recover = 0 < index < count - 1 and faults[-1].moment not in IN_RECOVERY
        faults.append(draw_fault(chance, variant, sum(workers), index, may_recover))
    step = STEPS_PER_FAULT * (count - 1) + chance.randint(1, SAVE_EVERY)
    if faults and workers == (2, 2):
        faults[-1] = Fault("node", chance.choice([2, 3]), "reducing", step, chance.randrange(5000))
    elif faults and chance.random() < 0.4:
        faults[-1] = Fault("two", chance.randrange(3), "reducing", step, int(10 ** chance.uniform(2, 5)))
    return Plan(seed, variant, workers, tuple(faults))


def mix(a, b):
    product = ((a + 1) * 6364136223846793005 + b) % 2**64
    return product ^ product >> 29


def right_results(plan):
    """{(rank, step, shared, own)} at the end. They depend on all steps, on their order and on each rank's state."""
    has_own = plan.variant.uses("own")
    shared, owns = 0, [rank + 1 if has_own else 0 for rank in range(plan.ranks)]
    for step in range(plan.steps):
        total = sum(mix(mix(shared, own), step * 8 + rank) >> 8 for rank, own in enumerate(owns))
        shared, owns = mix(shared, total), [mix(own, total) if has_own else 0 for own in owns]
    return {(rank, plan.steps, shared, own) for rank, own in enumerate(owns)}


def earliest_resumption(plan, step):
    """After a fault at `step`, when all ranks have stored the step before. Starting over would give right bits too."""
    variant, complete = plan.variant, max(step - 1, 0)
    if variant.uses("snapshot") or (variant.uses("source") and plan.survivors_stay):
        return complete
    return complete - complete % SAVE_EVERY if variant.uses("save", "save_shard") else 0
