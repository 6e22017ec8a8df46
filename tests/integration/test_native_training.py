"""ddlaunch::Training and <ddlaunch/training.h> under the real launcher.

A program that fails after finish() leaves a snapshot of a known step, from which the next launch goes on."""
import json
import re
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from unittest.mock import ANY

import pytest
from harness.fixtures import ROOT, need
from harness.launching import agent
from harness.waiting import wait_until

sys.path.append(str(ROOT / "tests/docs"))
from pages import named_block

FAILED, NOT_RETRIED = 3, 67
TRAINS_ON = "makes further steps"


def states(process, when):
    """In the order of the ranks."""
    return [json.loads(state) for _, state in sorted(re.findall(rf"{when} (\d+): (.*)", process.out))]


def course(process):
    """What resumed() and finished() say before the loop, after it, and after finish(). All ranks must agree."""
    return [text for when in ("opened", "trained", "closed") for text in set(re.findall(f"{when}: (.*)", process.out))]


def has_line(process, *words):
    return any(all(word in line for word in words) for line in process.err.splitlines())


@pytest.fixture
def launch(run, ddlaunch, tmp_path):
    program = shutil.copy2(Path(ddlaunch).parent / "tests/integration/training_probe", tmp_path)

    def start(steps, *flags, ranks=2, variant="", code=FAILED, arguments=(), first_step=0, **variables):
        env = {"STEPS": str(steps), "EXIT": str(code), "DDLAUNCH_TEST_VARIANT": variant,
               "DDLAUNCH_TEST_FIRST_STEP": str(first_step)}
        # Most tests get their snapshot from a finished training, which they then give more steps.
        env["DDL_ALLOW_INEXACT"] = "0" if "--strict" in flags else "1"
        command = agent(ddlaunch, ["--no-python", program, *arguments], *flags, workers_here=ranks)
        return run(command if ranks else [program], env={**env, **variables})

    return start


def stopped(process, after=2):
    """Stops the job, and returns the number of its steps."""
    wait_until(lambda: f"step {after}\n" in process.out, process.describe, 60, 0.02)
    process.signal(signal.SIGTERM)
    process.wait(60)
    return max(map(int, re.findall(r"step (\d+)\n", process.out))) + 1


def test_a_resumed_training_ends_like_one_without_a_launcher(launch, tmp_path):
    alone = launch(7, ranks=0, code=0).expect(0, 60)
    assert not alone.err and not (tmp_path / "snapshots").exists()
    assert course(alone) == ["new", "new", "new finished"]
    first = launch(3, ranks=1).expect(FAILED, 60)
    second = launch(7, ranks=1, code=0).expect(0, 60)
    assert states(second, "begin") == states(first, "end")
    assert states(second, "end") == states(alone, "end")
    assert not launch(7, "--resume=latest", ranks=1).expect(0, 60).out


def test_each_kind_of_state_at_other_world_sizes(launch):
    three = launch(3, ranks=3).expect(FAILED, 60)
    two = launch(10**6, ranks=2, variant="overlap")
    steps = stopped(two, after=5)  # only an interrupted training goes on with other settings
    assert "its data" in launch(steps + 3, ranks=4, variant="other-batch").expect(NOT_RETRIED, 60).err
    four = launch(steps + 3, "--resume=latest", ranks=4, variant="other-batch", code=0).expect(0, 60)
    alone = launch(steps, ranks=0, code=0).expect(0, 60)  # all ranks are seeded alike, and draw once in each step
    for saved, after, step in [(states(three, "end"), two, 3), (states(alone, "end") * 2, four, steps)]:
        loaded = states(after, "begin")
        assert {(one["step"], one["weight"], one["position"]) for one in loaded} == {(step, step, 10 * step)}
        assert [value for one in loaded for value in one["rows"]] == [step * index for index in range(6)]
        for rank in (0, 1):
            assert loaded[rank]["history"] == [rank] * step
            assert loaded[rank]["random"] == saved[rank]["random"]
    assert [one["history"] for one in loaded[2:]] == [[], []]
    assert len({one["random"] for one in loaded}) == 1  # all ranks are seeded alike
    assert has_line(two, "rank 2", "dropped", "`history`"), two.err
    assert has_line(four, "ranks 2 to 3", "stays", "`history`") and has_line(four, "streams", "`random`"), four.err
    assert has_line(four, "`sampler.batch_size` was 10 and is 20"), four.err


def test_new_ranks_that_were_seeded_alike_share_a_stream(launch):
    launch(3, ranks=1, variant="pairs").expect(FAILED, 60)
    numbers = [one["random"] for one in states(launch(4, ranks=5, variant="pairs").expect(FAILED, 60), "begin")]
    assert list(map(numbers.index, numbers)) == [0, 0, 2, 2, 4]


def test_own_weights_are_refused_on_more_ranks(launch):
    launch(3, variant="own-weights ends-in-save").expect(FAILED, 60)
    assert has_line(launch(4, ranks=3, variant="own-weights").expect(NOT_RETRIED, 60), "`weights`", "world size 2")
    assert states(launch(4, ranks=1, variant="own-weights").expect(FAILED, 60), "begin")[0]["step"] == 3


@pytest.mark.parametrize("variant", ["", "only-own", "only-replicated"])
def test_a_finished_training_says_so_at_any_world_size_and_warns_if_it_trains_on(launch, variant):
    variant += " ends-in-save"
    assert course(launch(3, variant=variant).expect(FAILED, 60)) == ["new", "new", "new finished"]
    for ranks in (2, 3, 1):
        process = launch(3, ranks=ranks, variant=variant).expect(FAILED, 60)
        assert course(process) == ["resumed finished"] * 3 and TRAINS_ON not in process.err, process.describe()
    process = launch(6, variant=variant).expect(FAILED, 60)
    assert course(process) == ["resumed finished", "resumed", "resumed finished"]
    assert process.err.count(TRAINS_ON) == 1, process.err


def test_a_closed_training_is_recognised_although_another_world_size_gives_it_other_shards(launch):
    launch(3).expect(FAILED, 60)
    assert course(launch(3, ranks=1).expect(FAILED, 60)) == ["resumed finished"] * 3


def test_a_refusal_that_the_program_does_not_catch_is_no_crash(launch):
    steps = stopped(launch(10**6, variant="only-sampler"))
    refused = launch(steps, variant="careless outlasts").expect(NOT_RETRIED, 60)
    assert refused.err.count("tensor shapes") == 1 and "terminate" not in refused.err, refused.err


@pytest.mark.parametrize("ranks", [2, 3])
def test_newly_named_state_keeps_its_initial_value_only_under_an_explicit_resume(launch, ranks):
    steps = stopped(launch(10**6, variant="only-sampler"))
    refused = launch(steps, ranks=ranks, variant="outlasts").expect(NOT_RETRIED, 60)
    assert len(re.findall("refused: .*(?:tensor shapes|weights)", refused.out)) == ranks, refused.describe()
    process = launch(steps + 2, "--resume=latest", ranks=ranks).expect(FAILED, 60)
    expected = [{**initial, "step": steps, "position": 10 * steps} for initial in states(refused, "refused")]
    for of_new_rank in expected[2:]:
        of_new_rank["random"] = ANY  # it begins a stream of its own
    assert states(process, "begin") == expected
    assert has_line(process, "newly named", "`weights`", "`history`", "`random`", "`rows`"), process.err
    later = launch(steps + 2, ranks=ranks, code=0).expect(0, 60)
    assert states(later, "begin") == states(process, "end") and "newly named" not in later.err


def test_a_fault_in_the_first_step_resets_state_that_outlives_the_round(launch):
    launch(0).expect(FAILED, 60)  # leaves a snapshot in which no vector has grown
    disturbed = launch(3, "--max-restarts=1", variant="elastic").expect(0, 60)
    undisturbed = launch(3, "--resume=never", code=0).expect(0, 60)
    assert states(disturbed, "survivor") == states(undisturbed, "begin")[:1]
    assert states(disturbed, "end") == states(undisturbed, "end")


def test_a_misfit_on_one_rank_names_the_tensor_and_changes_nothing(launch):
    first = launch(3).expect(FAILED, 60)
    for variant, name in {"other-shape": "weights", "other-type": "weights", "more-names": "extra",
                          "fewer-names": "rows"}.items():
        process = launch(5, "--max-restarts=3", variant=f"{variant} outlasts").expect(NOT_RETRIED, 60)
        assert len(re.findall(f"refused: .*{name}", process.out)) == 2, process.describe()
        assert states(process, "refused") == states(first, "begin")
    assert states(launch(3, code=0).expect(0, 60), "begin") == states(first, "end")


def test_a_training_that_keeps_its_size_is_refused_at_another(launch):
    first = launch(3, variant="keep-size").expect(FAILED, 60)
    refused = launch(5, ranks=3, variant="keep-size").expect(NOT_RETRIED, 60)
    assert "keep_world_size" in refused.err and not states(refused, "begin"), refused.describe()
    assert states(launch(3, variant="keep-size", code=0).expect(0, 60), "begin") == states(first, "end")


@pytest.mark.parametrize("variant, cause", [("keep-size only-replicated", "keep_world_size"),
                                            ("fewer-names", "do not name all shards")])
def test_the_size_is_also_kept_without_own_state_and_with_shards_of_some_ranks(launch, variant, cause):
    launch(3, variant=variant).expect(FAILED, 60)
    refused = launch(5, ranks=3, variant=variant).expect(NOT_RETRIED, 60)
    assert cause in refused.err and not states(refused, "begin"), refused.describe()


def test_a_stop_loses_no_step_so_none_is_compared(launch):
    steps = stopped(launch(10**6, variant="overlap"))
    process = launch(steps + 3, "--strict", code=0).expect(0, 60)
    assert has_line(process, f"step {steps} could not be checked: the earlier run recorded no"), process.describe()
    assert course(process) == ["resumed", "resumed", "resumed finished"] and TRAINS_ON not in process.err


def test_the_check_finds_state_that_is_not_named(launch):
    steps = stopped(launch(10**6, variant="unnamed"))
    for flags, code in [(["--strict"], NOT_RETRIED), ([], 0)]:
        process = launch(steps + 3, *flags, variant="unnamed", code=0).expect(code, 60)
        assert has_line(process, "differs", "rank 1", "`counter`"), process.describe()


def test_arguments_settings_and_the_program_name_the_training_but_its_log_does_not(launch, tmp_path):
    def first_step(*flags, arguments=("log.txt", "settings.txt"), **options):
        return states(launch(3, *flags, ranks=1, arguments=arguments, **options).expect(FAILED, 60), "begin")[0]["step"]

    (tmp_path / "settings.txt").write_text("one")
    assert [first_step(), first_step(), first_step(first_step=2), first_step(first_step=9)] == [0, 3, 3, 9]
    assert first_step(arguments=()) == 0
    (tmp_path / "settings.txt").write_text("two")
    assert first_step() == 0
    for flag, step in [("--resume=auto", 0), ("--resume=latest", 3)]:
        with open(tmp_path / "training_probe", "ab") as program:
            program.write(b"recompiled")
        assert first_step(flag) == step


def test_state_behind_functions_moves_and_changes_its_length(launch):
    first = launch(3, variant="functions overlap").expect(FAILED, 60)
    second = launch(6, variant="functions", ranks=3, code=0).expect(0, 60)
    *old, new = states(second, "begin")
    assert old == [{**one, "rows": ANY} for one in states(first, "end")]
    assert (new["weight"], new["history"]) == (3, []) and "Resizable" not in first.err


def files_in(directory):
    return {path: path.stat().st_ctime_ns for path in [directory, *directory.rglob("*")]}


LAST_OF_TWO = {"RANK": "1", "WORLD_SIZE": "2", "MASTER_ADDR": "127.0.0.1", "MASTER_PORT": "29500"}


def test_a_debugged_program_starts_from_a_snapshot_and_writes_nothing(launch, tmp_path):
    def debug(snapshot, ranks=0, **options):
        return launch(7, ranks=ranks, code=0, DDLAUNCH_DEBUG_SNAPSHOT=str(snapshot), **options)

    saved = states(launch(3).expect(FAILED, 60), "end")
    files = files_in(tmp_path / "snapshots")
    copy = next(shutil.copytree(tmp_path / "snapshots", tmp_path / "copy").glob("*-step3-*.rank1"))
    assert "DDLAUNCH_DEBUG_SNAPSHOT=3" in debug("").expect(0, 60).err
    assert states(debug(3).expect(0, 60), "begin") == [{**saved[0], "rows": saved[0]["rows"] + saved[1]["rows"]}]
    assert states(debug(copy, variant="solitary", **LAST_OF_TWO).expect(0, 60), "begin") == saved[1:]
    assert states(debug(3, ranks=2).expect(0, 60), "begin") == saved
    assert "snapshots list" in debug(99).expect(1, 60).out
    assert "WORLD_SIZE=2" in debug(3, variant="keep-size").expect(1, 60).out
    assert "weights" in debug(3, variant="other-shape").expect(1, 60).out
    copy.write_bytes(copy.read_bytes()[:-1])
    assert copy.name in debug(copy, **LAST_OF_TWO).expect(1, 60).out
    assert files_in(tmp_path / "snapshots") == files


def test_c_goes_on_with_other_columns(run, ddlaunch):
    program = Path(ddlaunch).absolute().parent / "tests/integration/training_c_probe"
    run(agent(ddlaunch, ["--no-python", program, 3], workers_here=2)).expect(FAILED, 60)
    process = run(agent(ddlaunch, ["--no-python", program, 6], "--allow-inexact", workers_here=3)).expect(FAILED, 60)
    assert sorted(process.out.splitlines()) == [f"{rank} begins at 3 after {own}" for rank, own in enumerate([3, 3, 0])]
    assert process.err.count(TRAINS_ON) == 1, process.err


C_MAIN = """
#include <stdio.h>
void train_one_step(float* weights) { printf("step %g\\n", weights[0]++); }
int main(void) {
    ddl_world world;
    float weights[1] = {0};
    ddl_exit_on_error(ddl_world_from_environment(&world, NULL, 0));
    train(&world, weights, 1, world.restart_count ? 3 : 2);
    return world.restart_count == 0;
}
"""


@pytest.mark.release_only
def test_the_manuals_c_example_resumes(run, ddlaunch, tmp_path):
    library = Path(ddlaunch).absolute().parent / "src/worker"
    subprocess.run(["cc", "-std=c99", "-Wall", "-Wpedantic", "-Werror", f"-I{ROOT}/include", "-xc", "-", "-o", "train",
                    f"-L{library}", f"-Wl,-rpath,{library}", "-lddlaunch_worker"], cwd=tmp_path, text=True, check=True,
                   input=named_block("docs/library/cpp.md", "c").text + C_MAIN)
    flags = ["--max-restarts=1", "--allow-inexact"]  # the second round gives the finished training a further step
    process = run(agent(ddlaunch, ["--no-python", tmp_path / "train"], *flags, workers_here=1))
    assert process.expect(0, 60).out == "step 0\nstep 1\nstep 2\n"


TYPES = """
#include <ddlaunch/collectives.hpp>
#include <ddlaunch/training.hpp>
using namespace ddlaunch;
template <int> struct Layer { int shape[2]; float* data; };
struct Counts { long seen; double sums[2]; std::optional<int> best; };
class Meter { public: Meter(); double sum; };
template <> inline constexpr bool ddlaunch::kIsPlainData<Layer<0>> = true;
struct __half { __half() = default; __half(float); private: short bits; };
template <> inline constexpr bool ddlaunch::kIsPlainData<__half> = true;
View current();
template <class Type> extern Type some;
"""
ACCEPTED = [
    'own("x", current)', 'own("x", some<const std::function<View()>>)', 'own("x", View(some<__half*>, {2}))',
    'own("x", some<Counts>)', 'own("x", some<Layer<0>>)', 'own("x", some<std::vector<std::mt19937>>)',
    'own("x", some<const std::vector<Buffer>>)', "all_gather(some<Layer<1>>)",
    "some<Snapshots>.take(1, some<Meter>, some<Counts>, some<std::mt19937>, some<Sampler>, some<Layer<0>>)",
    "some<Snapshots>.take_async(1, std::vector<Buffer>(), some<float[3]>)", "some<Snapshots>.take(1)",
    "some<Snapshot>.copy_to(some<const std::vector<Buffer>>, some<int>)",
    "some<Checkpoint>.copy_to(some<std::vector<std::vector<float>>>)",
]
REFUSED = {  # each with a word of its remedy
    'own("x", some<Layer<1>>)': "View(pointer, shape)", 'own("x", some<float*>)': "View(pointer, shape)",
    'own("x", some<std::vector<Layer<2>>>)': "View(pointer, shape)", 'own("x", some<Meter>)': "kIsPlainData<Type>",
    'own("x", std::vector<int>())': "name a variable", 'own("x", some<const std::vector<int>>)': "cannot be const",
    "some<Snapshots>.take(1, some<float*>)": "plain value",
    "some<Checkpoints>.save(1, some<std::vector<int*>>)": "plain value",
    "some<Snapshots>.take_async(1, std::vector<std::string>())": "pass a variable",
}


@pytest.mark.tier("full")
@pytest.mark.release_only
@pytest.mark.parametrize("compiler, string_abi", [("g++", 0), ("clang++", 1)])
def test_state_that_cannot_be_saved_does_not_compile(compiler, string_abi):
    def diagnostics(calls):
        source = TYPES + "void calls() {\n" + "".join(f"(void){call};\n" for call in calls) + "}"
        return subprocess.run([compiler, "-std=c++17", f"-D_GLIBCXX_USE_CXX11_ABI={string_abi}", "-fsyntax-only",
                               "-Wall", "-Wextra", "-Wconversion", "-Wno-undefined-var-template", f"-I{ROOT}/include",
                               "-xc++", "-"], input=source, text=True, capture_output=True, check=False).stderr

    need(compiler)
    assert diagnostics(ACCEPTED) == ""
    errors = re.findall(r"error: .*", diagnostics(REFUSED))
    remedies = [remedy for error in errors for remedy in set(REFUSED.values()) if remedy in error]
    assert len(errors) == len(REFUSED) and sorted(remedies) == sorted(REFUSED.values()), errors
