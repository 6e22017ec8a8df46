"""examples/nccl_patterns on the real NCCL: several GPUs in a process, adopting and dlopen. Also state on the GPU.

Each runs as two processes, of which rank 1 is killed. workers/nccl_replica.h has the model."""
import re
import subprocess
from pathlib import Path

import pytest
from harness.fixtures import ROOT
from harness.launching import agent
from harness.repeats import in_release
from harness.simulated_gpu import build_folder, on_nccl

CPP = """
#include <ddlaunch/nccl.hpp>
#include <ddlaunch/state.hpp>
#include "nccl_replica.h"
Replica::Replica(int number) { make_replica(this, number); }
void Replica::backward() {
    device == 3 && getenv("BAD_SHARD") ? throw std::runtime_error("bad shard") : ::backward(this);
}
void Replica::update() { ::update(this); }
@BLOCKS@
void train_with_checkpoints(ddlaunch::Round& round) {
    auto comm = ddlaunch::nccl::make_communicator(round);
    Replica r(comm.device());
    ddlaunch::Checkpoints checkpoints(round, "checkpoints");
    std::vector<float> copy(r.size);
    int step = 0;
    if (const auto newest = checkpoints.load()) {
        newest->copy_to(copy);
        cudaMemcpy(r.weights, copy.data(), r.size * sizeof(float), cudaMemcpyHostToDevice);
        step = static_cast<int>(newest->step());
    }
    while (step < steps) {
        r.backward();
        comm.call("all-reduce", [&](ncclComm_t c) {
            return ncclAllReduce(r.gradient, r.gradient, r.size, ncclFloat, ncclSum, c, r.stream);
        });
        comm.wait(r.stream, std::chrono::seconds(60));
        r.update();
        if (++step % 2 == 0) {
            cudaStreamSynchronize(r.stream);
            cudaMemcpy(copy.data(), r.weights, r.size * sizeof(float), cudaMemcpyDeviceToHost);
            checkpoints.save(step, copy);
        }
    }
}
int main(int, char** argv) {
    const std::string pattern = argv[1];
    ddlaunch::run_elastic([&](ddlaunch::Round& round) {
        if (pattern == "group") return train_in_a_group(round, 2);
        if (pattern == "threads") return train_in_threads(round, 2);
        if (pattern == "state") return train_with_checkpoints(round);
        auto all = ddlaunch::nccl::make_communicator(round);
        train_on_one_gpu(split(round, all, 0));
    });
}
"""

# The simulation computes the sums of the ncclAllReduce that it preloads. The other calls go to the loaded library.
C = """
@LOADING@
#include "nccl_replica.h"
static void* nccl;
#define ncclGroupStart ((__typeof__(&ncclGroupStart))dlsym(nccl, "ncclGroupStart"))
#define ncclGroupEnd ((__typeof__(&ncclGroupEnd))dlsym(nccl, "ncclGroupEnd"))
#define ncclCommSplit ((__typeof__(&ncclCommSplit))dlsym(nccl, "ncclCommSplit"))
@BLOCKS@
static int train_in_a_part(ddl_round* round, void* context) {
    ncclComm_t all, part;
    replica r;
    int step = 0;
    ddl_exit_on_error(ddl_nccl_init_in_round(&all, round, NULL));
    ncclCommSplit(all, 0, 0, &part, NULL);
    ddl_exit_on_error(ddl_nccl_adopt(part, round));
    for (make_replica(&r, ddl_round_world(round)->rank); step < steps; ++step) {
        backward(&r);
        ncclAllReduce(r.gradient, r.gradient, r.size, ncclFloat, ncclSum, part, r.stream);
        if (ddl_nccl_wait(part, r.stream, 60000) != DDL_OK) break;
        update(&r);
    }
    ddl_nccl_destroy(part, DDL_DEFAULT);
    ddl_nccl_destroy(all, DDL_DEFAULT);
    return step < steps;
}
int main(int argc, char** argv) {
    nccl = load_nccl();
    return ddl_run_elastic(strcmp(argv[1], "c-adopt") ? train_on_two_gpus : train_in_a_part, NULL, NULL, 0);
}
"""


def including(*names):
    return "".join(f'#include "{ROOT}/examples/nccl_patterns/{name}"\n' for name in names)


def found(key):
    return Path(re.search(rf"^{key}:\w+=(.*)", (build_folder() / "CMakeCache.txt").read_text(), re.MULTILINE)[1])


def build(compiler, source, path, *flags):
    library = build_folder().absolute() / "src/worker"
    path.write_text(source)
    subprocess.run([compiler, path, "-o", path.with_suffix(""), "-Wall", "-Werror", f"-I{ROOT}/include",
                    f"-I{Path(__file__).parent}/workers", "-isystem", found("NCCL_INCLUDE_DIR"), "-isystem",
                    found("NCCL_CUDA_INCLUDE_DIR"), f"-L{library}", "-lddlaunch_worker", "-ldl", "-pthread",
                    f"-Wl,-rpath,{library}", *flags], check=True)
    return path.with_suffix("")


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    """The C program links neither NCCL nor the CUDA runtime, but the simulation for the model's own calls."""
    folder, simulation = tmp_path_factory.mktemp("patterns"), build_folder().absolute() / "simulated_gpu/libcuda.so.1"
    if not simulation.exists():
        pytest.skip(f"{simulation} is not built")
    cpp = CPP.replace("@BLOCKS@", including("one_thread.cpp", "thread_per_gpu.cpp", "adopt.cpp"))
    c = C.replace("@LOADING@", including("dlopen.c")).replace("@BLOCKS@", including("two_gpus.c"))
    return {"cpp": build("c++", cpp, folder / "linked.cpp", "-std=c++17", found("NCCL_LIBRARY"), simulation),
            "c": build("cc", c, folder / "loading.c", simulation)}


@pytest.mark.parametrize("pattern, devices", [in_release("group", 4), ("threads", 4), ("adopt", 2), ("state", 2),
                                              ("c-devices", 4), ("c-adopt", 2)])
@on_nccl("installed", "newest")
def test_survivor_keeps_its_process(gpus, programs, cluster, ddlaunch, tmp_path, pattern, devices):
    env = gpus.environment(exchange=True)
    env["LD_LIBRARY_PATH"] += f":{found('NCCL_LIBRARY').parent}"
    command = ["env", "-C", tmp_path, programs["c" if pattern.startswith("c-") else "cpp"], pattern]
    process = cluster(1)[0].run(agent(ddlaunch, command, "--no-python", "--max-restarts=1", "--restart-grace=30"),
                                env=env).expect(0, 45)
    last = {(int(number), int(device)): rest for number, device, *rest in
            re.findall(r"round (\d), device (\d), pid (\d+): weight (\S+) after (\d)", process.out)}
    assert [last[1, device][1:] for device in range(devices)] == [
        [str(6 * devices), "4" if pattern == "state" else "6"]] * devices, process.describe()
    assert last[0, 0][0] == last[1, 0][0] and last[0, devices - 1][0] != last[1, devices - 1][0], process.describe()


@on_nccl("installed")
def test_one_threads_error_is_the_cause(gpus, programs, cluster, ddlaunch, tmp_path):
    env = {**gpus.environment(exchange=True), "BAD_SHARD": "1"}
    env["LD_LIBRARY_PATH"] += f":{found('NCCL_LIBRARY').parent}"
    command = ["env", "-C", tmp_path, programs["cpp"], "threads"]
    process = cluster(1)[0].run(agent(ddlaunch, command, "--no-python"), env=env).expect(134, 45)
    assert "bad shard" in process.err.partition("first failure: rank 1 ")[2], process.describe()


@pytest.mark.tier("full")
@pytest.mark.release_only
@pytest.mark.usefixtures("programs")
def test_loading_links_without_nccl_and_cuda(tmp_path):
    source = including("dlopen.c") + """
        #include <ddlaunch/nccl.hpp>
        int main() try {
            auto comms = ddlaunch::nccl::make_communicators(ddlaunch::World(), 2);
            ncclGroupStart();
            ncclGroupEnd();
            ddlaunch::nccl::adopt(comms[0].release()).wait(nullptr, {});
            ddlaunch::nccl::check_cuda(cudaSuccess, "");
        } catch (const ddlaunch::nccl::Error& error) {
            return error.code() == ddlaunch::nccl::Errc::kInvalid ? 7 : 1;
        }"""
    program = build("c++", source, tmp_path / "unloaded.cpp", "-std=c++17")
    assert subprocess.run([program], check=False).returncode == 7
