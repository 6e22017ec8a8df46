#include "run/output/hints.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <csignal>
#include <set>

#include "base/text.hpp"
#include "run/output/known_errors.hpp"

namespace ddl::run {
namespace {

using ::testing::HasSubstr;

constexpr std::size_t kRoom = 120 - std::string_view("ddlaunch:   hint: ").size();
constexpr const char* kGpu = "the GPU's memory is full";
constexpr const char* kHost = "the host ran out of memory";
constexpr const char* kLocked = "ulimit -l";
constexpr const char* kShm = "/dev/shm is probably full";
constexpr const char* kDisk = "a disk or a quota";
constexpr const char* kAdded = "ddlaunch added --local-rank=N; accept it in the script, or pass --use-env and read";
constexpr const char* kGpuError = "torch.OutOfMemoryError: CUDA out of memory. Tried to allocate 2.00 GiB.";
constexpr const char* kHandling = "\n\nDuring handling of the above exception, another exception occurred:\n\n";
constexpr const char* kCausing = "\n\nThe above exception was the direct cause of the following exception:\n\n";
constexpr const char* kRefusal = "usage: train.py [-h]\ntrain.py: error: unrecognized arguments: --local-rank=1";

std::string raised(const std::string& error) {
    return "Traceback (most recent call last):\n  File \"train.py\", line 9, in <module>\n    main()\n" + error;
}

// The second member was raised while another error was handled, which must not make the first count as caught.
std::string in_group(const std::string& first, const std::string& second) {
    return "  + Exception Group Traceback (most recent call last):\n  |   File \"train.py\", line 9, in <module>\n"
           "  | ExceptionGroup: tasks (2 sub-exceptions)\n  +-+---------------- 1 ----------------\n    | " +
           first + "\n    +---------------- 2 ----------------\n    | KeyError: 1\n    | \n    | " +
           std::string(trim(kHandling)) + "\n    | \n    | " + second + "\n    +------------------------------------";
}

std::string nccl_error(const std::string& kind, const std::string& last_error) {
    return raised("torch.distributed.DistBackendError: NCCL error in: NCCLUtils.hpp:275, unhandled " + kind +
                  " error (run with NCCL_DEBUG=INFO for details), NCCL version 2.20.5\nA call has failed.\n"
                  "Last error:\n" +
                  last_error);
}

wire::Death death_after(const std::string& output, int status = 1, const std::string& prefix = "") {
    wire::Death death;
    death.rank = 1;
    death.node = "n1";
    death.status = status;
    for (const std::string_view line : split(output, '\n')) {
        death.stderr_tail.push_back(prefix + std::string(line));
    }
    return death;
}

LocalProgram program_with(std::vector<std::string> arguments, plan::Macros macros = plan::Macros::kOwn) {
    arguments.insert(arguments.begin(), {"/venv/bin/python3", "-u", "train.py"});
    return {"n1", {arguments, "PATH", "train.py", macros}};
}

std::string hint_of(const wire::Death& death) {
    LocalProgram local = program_with({"--local-rank=${local_rank}"});
    local.program.has_added_rank_argument = true;
    return hint_for(death, "", local);
}

struct Example {
    std::string hint;  // a part of it; empty: there is none
    std::string output;
};

std::vector<Example> examples() {
    const std::string loader_gone = raised("RuntimeError: DataLoader worker (pid(s) 13) exited unexpectedly");
    const std::string segment = "Error while creating shared memory segment /dev/shm/nccl-WU88OE (size 9637888)";
    const std::string gloo = "RuntimeError: Gloo connectFullMesh failed with [pair.cc:144] no error, remote=";
    return {
        {kGpu, raised(kGpuError)},
        {kGpu, raised("torch.OutOfMemoryError: HIP out of memory. Tried to allocate 2.00 GiB.")},
        {kGpu, raised("torch.AcceleratorError: CUDA error: out of memory\nCUDA kernel errors might be reported later")},
        {kGpu, raised("RuntimeError: CUDA error: CUBLAS_STATUS_ALLOC_FAILED when calling `cublasCreate(handle)`")},
        {kGpu, raised("RuntimeError: cuDNN error: CUDNN_STATUS_ALLOC_FAILED")},
        {kGpu, raised("RuntimeError: cuDNN error: CUDNN_STATUS_INTERNAL_ERROR_DEVICE_ALLOCATION_FAILED")},
        {kGpu, nccl_error("cuda", "Cuda failure 2 'out of memory'")},
        {kGpu, nccl_error("cuda", "Failed to CUDA calloc 10485760 bytes")},
        {kGpu, "n1:7:7 [0] enqueue.cc:1085 NCCL WARN Cuda failure 'out of memory'\n" + nccl_error("cuda", "")},
        {kGpu, raised("jax.errors.JaxRuntimeError: RESOURCE_EXHAUSTED: Out of memory while trying to allocate 9GiB.")},
        {kGpu, raised("jaxlib.xla_extension.XlaRuntimeError: RESOURCE_EXHAUSTED: Failed to allocate request for "
                      "1.50GiB (1610612736B) on device ordinal 0")},
        {kGpu, "step 1\nFailed: Cuda error train.cu:42 'out of memory'"},
        {kGpu, "cudaMalloc failed: out of memory"},
        {kGpu, "GPUassert: out of memory train.cu 42"},
        {kGpu,
         "terminate called after throwing an instance of 'thrust::system::detail::bad_alloc'\n"
         "  what():  std::bad_alloc: cudaErrorMemoryAllocation"},
        {kHost, raised("MemoryError")},
        {kHost, raised("numpy._core._exceptions._ArrayMemoryError: Unable to allocate 74.5 GiB for an array")},
        {kHost, raised("RuntimeError: [enforce fail at alloc_cpu.cpp:127] err == 0. DefaultCPUAllocator: can't "
                       "allocate memory: you tried to allocate 4000000000000 bytes.")},
        {kHost, raised("OSError: [Errno 12] Cannot allocate memory")},
        {kHost, "terminate called after throwing an instance of 'std::bad_alloc'\n  what():  std::bad_alloc"},
        {"lower num_workers",
         raised("RuntimeError: DataLoader worker (pid 13) is killed by signal: Killed. ") + kCausing + loader_gone},
        {"allow-task-sharing", nccl_error("cuda", "Cuda failure 101 'invalid device ordinal'")},
        {kLocked, nccl_error("system", "Call to ibv_reg_mr_iova2 failed with error Cannot allocate memory")},
        {kLocked, "ib_log.c:246  UCX  ERROR mlx5_0: ibv_create_cq() failed: Cannot allocate memory"},
        {kLocked, "ibvwrap.cc:278 NCCL WARN Call to ibv_create_qp failed with error Cannot allocate memory\n" +
                      nccl_error("system", "")},
        {kShm, nccl_error("system", segment + ", error: No space left on device (28)")},
        {kShm, nccl_error("system", segment)},
        {kShm,
         "shm.h:28 NCCL WARN Call to posix_fallocate failed : No space left on device\n" + nccl_error("system", "")},
        {kShm, raised("RuntimeError: unable to write to file </torch_82_60_0>: No space left on device (28)")},
        {kShm, raised("RuntimeError: unable to allocate shared memory(shm) for file </torch_8_6_0>: No space left on "
                      "device (28)")},
        {kShm, raised("RuntimeError: unable to allocate shared memory(shm) for file </torch_8_6_0>: Success (0)")},
        {kShm, raised("OSError: [Errno 28] No space left on device: '/dev/shm/cache'")},
        {kShm,
         raised("    sl = self._semlock = _multiprocessing.SemLock(\nOSError: [Errno 28] No space left on device")},
        {kShm,
         "ERROR: Unexpected bus error encountered in worker.\n" + raised("_queue.Empty") + kCausing + loader_gone},
        {kDisk, raised("OSError: [Errno 28] No space left on device")},
        {kDisk, raised("OSError: [Errno 122] Disk quota exceeded: 'model.pt'")},
        {kDisk, raised("RuntimeError: [enforce fail at inline_container.cc:778] . PytorchStreamWriter failed writing "
                       "file data/1: file write failed")},
        {kDisk, raised("RuntimeError: basic_ios::clear: iostream error") + kHandling +
                    raised("RuntimeError: [enforce fail at inline_container.cc:424] . unexpected pos 704 vs 598")},
        {kDisk, raised("  File \"torch/serialization.py\", line 1314, in _save\n"
                       "RuntimeError: basic_ios::clear: iostream error")},
        {kDisk, in_group("OSError: [Errno 28] No space left on device", "MemoryError")},
        {"ulimit -n", raised("RuntimeError: received 0 items of ancdata")},
        {"ulimit -n", raised("OSError: [Errno 24] Too many open files: 'shard.tar'")},
        {"ulimit -n", nccl_error("system", segment + ", error: Too many open files (24)")},
        {"ulimit -n", "socket.cc:4 NCCL WARN Call to accept failed : Too many open files\n" + nccl_error("system", "")},
        {"", raised("OSError: [Errno 23] Too many open files in system")},
        {"TRITON_CACHE_DIR", raised("torch._dynamo.exc.BackendCompilerFailed: backend='inductor' raised:\n"
                                    "OSError: [Errno 116] Stale file handle")},
        {"timed out while", raised("jax.errors.JaxRuntimeError: DEADLINE_EXCEEDED: Barrier timed out. Id: save::0")},
        {"", raised("grpc.RpcError: StatusCode.DEADLINE_EXCEEDED")},
        {"--stdin all", "-> breakpoint()\n(Pdb) \nQuitting pdb will kill the process. Quit anyway? [y/n] "},
        {"use torch.distributed.breakpoint() or --stdin all", raised("bdb.BdbQuit")},
        {"pass --stdin 1 or --stdin all", raised("EOFError: EOF when reading a line")},
        {"GLOO_SOCKET_IFNAME", raised(gloo + "[127.0.1.1]:4711")},
        {"GLOO_SOCKET_IFNAME", raised(gloo + "[::1]:4711")},
        {"install the module for /venv/bin/python3 (from PATH)", raised("ModuleNotFoundError: No module named 'timm'")},
        {"", raised("ModuleNotFoundError: No module named 'utils.io'; 'utils' is not a package")},
        {"install the module", "/venv/bin/python3: No module named trainer"},
        {kAdded, kRefusal},
        {kAdded, "train.py: error: the following arguments are required: --local_rank"},
        {kAdded,
         raised("ValueError: Some specified arguments are not used by the HfArgumentParser: ['--local-rank=1']")},
        {kAdded, "Error: No such option: --local-rank"},
        {kAdded, "FATAL Flags parsing error: Unknown command line flag 'local-rank'"},
        {"", nccl_error("system", segment + ", error: Permission denied (13)")},
        {"", nccl_error("cuda", "Failed to CUDA host alloc 4096 bytes")},
        {"", "cudaHostAlloc failed: out of memory"},
        {"", "cudaMallocHost failed: out of memory"},
        {"", raised("ray.exceptions.OutOfMemoryError: Task was killed")},
        {"", raised("ImportError: libgomp.so.1: cannot allocate memory in static TLS block")},
        {"", raised("RuntimeError: unable to mmap 64 bytes from file </torch_1_2_3>: Cannot allocate memory (12)")},
        {"", nccl_error("cuda", "Cuda failure 1 'invalid argument'")},
        {"", loader_gone},
        {"", "train.py: error: unrecognized arguments: --typo=1"},
    };
}

TEST(Hints, EachKnownErrorHasAnExample) {
    std::set<const KnownError*> used;
    for (const Example& example : examples()) {
        used.insert(find_known_error(death_after(example.output)));
    }
    for (const KnownError& row : known_errors()) {
        EXPECT_TRUE(used.contains(&row)) << row.error << " " << row.evidence;
    }
}

TEST(Hints, FollowFromTheErrorWhereverItIsWritten) {
    for (const Example& example : examples()) {
        wire::Death recorded = death_after("");
        recorded.message = example.output;
        wire::Death on_stdout = death_after(example.output);
        on_stdout.stdout_tail.swap(on_stdout.stderr_tail);
        for (const wire::Death& death :
             {death_after(example.output), death_after(example.output, 1, "[rank1]: "), recorded, on_stdout}) {
            const std::string hint = hint_of(death);
            EXPECT_THAT(hint, HasSubstr(example.hint)) << example.output;
            EXPECT_EQ(hint.empty(), example.hint.empty()) << example.output;
            EXPECT_LE(hint.size(), kRoom) << hint;
        }
    }
}

TEST(Hints, IgnoreWhatTheProgramHasGotOver) {
    const std::string caught = raised(kGpuError);
    const std::string other = raised("FileNotFoundError: [Errno 2] No such file or directory: 'data'");
    for (const std::string& output : std::vector<std::string>{
             caught + "\n" + other, caught + kHandling + other, kGpuError + ("\n" + other),
             kGpuError + std::string("\nthe data is missing"), caught + "\n 40%|####  | 4/10\nthe data is missing",
             other + "\nWARNING: cannot write the log: No space left on device",
             other + "\nException ignored in: <function Log.__del__>\n" + raised("MemoryError"),
             "UserWarning: CUDA out of memory, so the batch is halved",
             raised("    except MemoryError: raise ValueError(size)\nValueError: 3")}) {
        EXPECT_EQ(hint_of(death_after(output)), "") << output;
    }
    EXPECT_EQ(hint_of(death_after(caught + "\ntrain.py: error: --lr is missing", 2)), "");
    wire::Death later = death_after(caught);
    later.may_be_old = true;
    EXPECT_EQ(hint_of(later), "");
    wire::Death crashed = death_after(caught, SIGSEGV);
    crashed.kind = wire::DeathKind::kSignalled;
    EXPECT_THAT(hint_of(crashed), HasSubstr("invalid memory access"));
}

TEST(Hints, FindTheErrorAmongOtherOutput) {
    for (const std::string& output : std::vector<std::string>{
             raised("KeyError: 'cache'") + kHandling + raised(kGpuError),
             raised(kGpuError) + kCausing + raised("RuntimeError: the step failed"),
             raised(kGpuError) + "\n[W104 ProcessGroupNCCL.cpp:1538] Warning: destroy_process_group() was not called",
             raised("RuntimeError: Caught RuntimeError in pin memory thread for device 0.\nOriginal ") +
                 raised("RuntimeError: CUDA error: out of memory")}) {
        EXPECT_THAT(hint_of(death_after(output)), HasSubstr(kGpu)) << output;
    }
    wire::Death stopped = death_after(raised(kGpuError), SIGTERM);
    stopped.kind = wire::DeathKind::kSignalled;
    stopped.told_to_end = true;
    EXPECT_THAT(hint_of(stopped), HasSubstr(kGpu));
}

TEST(Hints, BlameOnlyAnArgumentThatWeAdded) {
    const wire::Death refused = death_after(kRefusal, 2);
    EXPECT_EQ(hint_for(refused, "", program_with({"--local-rank=1"})), "");
    EXPECT_EQ(hint_for(refused, "", program_with({"--local-rank=${local_rank}"})), "");
    EXPECT_EQ(hint_for(refused, "", program_with({"--local_rank=${local_rank}", "--local-rank=1"})), "");
    EXPECT_EQ(hint_for(death_after("train.py: error: unrecognized arguments: --local_rank=1", 2), "",
                       program_with({plan::kDeepspeedRankArgument}, plan::Macros::kNone)),
              "ddlaunch added --local_rank=N; accept it in the script, or pass --no_local_rank and read LOCAL_RANK");
}

TEST(Hints, NameOnlyAPythonThatWeKnow) {
    wire::Death missing = death_after(raised("ModuleNotFoundError: No module named 'timm'"));
    EXPECT_EQ(hint_for(missing, ""), "");
    missing.node = "n2";
    EXPECT_EQ(hint_of(missing), "install the module for the Python on n2; n1 uses /venv/bin/python3 (from PATH)");
}

TEST(Hints, OnSignalsFitOnALine) {
    for (int number = 1; number < 32; ++number) {
        wire::Death killed = death_after("step 1", number);
        killed.kind = wire::DeathKind::kSignalled;
        EXPECT_LE(hint_of(killed).size(), kRoom) << hint_of(killed);
    }
}

}  // namespace
}  // namespace ddl::run
