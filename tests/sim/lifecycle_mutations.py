"""Shows that lifecycle_test fails when any one rule is taken out of the product.

  lifecycle_mutations.py COMPILER OBJECTS_AND_LIBRARIES_OF_THE_TEST...

Each mutation replaces one text in a copy of one source file. DDLAUNCH_MUTATIONS, a regular expression, selects rules.
"""
import os
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TRACKER = ROOT / "src/state/training/tracker.cpp"
RECOGNITION = ROOT / "src/state/training/recognition.cpp"
CHOICE = ROOT / "src/state/training/choice.cpp"
ARGUMENTS = ROOT / "src/state/training/arguments.cpp"
LIFECYCLE = ROOT / "src/state/training/lifecycle.cpp"
PLAN = ROOT / "src/state/engine/resume_plan.cpp"
MEMORY = ROOT / "src/core/live/job_memory.cpp"


@dataclass
class Mutation:
    rule: str
    source: Path
    old: str
    new: str


def without_part(part: str, member: str) -> Mutation:
    return Mutation(f"a training is known by its {part}", RECOGNITION, f"differ(first.{member}, second.{member})",
                    "false")


MUTATIONS = [
    Mutation("a training is known by its identity", TRACKER, ", request_.description.identity})", "})"),
    without_part("shapes", "shapes"),
    without_part("optimiser", "optimizer"),
    without_part("data", "data"),
    without_part("seed", "weights_seed"),
    Mutation("a changed launch is refused", CHOICE, "may_refuse && !has_own ?", "false ?"),
    Mutation("a passed snapshot is named", CHOICE, "            name_what_is_passed_over();", ""),
    Mutation("a call must be told from each sibling", RECOGNITION, "fitting.size() > 1 ||", ""),
    Mutation("equal trainings get a warning", TRACKER, "is_of_this_round && !is_told_apart", "false"),
    Mutation("a round continues no training that it has opened", TRACKER,
             "is_earlier = known.generation < note_.generation", "is_earlier = true"),
    Mutation("a finished chain ends", CHOICE, "request_.has_program_begun || !request_.may_refuse", "true"),
    Mutation("a new training gets a new key", TRACKER, "{.key = choice.predecessor}", "{}"),
    Mutation("a launch waits for late nodes", PLAN, "= snapshot_out_of_reach()", "= {}"),
    Mutation("a late snapshot is taken up", TRACKER, "rules.is_key_unique =", "rules.is_key_unique = false &&"),
    Mutation("a launch finds records on other nodes", TRACKER, "stored.push_back(copy);", ""),
    Mutation("a job that has lost its state says so", PLAN, "tasks.front().warnings = warnings_;", ""),
    Mutation("no record is written before a snapshot", TRACKER, "has_resumed_ && has_progress_;", "has_resumed_;"),
    Mutation("no other record changes before a snapshot", TRACKER, "may_amend = has_progress_", "may_amend = true"),
    Mutation("a requeue may bring other arguments", CHOICE, "renamed_ = trainings_of_requeued_step(stored, request_);",
             ""),
    Mutation("a requeue stays with its step", CHOICE, "earlier.job_step == now.job_step ||", "true ||"),
    Mutation("an argument may hold the job's id", ARGUMENTS, 'ignores_job ? launch.job : ""', '""'),
    Mutation("--resume allows newly named state", LIFECYCLE, "resume_->is_explicit", "false"),
    Mutation("a finished record wins over a stale copy", TRACKER, "one.is_finished != has_gone_on", "false"),
    Mutation("a finished record stays on separate disks", TRACKER, "= !copies.empty();", "= false;"),
    Mutation("a first resume asks the spares", PLAN, "SpareNeed::kAbsentNodes : SpareNeed::kFirstResume",
             "SpareNeed::kNone : SpareNeed::kNone"),
    Mutation("another launch's notes do not count", MEMORY, "if (launch == 0) {", "if (true) {"),
]


class Builder:
    """Links its objects before the library, whose definitions then lose.

    The library's files may have inlined each other, so all that any mutation changes are compiled once on their own.
    """

    def __init__(self, folder: Path, compiler: str, inputs: list[str]) -> None:
        self.folder = folder
        self.compiler = compiler
        self.inputs = inputs
        sources = sorted({mutation.source for mutation in MUTATIONS})
        self.objects = {source: self.compile(source, "-O1") for source in sources}

    def compile(self, source: Path, level: str) -> Path:
        output = self.folder / f"{source.stem}.o"
        subprocess.run([self.compiler, "-std=c++23", "-w", level, f"-I{ROOT}/src", f"-I{ROOT}/include", "-c", source,
                        "-o", output], check=True)
        return output

    def objects_with(self, mutation: Mutation) -> dict[Path, Path]:
        copy = self.folder / "mutated.cpp"
        copy.write_text(mutation.source.read_text().replace(mutation.old, mutation.new))
        return {**self.objects, mutation.source: self.compile(copy, "-O0")}

    def run(self, objects: dict[Path, Path]) -> subprocess.CompletedProcess:
        program = self.folder / "test"
        subprocess.run([self.compiler, "-Wl,-z,muldefs", *objects.values(), *self.inputs, "-pthread", "-ldl", "-o",
                        program], check=True)
        return subprocess.run([program, "--gtest_filter=*RandomFaults*"], capture_output=True, text=True, check=False,
                              env={"DDLAUNCH_SIM_SEEDS": "10000"})


def main() -> int:
    chosen = [one for one in MUTATIONS if re.search(os.environ.get("DDLAUNCH_MUTATIONS", ""), one.rule)]
    for mutation in chosen:
        if mutation.source.read_text().count(mutation.old) != 1:
            sys.exit(f"{mutation.source} must contain this text once: {mutation.old}")
    status = 0
    with tempfile.TemporaryDirectory() as folder:
        builder = Builder(Path(folder), sys.argv[1], sys.argv[2:])
        unchanged = builder.run(builder.objects)
        if unchanged.returncode != 0:
            sys.exit(f"the test fails without any mutation:\n{unchanged.stdout}")
        for mutation in chosen:
            output = builder.run(builder.objects_with(mutation)).stdout
            failure = re.search("DDLAUNCH_SIM_SEED=.*|over the ceiling.*", output)
            print(f"{mutation.rule:50} {failure[0] if failure else 'NOT NOTICED'}", flush=True)
            status |= failure is None
    return status


if __name__ == "__main__":
    sys.exit(main())
