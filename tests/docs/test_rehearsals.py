"""Each example of the manual that keeps state passes `ddlaunch restart`, with its text unchanged.

The examples are found by what they call. A whole program runs by its page's own command. A fragment gets the code that
it leaves to the reader, so a new kind of fragment fails here until that code is added.
"""
import os
import re
import shutil
import uuid
from pathlib import Path

import pytest
from harness.builds import checked
from harness.fixtures import PYTHON, ROOT, python_package
from harness.libtorch import compile_with_libtorch
from harness.simulated_gpu import SimulatedGpus
from harness.waiting import wait_until
from pages import all_pages

pytestmark = pytest.mark.warm_start("trainers")

HERE = Path(__file__).parent
LIMIT_S = 120
HAS_CHECK = re.compile(r"\bTraining\b|open_training|--snapshots|ddlaunch\.(train|fit)\(|"
                       r"\b(ddl_)?(own|replicated|shard)\(")
KEEPS_STATE = re.compile(rf"{HAS_CHECK.pattern}|\b(Snapshots|Checkpoints)\b|ddl_\w*(snapshots|checkpoints)")
NOT_REHEARSED = {"megatron.md": "the line needs Megatron's script and eight ranks; test_megatron.py kills such jobs"}

# What the examples in C and C++ leave to the reader.
MAIN_OF_C = """
void train_one_step(float* weights) { weights[0] += 1; }
int main(void) {
    ddl_world world;
    float weights[1] = {0};
    ddl_exit_on_error(ddl_world_from_environment(&world, NULL, 0));
    train(&world, weights, 1, 100);
    return 0;
}
"""
LOOP_OVER_STATE = """
ddlaunch::Training training(ddlaunch::World::from_environment(), "snapshots", state);
for (; training.step() < steps; training.step_done()) {
    resize(1 + training.step() % 3);
    std::fill_n(order, length, tokens.get());
}
training.finish();
"""
BEFORE_LIBTORCH = """
#include <torch/torch.h>
#include <ddlaunch/libtorch.hpp>
void train_one_step(torch::nn::Sequential& model, torch::optim::Optimizer& optimizer) {
    optimizer.zero_grad();
    model->forward(torch::randn({4, 2})).square().mean().backward();
    optimizer.step();
}
"""
MAIN_OF_LIBTORCH = """
int main() {
    torch::manual_seed(0);
    torch::nn::Sequential model(torch::nn::Linear(2, 1));
    torch::optim::SGD optimizer(model->parameters(), 0.01);
    %s
}
"""
CALLS_OF_LIBTORCH = {
    "libtorch": "train(model, optimizer, 100);",
    "loader": """train_epochs(ddlaunch::World::from_environment(),
        torch::data::datasets::TensorDataset(torch::randn({2560, 2})), model, [&](const auto& batch) {
            optimizer.zero_grad();
            model->forward(batch.front().data).square().mean().backward();
            optimizer.step();
        });""",
}


def examples():
    for page in all_pages():
        for block in page.blocks:
            if block.language in ("python", "cpp", "c", "sh") and KEEPS_STATE.search(block.text):
                is_quick = block.options.get("file") == "loop.py"  # the guide's main example
                marks = [pytest.mark.tier("full" if is_quick else "release"), pytest.mark.release_only]
                is_copy = block.options.get("by", "").endswith(".md")  # the page that it names has the same example
                if page.path.name not in NOT_REHEARSED and not is_copy:
                    yield pytest.param(page, block, id=block.where, marks=marks)


def python_of(name):
    python = os.environ.get(f"{name.upper()}_PYTHON") or str(ROOT / ".venvs" / name / "bin/python")
    if not os.access(python, os.X_OK):
        pytest.skip(f"no {python} (set {name.upper()}_PYTHON, or run tests/run --full)")
    return python


def prepare_python(page, block, folder):
    """Returns the page's command and its variables. The file that the command names paces the example."""
    if block.language == "sh":
        name, text = "train.py", (HERE / f"programs/{block.options['program']}.py").read_text()
    else:
        name, text = block.options["file"], block.text
    (folder / "example.py").write_text(text)
    shutil.copy(HERE / "rehearsal/paced.py", folder / name)
    shell_blocks = [one for one in page.blocks[page.blocks.index(block):] if one.language == "sh"]
    command = next(line for one in shell_blocks for line in one.commands() if name in line)
    return command, {"PYTHON_EXEC": python_of("trainer") if "torch" in text else PYTHON, "PYTHONPATH": python_package()}


def prepare_native(block, folder, ddlaunch):
    """Builds the example, and returns a command and its variables."""
    library, name = Path(ddlaunch).absolute().parent / "src/worker", block.options.get("name")
    flags = [f"-I{ROOT}/include", f"-L{library}", f"-Wl,-rpath,{library}", "-lddlaunch_worker"]
    checked("c++", "-shared", "-fPIC", flags[0], HERE / "rehearsal/paced.cpp", "-o", "paced.so", "-ldl", cwd=folder)
    variables = {}
    if name == "program":  # test_guide.py checks that the page shows this program
        gpus = SimulatedGpus(folder, "installed")
        (folder / "train").symlink_to(gpus.program("examples/nccl_minimal"))
        variables = gpus.environment(exchange=True)
    elif name in CALLS_OF_LIBTORCH:
        source = BEFORE_LIBTORCH + block.text + MAIN_OF_LIBTORCH % CALLS_OF_LIBTORCH[name]
        compile_with_libtorch(source, ddlaunch, python_of("torch"), folder)
    elif block.language == "c":
        (folder / "train.c").write_text(block.text + MAIN_OF_C)
        checked("cc", "train.c", "-o", "train", *flags, cwd=folder)
    else:
        (folder / "tokens.bin").write_bytes(bytes(range(256)))
        (folder / "train.cpp").write_text(as_program(block.text))
        checked("c++", "-std=c++17", "train.cpp", "-o", "train", *flags, cwd=folder)
    preloaded = f"{folder}/paced.so {variables.pop('LD_PRELOAD', '')}"
    ranks = 2 if name == "program" else 1
    return f"ddlaunch --nproc-per-node={ranks} --no-python env LD_PRELOAD='{preloaded}' ./train", variables


def as_program(text):
    """The text is the body of a function, and may only name its `state`."""
    include = re.compile(r"^#include.*\n", re.MULTILINE)
    body = include.sub("", text) + ("" if "step_done" in text else LOOP_OVER_STATE)
    return "".join(include.findall(text)) + f"const std::uint64_t steps = 100;\nint main() {{\n{body}}}\n"


@pytest.mark.parametrize("page, block", list(examples()))
def test_an_example_passes_its_rehearsal(page, block, cluster, ddlaunch, tmp_path):
    if block.language in ("c", "cpp"):
        command, variables = prepare_native(block, tmp_path, ddlaunch)
    else:
        command, variables = prepare_python(page, block, tmp_path)
    job_id, (host,) = f"--rdzv-id={uuid.uuid4()}", cluster(1)
    command = command.replace("ddlaunch ", f"{Path(ddlaunch).absolute()} {job_id} --events=events ", 1)
    job = host.run(["bash", "-ec", f"cd {tmp_path}\n{command}"], {**variables, "OMP_NUM_THREADS": "1"})
    wait_until(lambda: (tmp_path / "held").exists() or not job.running, job.describe, LIMIT_S)
    rehearsal = host.run([ddlaunch, "restart", job_id])
    wait_until(lambda: '"steered"' in (tmp_path / "events").read_text() or not rehearsal.running, job.describe)
    (tmp_path / "asked").touch()
    rehearsal.expect(0, LIMIT_S)
    job.expect(0, LIMIT_S)
    if HAS_CHECK.search(block.text):
        assert "was exact" in rehearsal.out, rehearsal.describe()
    assert "warning: snapshots" not in job.err, job.describe()
